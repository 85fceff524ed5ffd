package cluster

import (
	"context"
	"fmt"
	"slices"

	"etcpve/agents/kit/reconcile"
	"etcpve/agents/plan"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout"
)

// AgentPlans returns the plans of this node's agents. It adds the guests that a changed profile
// affects although no agent has anything to do about them, because they are stopped.
func (p Planner) AgentPlans(ctx context.Context, files plan.Files) []AgentPlan {
	plans := p.AskAgents(ctx, files)
	if _, changes := files[guest.ProfilesFile]; !changes {
		return plans
	}
	listed, tree := map[string]bool{}, view.Of(p.Tree)
	for _, a := range plans {
		listed[a.Path] = true
	}
	changed := tree.With(files)
	guests, err := tree.Guests()
	if err != nil {
		return append(plans, AgentPlan{"profiles", reconcile.KeyPlan{Unknown: err.Error()}})
	}
	for _, g := range guests {
		if g.Node != p.Node || listed[g.Path()] {
			continue
		}
		if pending := profileChanges(tree, changed, g); pending != nil {
			plans = append(plans, AgentPlan{"profiles", reconcile.KeyPlan{Key: fmt.Sprint(g.VMID), Path: g.Path(), Pending: pending}})
		}
	}
	return plans
}

// profileChanges returns the settings of a guest that differ in two trees because of its profile.
func profileChanges(tree, changed *view.View, g layout.Guest) (all []reconcile.Pending) {
	before, _, e1 := tree.Guest(g)
	after, _, e2 := changed.Guest(g)
	if e1 != nil || e2 != nil { // the change or somebody else moves or removes the guest
		return nil
	}
	for _, key := range slices.Compact(slices.Sorted(slices.Values(append(before.Main.Keys(), after.Main.Keys()...)))) {
		if (before.Main.Inherits(key) || after.Main.Inherits(key)) && before.Main.Get(key) != after.Main.Get(key) {
			all = append(all, reconcile.Pending{Key: key, Reason: "its profile changes this setting, which applies from the next start"})
		}
	}
	return all
}
