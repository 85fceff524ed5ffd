package format

import (
	"etcpve/cfs/format/resources"
	harules "etcpve/cfs/format/resources/rules"
	"etcpve/cfs/format/rules/hacheck"
	"etcpve/cfs/format/section"
	"etcpve/cfs/format/text"
)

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

// refuseFalseDisable refuses "disable 0" in an HA rule. A file that has such a line may keep it.
func refuseFalseDisable(content string, _ bool) (refused []text.Error) {
	for _, s := range section.ParseDocument(content, "").Sections {
		if e, found := harules.FalseDisable(s); found {
			const message = "this line disables the rule whatever its value; delete it to enable the rule, or write 'disable 1'"
			refused = append(refused, text.Error{File: resources.RulesFile, Line: e.Line, Column: e.Column, Key: e.Key, Message: message,
				Unknown: text.Unknown{Name: "disable: 0", Warning: message}})
		}
	}
	return refused
}
