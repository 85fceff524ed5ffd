package methods

import (
	"context"
	"fmt"
	"strings"

	"etcpve/agents/kit/method"
	"etcpve/cfs/format"
	"etcpve/cfs/format/firewall"
	"etcpve/cfs/format/refs"
	"etcpve/cfs/format/text"
)

// sectionKinds are the objects that sections of cluster.fw define, by the word in their header.
var sectionKinds = map[string]format.Kind{"group": format.SecurityGroup, "ipset": format.IPSet}

// editAndRename edits the rules of a scope. If the edit renames an object of the cluster, it renames
// it in all rules too. The object has both names meanwhile, so no rule is ever without its object.
func (s scope) editAndRename(ctx context.Context, c *method.Call, kind format.Kind, old, name string, change func(*firewall.Document) (string, error)) error {
	o, name := format.Object{Kind: kind, ID: strings.ToLower(old)}, strings.ToLower(name)
	if s.kind != firewall.Cluster || o.ID == "" || name == "" || o.ID == name {
		return s.edit(ctx, c, change)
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
