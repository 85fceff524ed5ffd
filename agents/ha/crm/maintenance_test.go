package crm

import (
	"testing"

	"etcpve/agents/ha"
)

const together = "resource-affinity: group\n\tresources vm:1,vm:2,vm:3\n\taffinity positive\n"

// obey gives the master commands, lets the LRMs follow its requests for maintenance, and checks where the services settle.
func (w *world) obey(t *testing.T, want string, commands ...string) {
	t.Helper()
	w.Commands = commands
	for i := range 8 {
		w.round()
		for node, request := range w.outcome.Status.Requests {
			if lrm := w.LRMs[node]; request.Maintenance {
				lrm.Mode = ha.ModeMaintenance
				w.LRMs[node] = lrm
			}
		}
		if got := w.states(); i >= 5 && got != want {
			t.Fatalf("round %d after %q: got %s, want %s", i, commands, got, want)
		}
	}
}

func TestAGroupReturnsFromMaintenanceAsAWhole(t *testing.T) {
	w := newWorld(2, ha.DefaultSettings)
	w.Rules = together
	w.add("vm:3", "n2", nil)
	w.obey(t, "vm:3 started n2")
	w.obey(t, "vm:3 started n1", "enable-node-maintenance n2")
	w.add("vm:1", "n1", nil) // these two have never been on n2
	w.add("vm:2", "n1", nil)
	const away = "vm:1 started n1, vm:2 started n1, vm:3 started n1"
	w.obey(t, away)

	w.Check = func(m Move) (fit Fit) {
		if m.SID == "vm:2" {
			fit.Obstacle = "has no bridge vmbr1"
		}
		return fit
	}
	w.obey(t, away, "disable-node-maintenance n2")
	w.Check = nil
	w.obey(t, "vm:1 started n2, vm:2 started n2, vm:3 started n2")
}

func TestAnEvacuationMovesOnlyVMs(t *testing.T) {
	w := newWorld(2, ha.DefaultSettings)
	w.Rules = "node-affinity: home\n\tresources vm:2\n\tnodes n2\n"
	for _, sid := range []string{"ct:3", "vm:1", "vm:2"} {
		w.add(sid, "n2", nil)
	}
	const home = "ct:3 started n2, vm:1 started n2, vm:2 started n2"
	w.obey(t, home)
	w.obey(t, "ct:3 started n2, vm:1 started n1, vm:2 started n1", "evacuate-vms n2")
	w.obey(t, home, "disable-node-maintenance n2")
}

func TestANewNodeInheritsNothingOfARemovedOne(t *testing.T) {
	w := newWorld(2, ha.DefaultSettings)
	w.add("vm:1", "n2", nil)
	w.obey(t, "vm:1 started n2")
	w.obey(t, "vm:1 started n1", "enable-node-maintenance n2")
	n2 := w.Members["n2"]
	delete(w.Members, "n2")
	delete(w.LRMs, "n2")
	w.round()
	w.Members["n2"] = n2
	w.obey(t, "vm:1 started n1")
	if status := w.outcome.Status; status.Nodes["n2"] != ha.Online || len(status.Requests) > 0 {
		t.Errorf("the new node is %s, with the requests %v; want it online", status.Nodes["n2"], status.Requests)
	}
}
