package sim

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"etcpve/agents/ha"
)

// setStopped does what systemctl does to pve-ha-lrm or pve-ha-crm on some machines, and waits a minute.
func (w *timedCluster) setStopped(daemon string, isStopped bool, on ...*machine) {
	for _, m := range on {
		m.stopped[daemon] = isStopped
	}
	w.run(time.Minute)
}

func (w *timedCluster) wantService(t *testing.T, sid, want string) {
	t.Helper()
	services := w.Services()
	s := services[slices.IndexFunc(services, func(s ServiceLook) bool { return s.SID == sid })]
	if got := fmt.Sprint(s.State, " on ", s.Node, " ", s.Running); got != want || w.problem != "" {
		t.Fatalf("got %s %s, want %s; %s", sid, got, want, w.problem)
	}
}

func TestWorkOnTheNetworkWithStoppedManagersResetsNoNode(t *testing.T) {
	for _, lease := range []ha.Lease{ha.MinLease, ha.DefaultLease} {
		w, log := settledCluster(t, lease)
		w.setStopped("lrm", true, w.machines...)
		w.setStopped("crm", true, w.machines...)
		for _, m := range w.machines {
			if m.deadlines != (deadlines{}) {
				t.Errorf("%s still has an armed watchdog: %+v", m.name, m.deadlines)
			}
			m.Network = false
		}
		w.machines[1].killProcesses()
		w.machines[1].startProcesses(time.Second)
		w.run(10 * time.Minute)
		w.machines[0].Network, w.machines[1].Network = true, true
		w.setStopped("lrm", false, w.machines[:2]...)
		w.setStopped("crm", false, w.machines[:2]...)
		w.run(5 * time.Minute)
		w.wantService(t, "vm:102", "started on node2 [node2]")
		w.wantService(t, "vm:103", "freeze on node3 [node3]")
		if n := count(*log, "reset by") + count(*log, "FENCE"); n > 0 {
			t.Errorf("got %d resets and fencings, want none", n)
		}

		w.machines[2].Network = true
		w.setStopped("lrm", false, w.machines[2])
		w.machines[2].cutPower()
		if w.run(5 * time.Minute); w.problem+missing(w.Cluster) != "" {
			t.Errorf("a node fails after its LRM was started again: %s %s", w.problem, missing(w.Cluster))
		}
	}
}

func TestAStoppedNodeGetsNoGuest(t *testing.T) {
	w, _ := settledCluster(t, ha.DefaultLease)
	w.setStopped("lrm", true, w.machines[:2]...)
	w.commands = append(w.commands, "relocate vm:103 node2")
	w.run(time.Minute)
	w.wantService(t, "vm:103", "started on node3 [node3]")
	w.machines[2].cutPower()
	w.run(5 * time.Minute)
	w.wantService(t, "vm:103", "recovery on node3 []")
	w.setStopped("lrm", false, w.machines[1])
	w.wantService(t, "vm:103", "started on node2 [node2]")
}

func TestMaintenanceAndDisarmingWorkBesideAStoppedLRM(t *testing.T) {
	w, _ := settledCluster(t, ha.DefaultLease)
	m := w.machines[1]
	order := func(command string) {
		w.commands = append(w.commands, command)
		w.run(time.Minute)
	}
	w.setStopped("lrm", true, m)
	if order("disarm-ha freeze"); !w.scenario.Status.Disarmed() {
		t.Error("HA is not disarmed")
	}
	order("arm-ha")
	order("enable-node-maintenance node2")
	w.wantService(t, "vm:102", "freeze on node2 [node2]")
	w.setStopped("lrm", false, m)
	w.wantService(t, "vm:102", "started on node1 [node1]")

	w.setStopped("lrm", true, m)
	order("disable-node-maintenance node2")
	w.wantService(t, "vm:102", "started on node1 [node1]")
	if m.deadlines.lrm != 0 {
		t.Error("the end of the maintenance has armed the watchdog")
	}
	w.setStopped("lrm", false, m)
	w.wantService(t, "vm:102", "started on node2 [node2]")
}

// TestACutDuringAStopRunsNoGuestTwice cuts a node off at each call of its LRM, while that is stopped and started again.
func TestACutDuringAStopRunsNoGuestTwice(t *testing.T) {
	for _, pause := range []time.Duration{2 * time.Second, 10 * time.Second, 20 * time.Second} {
		for call := 1; call <= 120; call++ {
			w, _ := settledCluster(t, ha.DefaultLease)
			m := w.machines[1]
			m.processes[1].callsToPause, m.processes[1].pause = call, func() { m.Network = false }
			for i := range 5 {
				m.stopped["lrm"] = i%2 == 0
				w.run(pause)
			}
			if w.run(5 * time.Minute); w.problem != "" {
				t.Errorf("a switch every %s, cut at call %d: %s", pause, call, w.problem)
			}
		}
	}
}
