package alerts

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"etcpve/agents/kit/method"
	"etcpve/cfs/format/inherited"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/format/unsafedefault"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout/pvefs"
)

// inheritedMethods list and settle the objects that keep an unsafe default.
func inheritedMethods(tree pvefs.Tree) []method.Method {
	var kinds []string
	for _, d := range unsafedefault.Table {
		if !d.Always {
			kinds = append(kinds, string(d.Kind))
		}
	}
	return []method.Method{
		{At: "GET /etcpve/inherited", Tool: "etcpve inherited", Text: "List the objects that rely on an unsafe default, with the command that settles each.",
			Needs: method.On("/", "Sys.Audit"), Columns: "kind object remedy",
			Do: func(context.Context, *method.Call) (any, error) { return listInherited(view.Of(tree)) }},
		{At: "DELETE /etcpve/inherited", Tool: "etcpve settle <kind> <object>", Text: "Give the safe default to objects that have kept an old one since an upgrade or takeover.",
			Needs: method.On("/", "Sys.Modify"),
			Keys: schema.Keys{
				"kind":   schema.Choice(kinds...).Must().Help("The kind of default, as 'etcpve inherited' names it."),
				"object": schema.Text().Help("One object, as 'etcpve inherited' names it. The default is all of that kind."),
			},
			Do: func(ctx context.Context, c *method.Call) (any, error) {
				return nil, settle(ctx, tree, inherited.Entry{Kind: inherited.Kind(c.Values["kind"]), Object: c.Values["object"]})
			}},
	}
}

func listInherited(tree *view.View) ([]method.Record, error) {
	list, err := tree.Inherited()
	if err != nil {
		return nil, err
	}
	findings, err := unsafedefault.InForce(tree, list)
	all := []method.Record{}
	for _, f := range findings {
		all = append(all, method.Record{"kind": string(f.Kind), "object": f.Object, "file": f.File, "text": f.Summary, "remedy": f.Remedy})
	}
	return all, err
}

// settle removes an entry from the list, or all of its kind if it has no object.
func settle(ctx context.Context, tree pvefs.Tree, asked inherited.Entry) error {
	list, err := view.Of(tree).Inherited()
	if err != nil {
		return err
	}
	if !list.IsRecorded(asked.Kind) {
		return fmt.Errorf("the safe default '%s' takes effect only when all online nodes are upgraded", asked.Kind)
	}
	isAsked := func(e inherited.Entry) bool { return e == asked || e.Kind == asked.Kind && asked.Object == "" }
	return tree.Edit(ctx, inherited.File, func(old string) (string, error) {
		entries, err := inherited.Parse(old)
		if err != nil {
			return "", err
		}
		if !slices.ContainsFunc(entries, isAsked) {
			return "", fmt.Errorf("%s has no line '%s'; see 'etcpve inherited'", inherited.File, strings.TrimSpace(asked.String()))
		}
		return inherited.Without(old, isAsked), nil
	})
}
