// Package format holds the table of files below /etc/pve: for each path pattern the
// check of its content, the objects it defines and the keys that refer to objects.
//
// A save is refused for what cannot be read; unknown keys and section types
// get a warning and survive. Unknown parts and values of known keys are refused
// unless the file has them already; see CheckSave. Files without a known format, and empty ones, always pass.
// The package works on one file's text and never opens a file; package refs
// follows references across a tree.
package format

import (
	"bytes"
	"slices"
	"strings"
	"unicode/utf8"

	"etcpve/cfs/format/cephconf"
	"etcpve/cfs/format/corosync"
	"etcpve/cfs/format/firewall"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/secret"
	"etcpve/cfs/format/text"
	"etcpve/cfs/layout"
)

// A reader is one format's check. It takes a file line by line.
type reader interface {
	Line(text.Line)
	// Problems are those of the lines taken so far that no later line cures.
	Problems() []text.Error
	End() (refused, warnings []text.Error)
}

// Check judges the whole content of the file at path, relative to the mount.
func Check(path string, content []byte) (refused, warnings []text.Error) {
	c := NewChecker(path)
	c.take(content)
	return c.End()
}

// Known reports whether saves of the file at path are checked.
func Known(path string) bool {
	f, ok := FileOf(path)
	return ok && f.reader != nil
}

// A Checker judges a file while it is being written, so that the write that
// brings a bad line can be refused itself: some programs ignore what close
// says. It is for one goroutine.
type Checker struct {
	reader   reader // nil for a file without a format
	rest     []byte // the line that is not ended yet
	number   int    // of lines taken
	reported int    // problems returned so far

	path    string
	foreign []text.Error // why the file is no text; then nothing else is said of it

	doubtful []text.Error // what letters may be lost

	lines []string // taken so far, to keep their secrets out of messages
}

// NewChecker returns a checker for the file at path, relative to the mount.
func NewChecker(path string) *Checker {
	c := &Checker{path: path}
	if f, ok := FileOf(path); ok && f.reader != nil {
		c.reader = f.reader(path)
	}
	return c
}

// Write takes the next part of the file. If the lines that it completes are
// wrong, it returns all that is wrong so far.
func (c *Checker) Write(part []byte) []text.Error {
	if c.reader == nil {
		return nil
	}
	complete := c.take(part)
	c.isText(text.Line{Number: c.number + 1, Text: string(c.rest)})
	problems := c.foreign
	if problems == nil && complete {
		problems = c.reader.Problems()
	}
	if len(problems) == c.reported {
		return nil
	}
	c.reported = len(problems)
	return c.mask(problems)
}

// mask removes passwords from messages, which go to .rejected and to the log.
func (c *Checker) mask(problems []text.Error) []text.Error {
	problems = slices.Clone(problems)
	for i, p := range problems {
		if 0 < p.Line && p.Line <= len(c.lines) {
			line := c.lines[p.Line-1]
			problems[i].Message, problems[i].Key = secret.MaskLine(p.Message, line), secret.MaskLine(p.Key, line)
			problems[i].Unknown.Warning = secret.MaskLine(p.Unknown.Warning, line)
		}
	}
	return problems
}

// End returns everything that is wrong with the file, and what is doubtful.
func (c *Checker) End() (refused, warnings []text.Error) {
	if c.reader == nil {
		return nil, nil
	}
	if len(c.rest) > 0 {
		c.line(string(c.rest))
		c.rest = nil
	}
	if c.foreign != nil {
		return c.foreign, nil
	}
	refused, warnings = c.reader.End()
	return c.mask(refused), append(c.mask(warnings), c.doubtful...)
}

// isText reports whether the file is text so far, up to the end of a line.
func (c *Checker) isText(l text.Line) bool {
	if _, ok := c.reader.(*request); ok {
		l.Text = withoutListSeparators(l.Text)
	}
	if reason := l.Foreign(); c.foreign == nil && reason != "" {
		c.foreign = []text.Error{{File: c.path, Line: l.Number, Message: reason}}
	}
	return c.foreign == nil
}

// take passes on complete lines and reports whether there were any.
func (c *Checker) take(part []byte) bool {
	if c.reader == nil {
		return false
	}
	end := bytes.LastIndexByte(part, '\n') + 1
	if end == 0 {
		c.rest = append(c.rest, part...)
		return false
	}
	complete := string(c.rest) + string(part[:end])
	c.rest = append(c.rest[:0], part[end:]...)
	for l := range strings.SplitAfterSeq(complete, "\n") {
		if l != "" {
			c.line(l)
		}
	}
	return true
}

func (c *Checker) line(raw string) {
	if c.path == cephconf.Path && c.foreign == nil && strings.HasPrefix(raw, "\ufeff") {
		c.foreign = []text.Error{{File: c.path, Line: c.number + 1, Message: "Ceph cannot read a file with a byte-order mark; save it as UTF-8 without one"}}
	}
	for _, l := range text.Lines(raw) {
		c.number++
		l.Number, c.lines = c.number, append(c.lines, l.Text)
		if !c.isText(l) {
			continue
		}
		if c.doubtful == nil && !utf8.ValidString(l.Text) {
			c.doubtful = []text.Error{{File: c.path, Line: l.Number, Message: "the file contains characters that are not valid UTF-8; save the file as UTF-8"}}
		}
		c.reader.Line(l)
	}
}

func newGuestReader(path string) reader {
	g, _ := layout.GuestOf(path)
	return &whole{file: path, check: checkGuest(g), early: true}
}

func newPowerReader(path string) reader { return &power{file: path} }

func newCorosyncReader(path string) reader { return &whole{file: path, check: checkCorosync} }

// rules is the firewall's reader, which returns a document.
type rules struct{ *firewall.Reader }

// Line takes the next line. One that is invalid may be from a later release, so a file that has it may keep it.
func (r *rules) Line(l text.Line) {
	known := len(r.Problems())
	r.Reader.Line(l)
	added := r.Problems()[known:]
	for i, e := range added {
		added[i].Unknown = text.Unknown{Name: strings.TrimSpace(l.Text) + ": " + e.Message, Warning: e.Message + "; the line is skipped"}
	}
}

// End returns the document's problems.
func (r *rules) End() (refused, warnings []text.Error) {
	d := r.Document()
	return d.Problems, d.Warnings
}

// whole is a check that takes the file at once.
type whole struct {
	file    string
	check   func(content string) (refused, warnings []text.Error)
	early   bool // what is wrong with the first lines stays wrong
	content strings.Builder

	checked           int // bytes of content that the results are for
	refused, warnings []text.Error
}

// longestEarly bounds the content that is judged again with every write.
const longestEarly = 64 << 10

// Line keeps the line for later.
func (w *whole) Line(l text.Line) { w.content.WriteString(l.Raw()) }

// Problems judges what is there so far.
func (w *whole) Problems() []text.Error {
	if !w.early || w.content.Len() > longestEarly {
		return nil
	}
	refused, _ := w.End()
	return refused
}

// End checks the file, unless Problems has just checked the same content.
func (w *whole) End() (refused, warnings []text.Error) {
	if w.content.Len() != w.checked {
		w.checked = w.content.Len()
		w.refused, w.warnings = w.check(w.content.String())
		for _, list := range [][]text.Error{w.refused, w.warnings} {
			for i := range list {
				list[i].File = w.file
			}
		}
	}
	return w.refused, w.warnings
}

func checkGuest(g layout.Guest) func(string) (refused, warnings []text.Error) {
	return func(content string) (refused, warnings []text.Error) {
		r, w := guest.Check(g.Kind, g.VMID, content)
		return values(r), values(w)
	}
}

func values(list []*text.Error) []text.Error {
	var all []text.Error
	for _, e := range list {
		all = append(all, *e)
	}
	return all
}

func checkCorosync(content string) (refused, _ []text.Error) {
	if _, err := corosync.Parse(content); err != nil {
		if e, ok := err.(*text.Error); ok {
			return []text.Error{*e}, nil
		}
		return []text.Error{{Message: err.Error()}}, nil
	}
	return nil, nil
}
