package methods

import (
	"context"
	"fmt"
	"regexp"
	"strings"

	"etcpve/agents/kit/method"
	"etcpve/cfs/format"
	"etcpve/cfs/format/firewall"
	"etcpve/cfs/format/rules/refs"
	"etcpve/cfs/format/text"
)

// sectionKinds are the objects that sections of cluster.fw define, by the word in their header.
var sectionKinds = map[string]format.Kind{"group": format.SecurityGroup, "ipset": format.IPSet}

// editAndRename edits the rules of a scope. If the edit renames an object, it renames
// it in all rules too. One of the cluster has both names meanwhile, so no rule is ever without its object.
func (s scope) editAndRename(ctx context.Context, c *method.Call, kind format.Kind, old, name string, change func(*firewall.Document) (string, error)) error {
	o, name := format.Object{Kind: kind, ID: strings.ToLower(old)}, strings.ToLower(name)
	if o.ID == "" || name == "" || o.ID == name {
		return s.edit(ctx, c, change)
	}
	if s.kind == firewall.Guest {
		return s.edit(ctx, c, func(d *firewall.Document) (string, error) {
			renamed, err := change(d)
			if err != nil {
				return "", err
			}
			return renameInGuestRules(d, renamed, o, name), nil
		})
	}
	err := s.edit(ctx, c, func(d *firewall.Document) (string, error) {
		renamed, err := change(d)
		if err != nil {
			return "", err
		}
		line, definition := definitionOf(d, o)
		return firewall.Parse(d.Scope, d.File, renamed).Splice(line, 0, definition...)
	})
	if err != nil {
		return err
	}
	if _, err := refs.Rename(ctx, s.Tree, o, name); err != nil {
		return fmt.Errorf("%s is kept in addition to '%s', because it is still in use: %w", o, name, err)
	}
	return s.edit(ctx, &method.Call{}, func(d *firewall.Document) (string, error) {
		line, definition := definitionOf(d, o)
		if line == 0 {
			return "", fmt.Errorf("%s was removed by someone else during this change; read the configuration again and retry", o)
		}
		return d.Splice(line, len(definition))
	})
}

// renameInGuestRules gives a guest's own alias or IP set its new name in the rules and sets of content,
// whose lines are numbered as in d. Where that name meant the cluster's, it becomes dc/NAME.
func renameInGuestRules(d *firewall.Document, content string, o format.Object, name string) string {
	lines, sign := text.Lines(content), ""
	if o.Kind == format.IPSet {
		sign = `\+`
	}
	renamerAfter := func(lead string) func(line int) {
		clusters := regexp.MustCompile(`(?i)^([^#]*?` + lead + sign + `)(` + regexp.QuoteMeta(name) + `(?:[\s#]|$))`)
		own := regexp.MustCompile(`(?i)^([^#]*?` + lead + sign + `(?:guest/)?)` + regexp.QuoteMeta(o.ID) + `([\s#]|$)`)
		return func(line int) {
			l := &lines[line-1]
			l.Text = own.ReplaceAllString(clusters.ReplaceAllString(l.Text, "${1}dc/${2}"), "${1}"+name+"${2}")
		}
	}
	inSource, inDest, inEntry := renamerAfter(`-source\s+`), renamerAfter(`-dest\s+`), renamerAfter(`^[\s!]*`)
	for _, r := range d.Rules {
		inSource(r.Line)
		inDest(r.Line)
	}
	for _, set := range d.IPSets {
		for _, e := range set.Entries {
			inEntry(e.Line)
		}
	}
	return text.Join(lines)
}

// definitionOf returns the lines that define an alias, IP set or group, and the number of the first; 0 if there is none.
func definitionOf(d *firewall.Document, o format.Object) (line int, lines []string) {
	switch o.Kind {
	case format.Alias:
		a, _ := d.Alias(o.ID)
		line = a.Line
	case format.IPSet:
		line, _, _, _ = sectionCalled(d, "ipset", o.ID)
	default:
		line, _, _, _ = sectionCalled(d, "group", o.ID)
	}
	if line == 0 {
		return 0, nil
	}
	lines = []string{text.Lines(d.String())[line-1].Text}
	if o.Kind != format.Alias {
		lines = append(lines, d.Body(line)...)
	}
	return line, lines
}
