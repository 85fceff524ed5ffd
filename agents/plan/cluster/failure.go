package cluster

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	ha "etcpve/agents/ha/node"
	"etcpve/agents/plan"
	"etcpve/cfs/format"
	"etcpve/cfs/format/holding"
	"etcpve/cfs/format/resources"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout"
)

// ErrNoMember is the error for a node that is not in the cluster.
var ErrNoMember = errors.New("no such cluster node")

// A failure is the plan for the loss of some nodes while it is being made.
type failure struct {
	plan.Result
	tree        *view.View
	failed      []string
	losesQuorum bool
}

// PlanFailure returns what would happen if nodes lost power now: to the quorum, to their guests,
// which the HA manager's own code recovers on a copy of its status, and to their jobs.
func (p Planner) PlanFailure(failed []string) (plan.Result, error) {
	f := failure{Result: plan.Merge(), tree: view.Of(p.Tree), failed: failed}
	online, err := Members(f.tree, p.Node)
	if err != nil {
		return f.Result, err
	}
	for _, node := range failed {
		if _, isMember := online[node]; !isMember {
			return f.Result, fmt.Errorf("%w '%s'", ErrNoMember, node)
		}
		online[node] = false
	}
	if err := f.addQuorum(online); err != nil {
		return f.Result, err
	}
	var recovered map[string]ha.Recovery
	if !f.losesQuorum {
		if recovered, err = ha.PlanRecovery(p.Tree, failed); err != nil {
			f.Unknown = append(f.Unknown, plan.Note{Source: plan.Source{Agent: "ha"}, Text: err.Error()})
		}
	}
	return f.Result, errors.Join(f.addGuests(online, recovered), f.addJobs())
}

func (f *failure) addGuests(online map[string]bool, recovered map[string]ha.Recovery) error {
	guests, e1 := f.tree.Guests()
	services, e2 := f.tree.HA()
	if err := errors.Join(e1, e2); err != nil {
		return err
	}
	fenced := map[string]bool{}
	for _, g := range guests {
		if f.losesQuorum && online[g.Node] && services.Managed(resources.ID(g.Kind, g.VMID)) {
			fenced[g.Node] = true
		}
	}
	for _, g := range guests {
		node, runs, err := f.whereIs(g)
		if err != nil {
			return err
		}
		at := plan.Source{Node: node, Agent: "failure", Path: g.Path()}
		reason := "node " + node + " fails"
		if fenced[node] {
			reason = "node " + node + " has HA resources and no quorum, so its watchdog resets it"
		} else if !slices.Contains(f.failed, node) {
			continue
		}
		if runs {
			f.Steps = append(f.Steps, plan.Step{Source: at, Object: objectOf(g), Verb: "stop", Text: "stop without a shutdown", Reason: reason, Interrupts: true})
		}
		sid := resources.ID(g.Kind, g.VMID)
		switch r, isRecovered := recovered[sid]; {
		case isRecovered:
			f.addRecovery(g, at, r)
		case runs && f.losesQuorum:
			f.Pending = append(f.Pending, plan.Note{Source: at, Text: "the guest stays down until the cluster has quorum again"})
		case runs && !services.Managed(sid):
			f.Pending = append(f.Pending, plan.Note{Source: at, Text: "the guest is not an HA resource, and stays down until node " + node + " is back"})
		}
	}
	return nil
}

// whereIs returns the node that a guest is on, and whether it runs.
func (f *failure) whereIs(g layout.Guest) (node string, runs bool, err error) {
	holder, err := holding.Read(f.tree, g.VMID)
	if holder.Node == "" {
		return g.Node, false, err
	}
	return holder.Node, holder.Runs(), err
}

func (f *failure) addRecovery(g layout.Guest, at plan.Source, r ha.Recovery) {
	at.Agent = "ha"
	if r.Target == "" {
		f.Errors = append(f.Errors, plan.Note{Source: at, Text: "HA cannot recover the guest: " + r.Obstacle})
		return
	}
	reason := "HA fences node " + at.Node
	at.Node = r.Target
	text := "recover on " + r.Target
	if r.Starts {
		text += " and start"
	}
	f.Steps = append(f.Steps, plan.Step{Source: at, Object: objectOf(g), Verb: "recover", Text: text, Reason: reason})
	for _, warning := range r.Warnings {
		f.Unknown = append(f.Unknown, plan.Note{Source: at, Text: "the start may fail, because " + r.Target + " " + warning})
	}
}

// addJobs lists the jobs that are restricted to a failed node.
func (f *failure) addJobs() error {
	const path = "jobs.cfg"
	text, err := f.tree.Text(path)
	for _, r := range format.Scan(path, text).Refers {
		if r.To.Kind == format.Node && slices.Contains(f.failed, r.To.ID) {
			f.Pending = append(f.Pending, plan.Note{Source: plan.Source{Node: r.To.ID, Agent: "jobs", Path: path}, Key: r.Owner, Text: "the job runs only on this node"})
		}
	}
	return err
}

// offlineNodes lists the nodes that are not online.
func offlineNodes(online map[string]bool) string {
	return strings.Join(slices.DeleteFunc(slices.Sorted(maps.Keys(online)), func(node string) bool { return online[node] }), ", ")
}
