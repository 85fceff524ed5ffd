package node

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"etcpve/agents/guest/power"
	"etcpve/agents/ha"
	"etcpve/agents/ha/crm"
	"etcpve/agents/ha/files"
	"etcpve/agents/kit/reconcile"
	"etcpve/cfs/format/view"
)

// PlanFiles returns what the master would decide differently in its next round if files had
// the given contents. It runs that round on a copy of the manager status, once for the tree as
// it is and once with the files. Only one node answers: the master, or else the first that is online.
func (a *Agent) PlanFiles(_ context.Context, changed map[string][]byte) (plans []reconcile.KeyPlan, err error) {
	tree := view.Of(a.Tree)
	recording, reads := tree.Recording()
	before, err := a.dryStore(recording).View()
	if !slices.ContainsFunc(tree.With(changed).Replaced(), reads.Affected) {
		return nil, nil
	}
	if err != nil || decider(before) != a.Node {
		return nil, err
	}
	store := a.dryStore(tree.With(changed))
	after, err := store.View()
	if err != nil {
		return nil, err
	}
	usual, planned := dryRound(before, a.dryStore(tree)), dryRound(after, store)
	if usual.Offline || planned.Offline {
		return nil, fmt.Errorf("node %s cannot act as the HA master now, so the effect on HA is unknown", a.Node)
	}
	for _, sid := range slices.Compact(slices.Sorted(slices.Values(append(usual.Status.SIDs(), planned.Status.SIDs()...)))) {
		if p := servicePlan(tree, sid, usual.Status.Services[sid], planned.Status.Services[sid]); len(p.Steps) > 0 {
			plans = append(plans, p)
		}
	}
	for _, rule := range planned.Ignored {
		if !slices.Contains(usual.Ignored, rule) {
			plans = append(plans, reconcile.KeyPlan{Key: rule.Rule, Path: files.Rules, Pending: []reconcile.Pending{{Key: rule.Rule, Reason: "ignored: " + rule.Reason}}})
		}
	}
	return plans, nil
}

// decider returns the node whose CRM runs the next round.
func decider(v crm.View) string {
	for _, name := range append([]string{v.Status.Master}, slices.Sorted(maps.Keys(v.Members))...) {
		if v.Members[name].Connected {
			return name
		}
	}
	return ""
}

func discard(ha.Level, string) {}

// dryStore reads a view, and is not to be committed to.
func (a *Agent) dryStore(v *view.View) crmStore {
	return crmStore{cluster: cluster{a.clock, files.Tree{Root: a.Tree, View: v}, a.Node}, log: discard, noted: new(notes)}
}

// dryHands take no lock, so a round fences no node.
type dryHands struct{ crmStore }

func (dryHands) AgentLock(string) ha.Grip { return ha.Refused }

func dryRound(v crm.View, s crmStore) crm.Outcome {
	_, out := crm.Succeed(v.Status, v.Settings, discard).Round(v, dryHands{s})
	return out
}

// verbs name the step by which a service enters a state.
var verbs = map[ha.ServiceState]string{
	ha.RequestStart: "start", ha.Started: "start", ha.RequestStop: "stop", ha.Stopped: "stop", ha.Migrate: "migrate", ha.Relocate: "relocate",
}

// servicePlan compares the record of a service after a usual round with that after the planned
// one. Either is nil if HA does not manage the service then.
func servicePlan(tree *view.View, sid string, usual, planned *ha.Service) reconcile.KeyPlan {
	p := reconcile.KeyPlan{Key: sid}
	add := func(s *ha.Service, verb, where, reason string) {
		runs := usual != nil && usual.State == ha.Started
		if g, err := guestOf(sid, s.Node); err == nil {
			state, err := tree.Power(g.VMID)
			p.Path, runs = g.Path(), runs || err != nil || power.State(state).On()
		}
		interrupts := runs && (verb == "stop" || verb == "relocate" || verb == "migrate" && sid[:2] == "ct")
		p.Steps = append(p.Steps, reconcile.PlannedStep{
			Text: verb + " service " + sid + where, Step: reconcile.Step{Object: "service " + sid, Verb: verb, Reason: reason, Interrupts: interrupts},
		})
	}
	switch {
	case planned == nil:
		add(usual, "release", "", "it is removed or ignored; the guest stays as it is")
		return p
	case usual == nil:
		add(planned, "manage", "", "it is a new resource")
	case usual.State == planned.State && usual.Node == planned.Node && usual.Target == planned.Target:
		return p
	}
	switch verb := verbs[planned.State]; {
	case planned.Target != "":
		add(planned, cmp.Or(verb, "move"), " to "+planned.Target, "the rules or the scheduler choose that node")
	case verb != "":
		add(planned, verb, " on "+planned.Node, "its requested state requires it")
	default:
		add(planned, "mark", " as "+string(planned.State), "the HA manager would decide this in its next round")
	}
	return p
}
