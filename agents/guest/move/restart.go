package move

import (
	"context"
	"strings"
	"time"

	"etcpve/agents/guest/guestkit"
	"etcpve/agents/guest/power"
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
	if err := m.Ran(!power.IsPaused(m.Tree, m.VMID)); err != nil {
		return err
	}
	return m.Guest.(Restarter).ShutdownForMove(ctx, m.Job)
}

// awaitStart waits until a restarted guest runs on the other node, or warns why it does not. The
// guest has moved in either case.
func (m *Move) awaitStart(ctx context.Context) {
	if !m.restart || power.IsOff(m.Tree, m.VMID) {
		return
	}
	m.Log.Printf("start %s on node '%s'", m.name(), m.Target)
	m.awaitRunning(ctx, func(report reconcile.Document) bool {
		if report.State != reconcile.Failed {
			return report.Value("guest") == string(power.Paused)
		}
		m.Log.Warnf("%s failed to start: %s", m.name(), strings.Join(report.Errors, "; "))
		return true
	})
}

// awaitRunning waits until the target reports that the guest runs, the guest migrates again or is gone,
// or giveUp returns true for its report. After startWait, which a pre-start hookscript does not count against, it warns,
// with the errors of the last report.
func (m *Move) awaitRunning(ctx context.Context, giveUp func(reconcile.Document) bool) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	timeout := time.AfterFunc(startWait, cancel)
	defer timeout.Stop()
	for {
		report := m.on(m.Target).Said(m.VMID)
		if report.Value("guest") == "running" || giveUp(report) {
			return
		}
		if node, c, err := m.where(ctx); err == nil && (node != m.Target || c.Main.Get("lock") == guestkit.LockMigrate) {
			return // the next migration may wait for this task
		}
		if guestkit.PreStart.IsAwaited(report) {
			timeout.Reset(startWait)
		}
		if wait.Sleep(ctx, lookPoll) != nil {
			m.Log.Warnf("node '%s' has not reported that %s is running", m.Target, m.name())
			for _, text := range report.Errors {
				m.Log.Printf("node '%s': %s", m.Target, text)
			}
			return
		}
	}
}
