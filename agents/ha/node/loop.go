package node

import (
	"context"
	"path"
	"slices"
	"time"

	"etcpve/agents/ha/files"
	"etcpve/agents/kit/reconcile"
)

// Intervals of a node, by its clock.
const (
	crmRound     = 10 * time.Second
	lrmRound     = 5 * time.Second
	tickInterval = time.Second
	leaveRound   = time.Second // while a manager is asked to end
)

// A manager is the CRM or the LRM.
type manager interface {
	Step() (ended bool)
	Tick()
	React()
	SetStopped(bool)
}

// A signal wakes a loop. Signals that come while it is busy count as one.
type signal chan struct{}

func newSignal() signal { return make(signal, 1) }

func (s signal) raise() {
	select {
	case s <- struct{}{}:
	default:
	}
}

// A loop calls a manager from one goroutine, so that a manager that hangs renews no lock.
type loop struct {
	manager
	turn
	interval  time.Duration
	stop      func()
	isStopped func() bool // by an operator

	jobEnded   signal // nil for the CRM
	onJobEnded func()
}

// run lets a manager step until it has ended or ctx ends. Once it is asked to end it steps faster,
// as others wait for that.
func (l loop) run(ctx context.Context, c clock) {
	defer close(l.ended)
	rounds, ticks := time.NewTicker(c.of(l.interval)), time.NewTicker(c.of(tickInterval))
	defer rounds.Stop()
	defer ticks.Stop()
	asked := l.asked
	l.SetStopped(l.isStopped())
	for hasEnded := l.Step(); !hasEnded; {
		select {
		case <-ctx.Done():
			return
		case <-asked:
			asked = nil
			rounds.Reset(min(leaveRound, c.of(l.interval)))
			l.stop()
			hasEnded = l.Step()
		case <-rounds.C:
			hasEnded = l.Step()
		case <-ticks.C:
			l.SetStopped(l.isStopped())
			l.Tick()
		case <-l.changed:
			l.React()
		case <-l.jobEnded:
			l.onJobEnded()
		}
	}
}

// watchFiles wakes the CRM when the configuration changes, and the LRM when the CRM's status does.
func (a *Agent) watchFiles(ctx context.Context) {
	dir := path.Dir(files.Status)
	watch := reconcile.Watch{Dir: dir, Key: func(name string) (string, bool) { return path.Join(dir, name), true }}
	err := reconcile.Notify(ctx, a.Tree, []reconcile.Watch{watch}, a.Log, func(file string) {
		if slices.Contains([]string{"", files.Status}, file) {
			a.lrm.changed.raise()
		}
		if slices.Contains([]string{"", files.Resources, files.Rules, files.Groups, files.Commands}, file) {
			a.crm.changed.raise()
		}
	})
	if err != nil {
		a.Log.Warn("cannot watch the HA files: changes take effect in the next round", "err", err)
	}
}
