package format

import (
	"strings"

	"etcpve/cfs/format/text"
)

// A contentRule judges the lines of a file together. If they are not complete, it returns only what no later line cures.
type contentRule func(content string, isComplete bool) []text.Error

// A ruleReader adds a rule to the reader of a file.
type ruleReader struct {
	lines   reader
	rule    contentRule
	content strings.Builder
}

// Line takes the next line.
func (r *ruleReader) Line(l text.Line) {
	r.lines.Line(l)
	r.content.WriteString(l.Raw())
}

// Problems returns what is wrong with the lines read so far.
func (r *ruleReader) Problems() []text.Error {
	if r.content.Len() > longestEarly {
		return r.lines.Problems()
	}
	return withRules(r.lines.Problems(), func() []text.Error { return r.rule(r.content.String(), false) })
}

// End returns everything that is wrong, and what is only doubtful.
func (r *ruleReader) End() (refused, warnings []text.Error) {
	refused, warnings = r.lines.End()
	return withRules(refused, func() []text.Error { return r.rule(r.content.String(), true) }), warnings
}

// withRule adds a rule to the row of a file.
func withRule(f *File, rule contentRule) *File {
	lines := f.reader
	f.reader = func(path string) reader { return &ruleReader{lines: lines(path), rule: rule} }
	return f
}
