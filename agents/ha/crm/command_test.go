package crm

import (
	"testing"

	"etcpve/agents/ha"
)

// As with "ha-manager add vm:100 && ha-manager migrate vm:100 n3", both of which the same round finds.
func TestAnOrderForAServiceThatIsStartingIsCarriedOut(t *testing.T) {
	for _, rebalances := range []bool{false, true} {
		w := newWorld(3, ha.Settings{RebalanceOnStart: rebalances})
		w.add("vm:101", "n2", nil) // makes another node better for a start
		w.rounds(4)
		w.add("vm:100", w.Resources["vm:101"].Node, nil)
		w.Commands = []string{"migrate vm:100 n3"}
		w.rounds(6)
		if s := w.outcome.Status.Services["vm:100"]; s.State != ha.Started || s.Node != "n3" {
			t.Errorf("with rebalancing %v: got %s, want vm:100 started on n3", rebalances, w.states())
		}
	}
}

func TestAMigrationInJSONIsObeyed(t *testing.T) {
	w := newWorld(3, ha.DefaultSettings)
	w.add("vm:1", "n1", nil)
	w.rounds(2)
	w.Commands = []string{`{"node":"n2","options":{"with-conntrack-state":1},"sid":"vm:1","task":"migrate"}`}
	_, out := w.memory.Round(w.View, w)
	if s := out.Status.Services["vm:1"]; s.State != ha.Migrate || s.Target != "n2" {
		t.Errorf("got %+v, want a migration to n2", s)
	}
}
