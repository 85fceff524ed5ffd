package node

import (
	"log/slog"
	"slices"

	"etcpve/agents/ha"
	"etcpve/agents/ha/crm"
	"etcpve/cfs/format/view"
)

// A Recovery is what becomes of a service whose node has failed.
type Recovery struct {
	Target   string // the node that gets it; "" if none does
	Starts   bool
	Obstacle string // why it has no target
}

// fencingHands get the lock of every node, as the master does once the node's watchdog has reset it.
type fencingHands struct{ crmStore }

func (fencingHands) AgentLock(string) ha.Grip { return ha.Taken }

// afterFencing is a number of seconds after which a node that stays away has been fenced.
const afterFencing = 600

// PlanRecovery returns, by service, how the master would recover the services of failed nodes. It
// runs the master's rounds on a copy of the manager status. Disabled services are left out.
func PlanRecovery(tree string, failed []string) (map[string]Recovery, error) {
	store := New(Options{Tree: tree, Log: slog.New(slog.DiscardHandler)}).dryStore(view.Dir(tree))
	v, err := store.View()
	if err != nil {
		return nil, err
	}
	for _, node := range failed {
		member := v.Members[node]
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
	all := map[string]Recovery{}
	for sid, r := range v.Resources {
		switch s := out.Status.Services[sid]; {
		case !slices.Contains(failed, r.Node) || r.Request == ha.WantIgnored:
		case s != nil && !slices.Contains(failed, s.Node):
			all[sid] = Recovery{Target: s.Node, Starts: r.Request == ha.WantStarted}
		case r.Request == ha.WantDisabled:
		case out.Status.Disarm != nil || s == nil:
			all[sid] = Recovery{Obstacle: "HA is disarmed or has no master"}
		case s.State == ha.Recovery && v.Copies[sid] != nil:
			all[sid] = Recovery{Obstacle: "no other node is online, allowed by the rules, and has a usable copy of its local volumes"}
		case s.State == ha.Recovery:
			all[sid] = Recovery{Obstacle: "no other node is online and allowed by the rules"}
		default:
			all[sid] = Recovery{Obstacle: "its HA state is " + string(s.State)}
		}
	}
	return all, nil
}
