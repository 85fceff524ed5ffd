package methods

import (
	"context"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"etcpve/agents/kit/method"
	"etcpve/cfs/format/firewall"
	"etcpve/cfs/layout/draft"
)

// addGroup adds a group or renames one, in all rules that call it too. The group has both names
// while the files of guests and nodes are changed, so none of them is ever without its rules.
func (s scope) addGroup(ctx context.Context, c *method.Call) error {
	old, name := strings.ToLower(c.Values["rename"]), strings.ToLower(c.Values["group"])
	if old == "" || old == name {
		return s.addSection("group", "group")(ctx, c)
	}
	err := s.edit(ctx, c, func(d *firewall.Document) (string, error) {
		text, err := named(d, c, "group", "group")
		if err != nil {
			return "", err
		}
		g, _ := d.Group(old)
		text = firewall.Parse(d.Scope, d.File, text).Redirect(old, name)
		return firewall.Parse(d.Scope, d.File, text).Begin("group", append([]string{"[group " + old + "]"}, d.Body(g.Line)...)...)
	})
	if err != nil {
		return err
	}
	for pattern, kind := range map[string]firewall.Scope{"firewall/[0-9]*.fw": firewall.Guest, "nodes/*/host.fw": firewall.Host} {
		if err := s.redirect(ctx, pattern, kind, old, name); err != nil {
			return fmt.Errorf("group '%s' is kept beside '%s', as it is still in use: %w", old, name, err)
		}
	}
	return s.edit(ctx, &method.Call{}, func(d *firewall.Document) (string, error) {
		g, found := d.Group(old)
		if !found {
			return "", fmt.Errorf("group '%s' was removed meanwhile", old)
		}
		return strings.TrimRight(d.Remove(g.Line), "\n") + "\n", nil // the copy was the last section
	})
}

// redirect has the rules in some files call another group.
func (s scope) redirect(ctx context.Context, pattern string, kind firewall.Scope, from, to string) error {
	names, err := fs.Glob(os.DirFS(s.Tree), pattern)
	if err != nil {
		return err
	}
	for _, name := range names {
		err := draft.Edit(ctx, filepath.Join(s.Tree, name), 0o640, func(text string) (string, error) {
			return firewall.Parse(kind, name, text).Redirect(from, to), nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}
