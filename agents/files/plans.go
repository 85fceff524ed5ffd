package files

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"etcpve/agents/files/actions"
	"etcpve/agents/kit/method"
	"etcpve/agents/plan"
	"etcpve/agents/plan/cluster"
	"etcpve/cfs/format/redact"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout"
)

// The parameters of the plans for many files and for the failure of nodes.
var (
	planKeys = schema.Keys{
		"files": schema.Text().Must().Help("A JSON object with the new text of each path, or null to remove the file."),
		"local": schema.Bool().Help("Ask only the agents of the node that receives the request."),
	}
	failureKeys = schema.Keys{"node": schema.Named("pve-node-list").Must().Help("Nodes whose failure is simulated.")}
)

func (d domain) planFiles(ctx context.Context, c *method.Call) (any, error) {
	asked, err := plan.DecodeFiles(c.Values["files"])
	if err != nil {
		return nil, method.BadParameter(map[string]string{"files": err.Error()})
	}
	files := plan.Files{}
	for path, content := range asked {
		name, err := d.named(d.with(c, schema.Values{"path": path}))
		if err != nil {
			return nil, method.BadParameter(map[string]string{"files": fmt.Sprintf("'%s' is not a file below /etc/pve, such as storage.cfg", path)})
		}
		files[name] = content
	}
	return d.planFor(ctx, c, files)
}

// planFor returns the plan of a change that the caller may make, as far as the caller may see it.
func (d domain) planFor(ctx context.Context, c *method.Call, files plan.Files) (plan.Result, error) {
	files, tree := maps.Clone(files), view.Of(d.Tree)
	var warnings []plan.Note
	for _, name := range slices.Sorted(maps.Keys(files)) {
		from := name
		if g, isGuest := layout.GuestOf(name); isGuest && files[name] != nil {
			if old, found, _ := tree.Locate(g.VMID); found && old.Kind == g.Kind { // else it is judged as a new guest
				from = old.Path()
			}
		}
		before, there, err := d.read(from)
		if err == nil {
			err = d.mayRead(c, from, before)
		}
		if err == nil && files[name] != nil {
			after, kept := d.asSaved(name, before, redact.Reveal(name, string(files[name]), before))
			files[name] = append([]byte{}, after...)
			warnings = append(warnings, cluster.KeptNotes(name, kept)...)
		}
		if err == nil {
			err = d.mayPlan(c, name, before, there, files[name])
		}
		if err != nil {
			return plan.Result{}, err
		}
	}
	planner := d.Planner.Plan
	if schema.IsTrue(c.Values["local"], false) {
		planner = d.Planner.PlanNode
	}
	r, err := planner(ctx, files)
	if !schema.IsTrue(c.Values["local"], false) {
		r.Warnings = append(r.Warnings, warnings...)
	}
	return d.visiblePart(c, r), err
}

// mayPlan refuses a caller who could not make a change to a file in any way. After is nil for its removal.
func (d domain) mayPlan(c *method.Call, name, before string, there bool, after []byte) error {
	g, isGuest := layout.GuestOf(name)
	switch {
	case c.Root() || c.Shell() || there && after != nil && string(after) == before:
		return nil
	case isGuest && after == nil:
		return d.may(c, method.OneOn("/vms/{vmid}", "VM.Allocate", "VM.Migrate"), schema.Values{"vmid": fmt.Sprint(g.VMID)})
	case there:
		return d.mayWrite(c, name, &before, string(after))
	}
	return d.mayWrite(c, name, nil, string(after))
}

// visiblePart leaves out the entries about guests that the caller may not see, and about secrets.
func (d domain) visiblePart(c *method.Call, r plan.Result) plan.Result {
	return r.Only(func(path string) bool {
		_, isGuest := actions.GuestOf(path)
		return !isGuest && !secret(path) || d.mayRead(c, path, "") == nil
	})
}

func (d domain) planFailure(_ context.Context, c *method.Call) (any, error) {
	r, err := d.Planner.PlanFailure(schema.SplitList(c.Values["node"]))
	if errors.Is(err, cluster.ErrNoMember) {
		return nil, method.BadParameter(map[string]string{"node": err.Error()})
	}
	return d.visiblePart(c, r), err
}
