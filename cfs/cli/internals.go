package cli

import (
	"encoding/json"
	"strings"

	"etcpve/cfs/format/lazyregexp"
)

// internals maps error messages of Go's libraries to the text that is shown instead.
var internals = []struct {
	pattern *lazyregexp.Regexp
	meaning string
}{
	{lazyregexp.New(`context canceled`), "it was stopped before it had finished"},
	{lazyregexp.New(`context deadline exceeded( \(Client\.Timeout [^)]*\))?`), "timed out"},
	{lazyregexp.New(`\b(?:read|write|readfrom) tcp[46]? \S+->(\S+): (?:(?:read|write|splice|sendfile): )?`), "connection to $1: "},
	{lazyregexp.New(`\b(?:read|write) unix \S*->(\S+): (?:(?:read|write): )?`), "connection to $1: "},
	{lazyregexp.New(`(signal: |write \|\d: )?broken pipe|io: read/write on closed pipe`), "the receiver of the data has ended early; its own error or log has the cause"},
	{lazyregexp.New(`use of closed network connection`), "the connection was closed early; try again"},
	{lazyregexp.New(`i/o timeout`), "no answer in time; check that the other side runs and can be reached"},
	{lazyregexp.New(`(?m)(^|: )EOF$`), "${1}the data has ended early, or the other side has closed the connection"},
	{lazyregexp.New(`: signal: killed`), ": it was killed; 'journalctl -k' shows whether the node ran out of memory"},
	{lazyregexp.New(`: signal: (segmentation fault|aborted|bus error|illegal instruction)`), ": it has crashed ($1)"},
	{lazyregexp.New(`fork/exec `), "cannot run "},
	{lazyregexp.New(`strconv\.\w+: parsing ("(?:[^"\\]|\\.)*"): invalid syntax`), "$1 is not a valid number or value"},
	{lazyregexp.New(`strconv\.\w+: parsing ("(?:[^"\\]|\\.)*"): value out of range`), "$1 is out of range"},
	{lazyregexp.New(`json: cannot unmarshal (\w+).*? into Go struct field \w*\.(\S+) of type \S+`), "the JSON field '$2' cannot be this $1"},
	{lazyregexp.New(`json: cannot unmarshal (\w+).*? into Go value of type \S+`), "the JSON data has an unexpected $1"},
	{lazyregexp.New(`\b(?:stat|lstat|open) (/\S+): no such file or directory`), "$1 does not exist"},
	{lazyregexp.New(`unexpected EOF`), "the data ends too early"},
}

// WithoutInternals returns an error's text without the wording of Go's libraries, and without the JSON
// by which QEMU names an option or a disk. It works on text, because an error loses its type between
// processes. Everything that shows errors calls it: the tools, the API, task logs and status files.
func WithoutInternals(text string) string {
	for _, i := range internals {
		text = i.pattern.ReplaceAllString(text, i.meaning)
	}
	return withoutQEMUJSON(text)
}

// qemuJSON matches the text up to the opening brace of an option such as -blockdev {…}, or of a file name json:{…}.
var qemuJSON = lazyregexp.New(`(\s-[a-z]+ |json:)\{"`)

// fileInJSON matches the file or volume that QEMU has described.
var fileInJSON = lazyregexp.New(`"(?:filename|image|path)": ?"([^"]*)"`)

// withoutQEMUJSON is not with the VMs' code, because qemu-img and qemu-nbd print such names for storages too.
func withoutQEMUJSON(text string) string {
	at := qemuJSON.FindStringSubmatchIndex(text)
	if at == nil {
		return text
	}
	before, rest := text[:at[1]-2], text[at[1]-2:]
	var object json.RawMessage
	if json.NewDecoder(strings.NewReader(rest)).Decode(&object) != nil {
		return text
	}
	name := "…"
	if m := fileInJSON.FindStringSubmatch(string(object)); m != nil {
		name = m[1]
	}
	return strings.TrimSuffix(before, "json:") + name + withoutQEMUJSON(rest[len(object):])
}
