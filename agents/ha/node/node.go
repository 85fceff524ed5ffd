// Package node runs the CRM and the LRM on a real node.
//
// It implements their interfaces: cluster locks as directories, quorum from .members, the files
// below /etc/pve/ha, guests through their power files and status, and the watchdog. The simulator
// runs the same crm and lrm.
//
// A guest is moved by renaming its configuration. Its power file is set to stopped first, so it
// starts on the new node only when the LRM there holds its lock and starts it.
package node

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"time"

	"etcpve/agents/guest/kinds"
	"etcpve/agents/guest/power"
	"etcpve/agents/ha"
	"etcpve/agents/ha/crm"
	"etcpve/agents/ha/fence"
	"etcpve/agents/ha/files"
	"etcpve/agents/ha/lrm"
	"etcpve/agents/kit/host"
	"etcpve/agents/kit/notification"
	"etcpve/agents/kit/reconcile"
	"etcpve/cfs/layout"
	"etcpve/cfs/layout/pvefs"
)

// leaveLimit is how long the CRM may take to end.
const leaveLimit = 90 * time.Second

// workers is how many guests an LRM starts, stops or moves at the same time.
const workers = 4

// DefaultRun is the run directory, unless told.
const DefaultRun = "/run/pve-ha"

// Options say where and for whom CRM and LRM work. Tree, Node and Log are required.
type Options struct {
	Tree   pvefs.Tree // where the cluster file system is mounted
	Node   string     // the local node
	RunDir string     // for the watchdog's socket and what a restart needs; default /run/pve-ha
	Device string     // the watchdog; default that of fence.FindDevice
	Speed  int        // for tests: how much faster than time the managers' clocks go
	Guests map[layout.Kind]kinds.Runner
	Log    *slog.Logger

	// Boot shuts guests down without quorum. It may be nil.
	Boot *power.Boot

	// AwaitStorage returns when the storage of a guest is ready after a boot. It may be nil.
	AwaitStorage func(ctx context.Context, vmid uint32)

	// Notify tells the operators of fencing, within a time limit of its own. It may be nil.
	Notify func(context.Context, notification.Event) error
}

// An Agent runs the CRM and the LRM of one node.
type Agent struct {
	Options
	clock
	lrm, crm  turn
	publisher reconcile.Publisher
	notifying sync.WaitGroup // no manager waits for a mail server
}

// turn is how one manager is woken and asked to end, and when it has ended.
type turn struct {
	asked, ended chan struct{}
	once         *sync.Once
	changed      signal // a file that it acts on
}

func newTurn() turn {
	return turn{make(chan struct{}), make(chan struct{}), new(sync.Once), newSignal()}
}

func (t turn) isAsked() bool {
	select {
	case <-t.asked:
		return true
	default:
		return false
	}
}

// end asks the manager to end and waits for it.
func (t turn) end(ctx context.Context) error {
	t.once.Do(func() { close(t.asked) })
	select {
	case <-t.ended:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (o Options) withDefaults() Options {
	o.RunDir, o.Device = cmp.Or(o.RunDir, DefaultRun), cmp.Or(o.Device, fence.FindDevice())
	return o
}

// New prepares an agent.
func New(o Options) *Agent {
	return &Agent{Options: o.withDefaults(), clock: newClock(o.Speed), lrm: newTurn(), crm: newTurn(),
		publisher: reconcile.Publisher{Tree: o.Tree, Node: o.Node}}
}

// Run works until ctx ends. An end without Leave while services run leaves the watchdog armed: it
// resets the node unless another agent takes over in time.
func (a *Agent) Run(ctx context.Context) error {
	defer a.notifying.Wait()
	at := cluster{a.clock, files.Tree{Root: a.Tree}, a.Node}
	a.say(facts(a.Node, a.describeFencing()))
	var all sync.WaitGroup
	all.Go(func() { a.watchFiles(ctx) })
	all.Go(func() { a.runLRM(ctx, at) })
	all.Go(func() { a.runCRM(ctx, at) })
	<-ctx.Done()
	all.Wait()
	return nil
}

// describeFencing says what fences this node, and whether that has failed since the boot.
func (a *Agent) describeFencing() []reconcile.Line {
	lines := []reconcile.Line{{Key: "watchdog", Value: cmp.Or(strings.Join(a.devicePaths(), ", "), "none (unfenced)")}}
	if at, killed, found := a.ledger().Recall(missedReset); found {
		lines = append(lines, reconcile.Line{Key: "warning", Value: fmt.Sprintf("the watchdog did not reset the node at %s, when HA had failed to renew its lock; %s",
			at.In(host.Location()).Format(time.DateTime), describeKilled(killed))})
	}
	return lines
}

// guard returns the guard of a manager, with the lock and the watchdog that a crashed one has left.
func (a *Agent) guard(client fence.Name, lock string, locks *locks, log ha.Log) *ha.Guard {
	locks.resume(lock, a.ledger())
	var dog ha.Watchdog = fence.NewClient(client, a.socket(), a.Log)
	if client == fence.LRM {
		dog = admittingWatchdog{dog, a.ledger()}
	}
	dog = stoppableWatchdog{dog, func() bool { return a.isStopped(client) }}
	guard := ha.NewGuard(lock, locks, dog, log)
	guard.WantedLease = func() ha.Lease {
		s, _ := files.Tree{Root: a.Tree}.Settings() // what could not be read is at its default
		return s.Lease
	}
	if a.isArmed(client) {
		log.Notice("taking over the armed watchdog of lock '%s'", lock)
		guard.Inherit()
	}
	return guard
}

func (a *Agent) runLRM(ctx context.Context, at cluster) {
	log := a.logger("lrm")
	announced, jobEnded := false, newSignal()
	g := guests{ctx: ctx, files: at.files, node: a.Node, runners: a.Guests, awaitStorage: a.AwaitStorage, log: log}
	store := &lrmStore{cluster: at, announce: a.listGuarded, isCRMStopped: func() bool { return a.isStopped(fence.CRM) }}
	m := lrm.New(lrm.Config{
		Node: a.Node, Cluster: at, Store: store, Log: log, Announced: &announced, Workers: workers, JobEnded: jobEnded.raise,
		Guests: g, Halter: a.newHalter(g),
		Guard: a.guard(fence.LRM, ha.AgentLock(a.Node), newLocks(a.Tree, a.clock), log),
	})
	stop := func() { m.Stop(a.reason(ctx, host.System{})) }
	isStopped := func() bool { return a.isStopped(fence.LRM) }
	loop{manager: m, turn: a.lrm, interval: lrmRound, stop: stop, isStopped: isStopped, jobEnded: jobEnded, onJobEnded: m.Continue}.run(ctx, a.clock)
	m.Wait()
}

func (a *Agent) runCRM(ctx context.Context, at cluster) {
	log := a.logger("crm")
	locks := newLocks(a.Tree, a.clock)
	guard := a.guard(fence.CRM, ha.ManagerLock, locks, log)
	store := crmStore{cluster: at, ctx: ctx, locks: locks, guard: guard, log: log, tell: a.explain, noted: new(notes)}
	m := crm.New(a.Node, at, store, store, guard, log)
	isStopped := func() bool { return a.isStopped(fence.CRM) }
	loop{manager: m, turn: a.crm, interval: crmRound, stop: m.Stop, isStopped: isStopped}.run(ctx, a.clock)
}

// Leave ends the managers in order: the LRM first, which needs a CRM to see to
// its services. It waits for as long as guests take to shut down or to move.
// It does nothing where Run has ended.
func (a *Agent) Leave(ctx context.Context) error {
	err := a.lrm.end(ctx)
	if err == nil {
		limited, cancel := context.WithTimeout(ctx, leaveLimit)
		defer cancel()
		err = a.crm.end(limited)
	}
	if err != nil {
		return fmt.Errorf("ha: services were not shut down cleanly: %w", err)
	}
	return nil
}

// logger passes a manager's lines on. Their texts are those of PVE.
func (a *Agent) logger(daemon string) ha.Log {
	log := a.Log.With("agent", "pve-ha-"+daemon)
	levels := map[ha.Level]slog.Level{ha.Warn: slog.LevelWarn, ha.Err: slog.LevelError, ha.Email: slog.LevelWarn}
	return func(level ha.Level, text string) {
		log.Log(context.Background(), levels[level], text)
		if level != ha.Email || a.Notify == nil {
			return
		}
		status, _ := files.Tree{Root: a.Tree}.Status() // the alarm goes out without it, too
		a.notifying.Go(func() {
			if err := a.Notify(context.Background(), fencing(text, status)); err != nil { // also while the agents end
				log.Warn("notification not sent", "err", err)
			}
		})
	}
}
