package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"runtime/debug"
	"strconv"
	"sync"
	"time"

	"etcpve/cfs/cluster"
	"etcpve/cfs/command"
	"etcpve/cfs/consensus"
	"etcpve/cfs/database"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/redact"
	"etcpve/cfs/layout"
	"etcpve/cfs/mount"
	"etcpve/cfs/status"
	"etcpve/cfs/tree"
)

// quorumPatience is for how long a start waits to be able to order changes. A
// node without quorum is mounted all the same, for reading.
const quorumPatience = 5 * time.Second

// daemon is the parts of a running file system.
type daemon struct {
	o     options
	log   *slog.Logger
	tree  *tree.Tree
	locks *tree.Locks
	db    *database.Database
	node  *consensus.Node
	mount *mount.Mount

	cluster    *cluster.Cluster
	status     *status.Store
	clusterLog *status.Log

	shown       sync.Mutex // guards what follows
	shownText   string     // what .members said last
	shownChange int        // how often that has changed

	feed feed
	work sync.WaitGroup

	retire context.CancelFunc // lets the order of changes end
	busy   func()             // is told of work that keeps a processor for long
	order  sync.WaitGroup     // the order of changes
	fail   chan error         // has room for the first failure
}

// run starts the parts, waits for the reason to stop, and stops them in the
// opposite order.
func run(ctx context.Context, o options, log *slog.Logger, level *slog.LevelVar, ready func()) error {
	if err := keepPrivate(o.database, log); err != nil {
		return err
	}
	instance, err := lock(o.database, o.mount, log)
	if err != nil {
		return err
	}
	defer instance.Close()
	if !o.witness {
		if err := prepare(o.mount); err != nil {
			return err
		}
	}
	boundMalloc()
	d := &daemon{o: o, log: log, tree: tree.New(), fail: make(chan error, 1)}
	if err := errors.Join(d.beginAnew(), d.settleLocal()); err != nil {
		return err
	}
	if d.db, err = database.Open(o.database, d.tree, database.Options{Log: log, Mark: d.mark(), ForceSingleNode: d.isAlone(), HoldsSpace: true, IsConfiguration: isConfiguration}); err != nil {
		return err
	}
	background, stop := context.WithCancel(context.Background())
	err = d.start(background, ctx.Done(), level)
	if err == nil {
		if !o.witness {
			log.Info("mounted", "node", o.node, "path", o.mount, "index", d.tree.Index())
		}
		ready()
		err = d.wait(ctx)
	}
	err = errors.Join(err, d.stop(stop))
	if errors.Is(err, errRejoin) {
		return errors.Join(setAside(o.database, time.Now()), errRejoin)
	}
	if errors.Is(err, errRestored) {
		return cmp.Or(d.putInPlace(d.staged(), time.Now()), errRestored)
	}
	return err
}

// start brings up the order of changes, then the mount. The parts run until ctx ends.
func (d *daemon) start(ctx context.Context, stopping <-chan struct{}, level *slog.LevelVar) (err error) {
	begin := time.Now()
	speed, err := strconv.Atoi(os.Getenv(layout.TestSpeed))
	if err != nil {
		speed = 1
	}
	d.locks = tree.NewLocks(d.tree, func() time.Duration { return time.Since(begin) * time.Duration(speed) })
	d.status, d.clusterLog = status.New(d.o.node, time.Now), &status.Log{}
	d.clusterLog.Add(status.LogEntry{Time: time.Now().Unix(), Priority: 6, Tag: "cluster", PID: os.Getpid(), Node: d.o.node, User: "root", Message: "starting cluster log"})
	id, member, err := d.identity(ctx)
	if err != nil {
		return err
	}
	if !member || d.o.singleNode {
		if err := d.db.CaughtUp(); err != nil { // nobody relies on what was forgotten
			return err
		}
	}
	if err := d.prepareCluster(id, member); err != nil {
		return err
	}
	processors := newProcessors()
	d.work.Go(func() { processors.calm(ctx) })
	d.busy = processors.crowd
	d.node, err = consensus.New(consensus.Options{ID: uint64(id), Storage: watched{d.db, processors}, Applier: d.db, Transport: d.cluster, Join: member, ForceSingleNode: d.o.singleNode, Log: d.log,
		Others: len(d.cluster.Definition().Nodes) > 1, Follows: d.tree.IsBefore, Changes: d.feed.put, Replaced: d.feed.replace})
	if err != nil {
		return err
	}
	d.feed.note(d.locks.Note)
	d.feed.note(d.cluster.Notice)
	d.work.Go(func() { boundMemory(ctx) })
	d.work.Go(func() { d.backUpDaily(ctx) })
	d.spawn("database", func() error { return d.db.Run(ctx) })
	order, retire := context.WithCancel(ctx)
	d.retire = retire
	d.order.Add(1)
	d.spawn("consensus", func() error {
		defer d.order.Done()
		return d.node.Run(order)
	})
	d.cluster.Attach(d.node)
	if err := d.startCluster(ctx); err != nil {
		return err
	}
	d.catchUp(ctx)
	if d.o.singleNode {
		if err := d.survive(ctx, id); err != nil {
			return err
		}
	}
	if d.o.local || d.o.wasRemoved {
		d.prepareSeparation(ctx)
	}
	if d.o.witness {
		return nil // it votes, and nobody reads here
	}
	return d.startMount(ctx, stopping, writer(id, member), level)
}

// startMount shows the tree.
func (d *daemon) startMount(ctx context.Context, stopping <-chan struct{}, writer uint32, level *slog.LevelVar) error {
	if err := d.awaitGuests(ctx, stopping); err != nil {
		return err
	}
	executable, err := os.Executable()
	if err != nil {
		return err
	}
	if err := vacate(d.o.mount, d.log); err != nil {
		return err
	}
	if d.o.mount == defaultMount {
		seal(d.o.mount, d.log)
	}
	d.startAuditor(ctx)
	keeper := d.newKeeper(ctx, writer)
	moves := &guestMoves{Proposer: gatedSaves{d.node, d.cluster}, tree: d.tree, history: past{d.db}, isOnline: d.isOnline, offline: &sync.Map{}}
	d.mount, err = mount.New(mount.Config{
		Dir: d.o.mount, Node: d.o.node, Writer: writer, IsFounder: writer == firstID, GID: group(d.log), Tree: d.tree, Locks: d.locks, Cluster: d.members,
		Proposer: moves, GuardsOn: d.guardsOn(ctx, *moves, keeper),
		Check: d.check, Protect: protector{d, d.tree}.protect, ProtectOld: protector{d, d.tree}.refuseEmptying,
		Labels: guest.Labels, Veil: mount.Veil{Hide: redact.Hide, Reveal: redact.Reveal}, Room: d.db.Room, Busy: d.busy,
		History: past{d.db}, Status: d.status, ClusterLog: d.clusterLog, Audit: d.record, Bell: executable,
		Log: d.log, Level: level, Now: time.Now, Keeper: keeper, Policy: d.checkPolicies,
	})
	if err != nil {
		return err
	}
	d.feed.subscribe(d.mount)
	d.runKeeper(ctx, keeper)
	d.work.Go(func() { d.watchQuorum(ctx) })
	d.work.Go(func() { d.keepStatus(ctx) })
	d.work.Go(func() { d.watchAgents(ctx) })
	return nil
}

// spawn runs a part; its failure ends the daemon.
func (d *daemon) spawn(part string, do func() error) {
	d.work.Go(func() {
		defer func() {
			if p := recover(); p != nil {
				d.log.Error("panic", "part", part, "err", fmt.Sprint(p), "stack", string(debug.Stack()))
				d.failed(fmt.Errorf("%s: panic: %v", part, p))
			}
		}()
		if err := do(); err != nil {
			d.failed(err)
		}
	})
}

func (d *daemon) failed(err error) {
	select {
	case d.fail <- err:
	default: // the first failure is the one that counts
	}
}

// wait returns when there is a reason to stop, nil if it was asked for.
func (d *daemon) wait(ctx context.Context) error {
	var unmounted <-chan struct{}
	var broken <-chan error
	if d.mount != nil {
		unmounted, broken = d.mount.Done(), d.mount.Failed()
	}
	select {
	case <-ctx.Done():
		d.log.Info("stopping", "node", d.o.node)
		d.announceStop(context.WithoutCancel(ctx))
		return nil
	case <-unmounted:
		d.log.Info("unmounted from outside", "path", d.o.mount)
		return nil
	case err := <-d.fail:
		return err
	case err := <-broken:
		return err
	case <-d.db.Failed():
		return d.db.Err()
	}
}

// stopPatience is for how long the parts may take to end. What a panic has left
// locked may never end; a restart needs nothing of it.
const stopPatience = 20 * time.Second

// stop ends the mount, then the order of changes, then the database.
func (d *daemon) stop(cancel context.CancelFunc) (err error) {
	late := time.AfterFunc(stopPatience, func() {
		d.log.Error("some components did not stop in time; exiting without them", "node", d.o.node)
		os.Exit(1)
	})
	defer late.Stop()
	if d.mount != nil {
		err = d.mount.Close()
	}
	if d.retire != nil {
		d.retire()
		d.order.Wait() // a leader hands over, for which the streams must still be there
	}
	cancel()
	d.work.Wait()
	return errors.Join(err, d.db.Close())
}

// catchUp waits until this node has applied whatever was acknowledged before
// it came back, or for so long that it shows what it has instead. Its log may be
// ahead of its tree, and what of it was agreed on is known only once a leader has
// carried out something new; so that is what is asked for.
func (d *daemon) catchUp(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, quorumPatience)
	defer cancel()
	tick := time.NewTicker(time.Millisecond)
	defer tick.Stop()
	for {
		_, err := d.node.Propose(ctx, &command.Command{Op: command.Noop, Node: d.o.node, Time: time.Now().Unix()})
		if err == nil || !errors.Is(err, consensus.ErrNoQuorum) {
			return
		}
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
	}
}

// watchQuorum has the kernel look at the modes again when the quorum came or went.
func (d *daemon) watchQuorum(ctx context.Context) {
	for was := d.node.Quorate(); ; {
		select {
		case <-ctx.Done():
			return
		case <-d.node.Turns():
		}
		if now := d.node.Quorate(); now != was {
			was = now
			d.log.Info("quorum changed", "quorate", now)
			d.mount.Reset()
		}
	}
}

// keepStatus has what agents said of files last as long as those, until ctx ends.
func (d *daemon) keepStatus(ctx context.Context) {
	tick := time.NewTicker(status.RenewEvery)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		d.status.Renew(func(path string) bool {
			_, exists := d.tree.Lookup(path)
			_, isGuest := layout.GuestOf(path) // which may run without its file
			return exists || isGuest
		})
	}
}
