package lxc

import (
	"testing"
	"time"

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
