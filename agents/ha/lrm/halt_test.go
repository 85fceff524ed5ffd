package lrm

import (
	"slices"
	"testing"

	"etcpve/agents/ha"
)

type halter struct {
	goesDown bool
	asked    []string
}

func (h *halter) NodeGoesDown() bool       { return h.goesDown }
func (h *halter) Halt(sids []string) error { h.asked = sids; return nil }

func TestANodeThatGoesDownStopsItsGuestsInAnyState(t *testing.T) {
	loseQuorum := func(n *node) { n.quorate, n.grip = false, ha.Refused }
	for name, prepare := range map[string]func(*node){
		"without quorum":            loseQuorum,
		"without quorum to migrate": func(n *node) { loseQuorum(n); n.policy = "migrate" },
		"about to be fenced":        func(n *node) { n.status.Nodes["n1"] = ha.Fencing },
		"disarmed":                  func(n *node) { n.status.Disarm = &ha.Disarm{Mode: ha.DisarmFreeze} },
		"after a failed job":        func(n *node) { n.stuck["vm:1"] = true },
	} {
		n, l := newNode(map[string]ha.Service{"vm:1": {State: ha.Started}})
		h := &halter{}
		l.Halter = h
		l.Step()
		prepare(n)
		l.Step()
		wasArmed := l.Guard.Watching()
		l.Stop(Shutdown)
		if ended := l.Step(); ended || l.Guard.Watching() != wasArmed || !slices.Equal(h.asked, []string{"vm:1"}) {
			t.Errorf("%s: ended %t, watchdog %v, halted %q; want it to wait for vm:1", name, ended, n.dog, h.asked)
		}
		clear(n.running)
		if ended := l.Step(); !ended || l.Guard.Watching() {
			t.Errorf("%s: after the guest is off: ended %t, watchdog %v; want it disarmed", name, ended, n.dog)
		}
	}
}

func TestGuestsAreHaltedAsSoonAsTheNodeGoesDown(t *testing.T) {
	n, l := newNode(map[string]ha.Service{"vm:1": {State: ha.Started}})
	h := &halter{}
	l.Halter = h
	l.Step()
	n.quorate, n.grip = false, ha.Refused
	l.Step()
	for _, h.goesDown = range []bool{false, true} {
		if l.Tick(); (h.asked != nil) != h.goesDown {
			t.Errorf("the node goes down: %t, halted %q", h.goesDown, h.asked)
		}
	}
	clear(n.running)
	l.Tick()
	n.quorate, n.grip, n.status.Services["vm:1"].UID = true, ha.Renewed, "new"
	if l.Step(); l.Guard.Watching() || n.running["vm:1"] {
		t.Errorf("with quorum again: watchdog %v, running %v; want both off", n.dog, n.running)
	}
}

func TestAShutdownInMaintenanceLeavesTheGuestsToTheMaster(t *testing.T) {
	n, l := newNode(map[string]ha.Service{"vm:1": {State: ha.Started}})
	n.status.Requests = map[string]ha.NodeRequest{"n1": {Maintenance: true}}
	l.Step()
	l.Step()
	l.Stop(Shutdown)
	for range 4 {
		l.Step()
	}
	if slices.Contains(n.log, "stopping service vm:1") || !bool(n.published.GoesDown) {
		t.Errorf("got the log %q and the status %+v, want the guest untouched and the master told", n.log, n.published)
	}
	*n.status.Services["vm:1"] = ha.Service{State: ha.RequestStop, Node: "n1", UID: "stop"}
	l.Step()
	n.status.Services["vm:1"].State = ha.Stopped
	if ended := l.Step(); !ended || n.running["vm:1"] || l.Guard.Watching() {
		t.Errorf("after the master's order: ended %t, running %v, watchdog %v; want all off", ended, n.running, n.dog)
	}
}

func TestAStoppedLRMShutsItsFrozenGuestsDownWithTheNode(t *testing.T) {
	for _, policy := range []string{"conditional", "failover", "freeze", "migrate"} {
		n, l := newNode(map[string]ha.Service{"vm:1": {State: ha.Started}})
		h := &halter{}
		l.Halter, n.policy = h, policy
		l.Step()
		if l.SetStopped(true); !l.Guard.Watching() || n.published.Mode != ha.ModeRestart {
			t.Fatalf("%s: before the freeze, got the watchdog %v and the status %+v", policy, n.dog, n.published)
		}
		n.status.Services["vm:1"].State = ha.Freeze
		if l.Step(); l.Guard.Watching() || !n.running["vm:1"] || !slices.Equal(n.published.Unguarded, []string{"vm:1"}) {
			t.Fatalf("%s: after the freeze, got the watchdog %v and the status %+v", policy, n.dog, n.published)
		}
		l.Stop(Shutdown)
		if ended := l.Step(); ended || !slices.Equal(h.asked, []string{"vm:1"}) {
			t.Errorf("%s: ended %t, halted %q; want it to wait for vm:1", policy, ended, h.asked)
		}
		if clear(n.running); !l.Step() {
			t.Errorf("%s: it has not ended after the guest was off", policy)
		}
	}
}
