package tasks

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"etcpve/cfs/format/schema"
	"etcpve/cfs/format/secret"
	"etcpve/cfs/format/text"
	"etcpve/cfs/format/upid"
	"etcpve/cfs/layout"
)

// IsRequest reports whether the file at path is a request that no agent has claimed. Hidden files
// and editors' backup copies are not.
func IsRequest(path string) bool {
	_, name := layout.Split(path)
	if !layout.IsTask(path) || IsIgnored(name) {
		return false
	}
	_, err := upid.Parse(name)
	return err != nil
}

// IsIgnored reports whether a name in the directory of tasks is neither a request nor a task.
func IsIgnored(name string) bool { return strings.HasPrefix(name, ".") || strings.HasSuffix(name, "~") }

// copyPrefix starts the name under which an agent prepares the task of a request that stays.
const copyPrefix = ".copy of "

// CopyName returns the hidden name of the copy of a request, which is then renamed to the UPID.
func CopyName(request string) string { return copyPrefix + request[:min(len(request), longestCopied)] }

// longestCopied leaves room in a name for copyPrefix and for the suffix of a temporary file.
const longestCopied = 200

// Original returns the name of the request that a file is, or is a copy of.
func Original(name string) string { return strings.TrimPrefix(name, copyPrefix) }

// A Setting is one line "key: value". A line without a colon has no key.
type Setting struct {
	Line       int
	Key, Value string
	Raw        string // the value before its escapes are decoded
}

// Settings returns the lines of a task file, without comments and empty lines.
func Settings(content string) (all []Setting) {
	for _, l := range text.Lines(content) {
		line := strings.TrimSpace(l.Text)
		if line == "" || line == "---" || strings.HasPrefix(line, "#") {
			continue
		}
		key, value, ok := strings.Cut(line, ":")
		if !ok {
			key = ""
		}
		value = strings.TrimSpace(value)
		all = append(all, Setting{l.Number, key, Decode(value), value})
	}
	return all
}

// blank stands for a value of one space, such as a boot order without devices. Without it
// the value would be read as empty, which removes a setting.
const blank = "%20"

var (
	escape   = strings.NewReplacer("%", "%25", "\n", "%0A", "\r", "%0D")
	unescape = strings.NewReplacer("%25", "%", "%0A", "\n", "%0D", "\r")
)

// Line returns a setting as a line of a task file.
func Line(key, value string) string {
	if value == " " {
		return key + ": " + blank + "\n"
	}
	return key + ": " + escape.Replace(value) + "\n"
}

// Decode returns the value that the text after a key stands for.
func Decode(value string) string {
	if value == blank {
		return " "
	}
	return unescape.Replace(value)
}

// Check returns what is wrong with a request. If the file is not complete yet, missing keys are
// not reported. A request that an agent has answered with a status line is not checked.
func Check(content string, complete bool) (problems []text.Error) {
	settings := Settings(content)
	last := map[string]Setting{}
	for _, s := range settings {
		last[strings.TrimPrefix(s.Key, secret.Sealed)] = s
	}
	if len(settings) == 0 || last["status"].Value != "" {
		return nil
	}
	name := last["type"]
	t, known := Find(name.Value)
	switch {
	case name.Value != "" && !known:
		return []text.Error{{Line: name.Line, Column: 1, Key: "type", Message: UnknownType(name.Value)}}
	case !known && last[""].Line > 0:
		return []text.Error{{Line: last[""].Line, Column: 1, Message: notASetting}}
	case !known && complete:
		return []text.Error{{Line: settings[0].Line, Column: 1, Key: "type", Message: "missing; etcpve-tasks(5) lists the task types"}}
	case !known, t.FromJob != "" && last[t.FromJob].Value != "":
		return nil
	}
	keys := CommonKeys().With(t.RequestKeys())
	if t.ID != nil {
		keys["id"] = t.ID
	}
	for _, s := range settings {
		if problem, wrong := t.checkSetting(keys, s); wrong {
			problems = append(problems, problem)
		}
	}
	if problems != nil || !complete {
		return problems
	}
	for _, key := range t.missing(keys, last) {
		problems = append(problems, text.Error{Line: name.Line, Column: 1, Key: key, Message: "missing; the type " + t.Name + " requires it"})
	}
	return problems
}

const notASetting = `expected "key: value"`

// checkSetting checks one line. The value of an encrypted line cannot be checked.
func (t Type) checkSetting(keys schema.Keys, s Setting) (problem text.Error, wrong bool) {
	key, sealed := strings.CutPrefix(s.Key, secret.Sealed)
	problem = text.Error{Line: s.Line, Column: 1, Key: key}
	rule := keys[key]
	switch {
	case key == "":
		problem.Message = notASetting
	case strings.HasPrefix(key, "#"): // a comment that held a secret
		return problem, false
	case rule == nil:
		problem.Message = "the type " + t.Name + " has no such key" + suggest(key, slices.Sorted(maps.Keys(keys)))
	case sealed, s.Value == "":
		return problem, false
	default:
		values := []string{s.Value}
		if rule.Type == "array" {
			values = strings.Split(s.Value, "\n")
		}
		for _, value := range values {
			if t.TakesUnknownParts {
				value = rule.WithoutUnknownParts(value)
			}
			if err := rule.Check(value); err != nil {
				problem.Column = len(s.Key) + len(": ") + 1
				return schema.Place(err, problem), true
			}
		}
		return problem, false
	}
	return problem, true
}

// missing returns the required keys that are set neither directly nor through an alias.
func (t Type) missing(keys schema.Keys, last map[string]Setting) (names []string) {
	set := map[string]bool{}
	for key, s := range last {
		if s.Value != "" {
			set[key], set[t.Aliases[key]] = true, true
		}
	}
	for _, key := range slices.Sorted(maps.Keys(keys)) {
		if !bool(keys[key].Optional) && !set[key] {
			names = append(names, key)
		}
	}
	return names
}

// UnknownType is the message for a type that does not exist.
func UnknownType(name string) string {
	// Some types have no prefix: qmresize is resize.
	for _, prefix := range []string{"qm", "vz"} {
		if t, ok := Find(strings.TrimPrefix(name, prefix)); ok && t.Name != name {
			return fmt.Sprintf("no task is called %q; did you mean %s?", name, t.Name)
		}
	}
	return fmt.Sprintf("no task is called %q%s", name, suggest(name, Names()))
}

// suggest returns the end of a message that names the candidate closest to a mistyped word, or ""
// if none is close.
func suggest(word string, candidates []string) string {
	best, limit := "", min(3, 1+len(word)/3)
	for _, candidate := range candidates {
		if len(word) > len(candidate)+limit {
			continue
		}
		if d := editDistance(strings.ToLower(word), strings.ToLower(candidate)); d < limit || d == limit && best == "" && d < 3 {
			best, limit = candidate, d
		}
	}
	if best == "" {
		return ""
	}
	return "; did you mean " + best + "?"
}

// editDistance counts the bytes to insert, delete or replace to turn a into b.
func editDistance(a, b string) int {
	row := make([]int, len(b)+1)
	for j := range row {
		row[j] = j
	}
	for i := range len(a) {
		diagonal := row[0]
		row[0] = i + 1
		for j := range len(b) {
			if a[i] != b[j] {
				diagonal++
			}
			diagonal, row[j+1] = row[j+1], min(diagonal, row[j]+1, row[j+1]+1)
		}
	}
	return row[len(b)]
}
