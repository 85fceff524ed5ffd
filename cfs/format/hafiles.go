package format

import (
	"strings"

	"etcpve/cfs/format/hacheck"
	"etcpve/cfs/format/resources"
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

// NeedsMembers reports whether the tree that is given to Checker.In for a path must have the file .members.
func NeedsMembers(path string) bool { return path == resources.File || path == hacheck.CommandsFile }

// addHARules adds the rules of package hacheck. The queue of orders has no row in the table, because it is no configuration.
func (c *Checker) addHARules(t Tree) {
	switch c.path {
	case resources.File:
		c.reader = &ruleReader{lines: c.reader, rule: func(content string, isComplete bool) []text.Error { return hacheck.Resources(t, content, isComplete) }}
	case hacheck.CommandsFile:
		c.reader = &whole{file: c.path, early: true, check: func(content string) (refused, _ []text.Error) { return hacheck.Orders(t, content), nil }}
	}
}

// haResourcesFile adds the rule for new resources to the row of their file, so that plans apply it too.
func haResourcesFile(f *File) *File {
	f.HasAgent, f.Group = true, &RuleGroup{Check: func(before, after Tree) ([]text.Error, error) {
		content, err := after.Text(resources.File)
		return hacheck.Resources(before, content, true), err
	}}
	return f
}
