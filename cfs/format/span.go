package format

import "strings"

// A span is a part of a line: its text, and the offset of that in the line.
type span struct {
	text  string
	start int
}

func (s span) end() int { return s.start + len(s.text) }

func (s span) slice(from, to int) span { return span{s.text[from:to], s.start + from} }

func (s span) trimmed() span {
	from := len(s.text) - len(strings.TrimLeft(s.text, " \t"))
	return s.slice(from, from+len(strings.TrimSpace(s.text[from:])))
}

// cut is strings.Cut for spans.
func (s span) cut(separator string) (before, after span, found bool) {
	i := strings.Index(s.text, separator)
	if i < 0 {
		return s, s.slice(len(s.text), len(s.text)), false
	}
	return s.slice(0, i), s.slice(i+len(separator), len(s.text)), true
}

func (s span) cutPrefix(prefix string) (after span, found bool) {
	if !strings.HasPrefix(s.text, prefix) {
		return s, false
	}
	return s.slice(len(prefix), len(s.text)), true
}

// fields splits at a separator and keeps empty parts.
func (s span) fields(separator string) (all []span) {
	for more := true; more; {
		var field span
		field, s, more = s.cut(separator)
		all = append(all, field.trimmed())
	}
	return all
}

// listSeparators are those of schema.SplitList that a line can hold.
const listSeparators = ",; \t"

// items returns the members of a list.
func (s span) items() (all []span) {
	for s.text != "" {
		n := strings.IndexAny(s.text, listSeparators)
		if n < 0 {
			return append(all, s)
		}
		if n > 0 {
			all = append(all, s.slice(0, n))
		}
		s = s.slice(n+1, len(s.text))
	}
	return all
}

// option returns the value of an option in a property string. With unnamed, a value
// without a name counts as that option.
func (s span) option(name string, unnamed bool) (value span, found bool) {
	for _, field := range s.fields(",") {
		key, value, named := field.cut("=")
		if named && key.text == name {
			return value, true
		}
		if !named && unnamed && field.text != "" {
			return field, true
		}
	}
	return span{}, false
}
