package lxc

import (
	"testing"
	"time"

	"etcpve/agents/guest/power"
	"etcpve/agents/lxc/record"
)

// An agent may be killed between noting a shutdown and sending its signal.
func TestASignalThatWasNotSentIsSent(t *testing.T) {
	now := time.Now()
	for want, r := range map[Step]record.Record{
		Shutdown: {Stopping: now, Unsent: true},
		"":       {Stopping: now},
		Kill:     {Stopping: now.Add(-time.Hour), Unsent: true},
	} {
		var got Step
		planStop(Desired{}, State{Record: r, Now: now}, func(s Step, _ string) { got = s })
		if got != want {
			t.Errorf("%q, want %q", got, want)
		}
	}
}

// An agent may be killed in the middle of a freeze.
func TestAHalfFrozenContainerGoesEitherWay(t *testing.T) {
	for state, want := range map[power.State]Step{power.Paused: Freeze, power.Running: Thaw} {
		got, _ := plan(Desired{Text: []byte{}, Power: state}, State{Alive: true, Frozen: true, Stirs: true})
		if len(got) != 1 || got[0].Step != want {
			t.Errorf("%s: %v, want %s", state, got, want)
		}
	}
}
