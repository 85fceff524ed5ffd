package move

import (
	"context"
	"strings"
	"time"

	"etcpve/agents/kit/reconcile"
	"etcpve/agents/kit/wait"
)

// startWait is how long a move waits for the other node to report that the guest runs.
const startWait = 30 * time.Second

// shutdown shuts down a guest that moves by a restart. Its downtime begins here.
func (m *Move) shutdown(ctx context.Context) error {
	if !m.restart {
		return nil
	}
	if err := m.Ran(true); err != nil {
		return err
	}
	return m.Guest.(Restarter).ShutdownForMove(ctx, m.Job)
}

// awaitStart waits until a restarted guest runs on the other node, or warns why it does not. The
// guest has moved in either case.
func (m *Move) awaitStart(ctx context.Context) {
	if !m.restart {
		return
	}
	m.Log.Printf("start %s on node '%s'", m.name(), m.Target)
	ctx, cancel := context.WithTimeout(ctx, startWait)
	defer cancel()
	for {
		said := m.on(m.Target).Said(m.VMID)
		switch {
		case said.Value("guest") == "running":
			return
		case said.State == reconcile.Failed:
			m.Log.Warnf("%s failed to start: %s", m.name(), strings.Join(said.Errors, "; "))
			return
		}
		if wait.Sleep(ctx, lookPoll) != nil {
			m.warnNotRunning(said)
			return
		}
	}
}

// warnNotRunning ends a wait for the guest on the target, with the errors of its last report there.
func (m *Move) warnNotRunning(last reconcile.Document) {
	m.Log.Warnf("node '%s' has not reported that %s is running", m.Target, m.name())
	for _, text := range last.Errors {
		m.Log.Printf("node '%s': %s", m.Target, text)
	}
}
