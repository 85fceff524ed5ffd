package cluster

import (
	"context"
	"slices"
	"strings"

	"etcpve/agents/plan"
	"etcpve/cfs/format"
	"etcpve/cfs/format/holding"
	"etcpve/cfs/format/rules/refs"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout"
)

// agentOrder puts agents that provide something before those that wait for it. Others follow.
var agentOrder = []string{"storage", "wishes", "firewall", "ha"}

func rank(agent string) int {
	if i := slices.Index(agentOrder, agent); i >= 0 {
		return i
	}
	return len(agentOrder)
}

// PlanNode returns what the agents of this node would do.
func (p Planner) PlanNode(ctx context.Context, files plan.Files) (plan.Result, error) {
	tree := view.Of(p.Tree)
	files, err := withoutUnchanged(tree, files)
	if err == nil {
		files, err = withHolders(tree, p.Node, files)
	}
	r := plan.Merge()
	if err != nil || len(files) == 0 {
		return r, err
	}
	plans := p.AgentPlans(ctx, files)
	slices.SortStableFunc(plans, func(a, b AgentPlan) int { return rank(a.Agent) - rank(b.Agent) })
	for _, a := range plans {
		at := plan.Source{Node: p.Node, Agent: a.Agent, Path: a.Path}
		for _, s := range a.Steps {
			if id, isStorage := strings.CutPrefix(s.Object, "storage "); isStorage && s.Interrupts {
				s.Interrupts = p.isInUse(tree, id)
			}
			r.Steps = append(r.Steps, plan.Step{Source: at, Object: s.Object, Verb: s.Verb, Text: s.Text, Reason: s.Reason, Interrupts: s.Interrupts, Destroys: s.Destroys})
		}
		for _, w := range a.Pending {
			if w.Key != "power" || len(a.Steps) == 0 { // else it waits only for those steps
				r.Pending = append(r.Pending, plan.Note{Source: at, Key: w.Key, Text: w.Reason})
			}
		}
		for _, text := range a.Errors {
			r.Errors = append(r.Errors, plan.Note{Source: at, Text: text})
		}
		if a.Unknown != "" {
			r.Unknown = append(r.Unknown, plan.Note{Source: at, Text: a.Unknown})
		}
	}
	return r, nil
}

// isInUse reports whether a guest that runs on this node names a storage, or may do so.
func (p Planner) isInUse(tree *view.View, storage string) bool {
	paths, err := refs.Files(tree, format.Object{Kind: format.Storage, ID: storage})
	return err != nil || slices.ContainsFunc(paths, func(path string) bool {
		g, isGuest := layout.GuestOf(path)
		if !isGuest {
			return false
		}
		holder, err := holding.Read(tree, g.VMID)
		return err != nil || holder.Runs() && holder.Node == p.Node
	})
}
