package node

import (
	"log/slog"
	"slices"
	"time"

	"etcpve/agents/ha"
	"etcpve/agents/ha/crm"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout/pvefs"
)

// A Recovery is what becomes of a service whose node has failed.
type Recovery struct {
	Target   string // the node that gets it; "" if none does
	Starts   bool
	Obstacle string   // why it has no target
	Warnings []string // why it may not start on the target
}

// fencingHands get the lock of every node, as the master does once the node's watchdog has reset it.
type fencingHands struct{ crmStore }

func (fencingHands) AgentLock(string) ha.Grip { return ha.Taken }

// afterFencing is a number of seconds after which a node that stays away has been fenced.
const afterFencing = 600

// PlanRecovery returns, by service, how the master would recover the services of failed nodes. It
// runs the master's rounds on a copy of the manager status. Disabled services are left out.
func PlanRecovery(tree pvefs.Tree, failed []string) (map[string]Recovery, error) {
	store := New(Options{Tree: tree, Log: slog.New(slog.DiscardHandler)}).dryStore(view.Of(tree))
	v, err := store.View()
	if err != nil {
		return nil, err
	}
	for _, node := range failed {
		member := v.Members[node]
		if lrm := v.LRMs[node]; member.Connected { // the age of copies counts until then
			lrm.Timestamp = time.Now().Unix()
			v.LRMs[node] = lrm
		}
		member.Connected = false
		v.Members[node] = member
	}
	if err := store.readCopies(&v); err != nil {
		return nil, err
	}
	v.Node = decider(v)
	memory, _ := crm.Succeed(v.Status, v.Settings, discard).Round(v, fencingHands{store})
	v.Now, v.Commands = v.Now+afterFencing, nil
	_, out := memory.Round(v, fencingHands{store})
	all, fit, reasons := map[string]Recovery{}, store.newFitChecker(v.Resources), explainWaiting(out)
	for sid, r := range v.Resources {
		switch s := out.Status.Services[sid]; {
		case !slices.Contains(failed, r.Node) || r.Request == ha.WantIgnored:
		case s != nil && !slices.Contains(failed, s.Node):
			all[sid] = Recovery{Target: s.Node, Starts: r.Request == ha.WantStarted, Warnings: fit.verdict(crm.Move{SID: sid, Target: s.Node, IsRecovery: true}).Warnings}
		case r.Request == ha.WantDisabled:
		case out.Status.Disarm != nil || s == nil:
			all[sid] = Recovery{Obstacle: "HA is disarmed or has no master"}
		case s.State == ha.Recovery:
			all[sid] = Recovery{Obstacle: "no other node can take it" + reasons[sid]}
		default:
			all[sid] = Recovery{Obstacle: "its HA state is " + string(s.State)}
		}
	}
	return all, nil
}

// explainWaiting returns, by service that waits for its recovery, why no node takes it.
func explainWaiting(out crm.Outcome) map[string]string {
	reasons := map[string]string{}
	if out.Explain == nil { // there was no round
		return reasons
	}
	for _, v := range out.Explain() {
		if v.State == ha.Recovery {
			reasons[v.SID] = v.Reasons()
		}
	}
	return reasons
}
