package move

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"etcpve/agents/guest/guestkit"
	"etcpve/agents/kit/task"
	"etcpve/agents/kit/tunnel"
	"etcpve/agents/kit/wait"
	"etcpve/cfs/format/tasks"
	"etcpve/cfs/layout"
)

// What a task notes in its file.
const (
	keyStarted = "started" // something waits here for the guest
	keyCommit  = "commit"  // the configuration may come at any moment
	keyAddress = "address" // where this node listens
	nothing    = "-"
)

// made is what a task claims the volumes for that it makes here.
const made = "made"

// Waits of the node that takes a guest.
const (
	holdWait   = time.Minute // for the first connection
	askWait    = 30 * time.Second
	settlePoll = 200 * time.Millisecond
	leaveWait  = 20 * time.Second // for what the other node decides, when the agent ends

	earlierWait = addressWait / 2 // so that the source learns the reason
)

// A session is one guest that is on its way to this node.
type session struct {
	transfer
	source string
	cancel context.CancelFunc
	come   atomic.Bool
	held   chan struct{} // closed when the other node has come

	mu sync.Mutex // one request at a time, but for what runs along

	received []string // the volumes that this node has made for the guest

	isFinished atomic.Bool // the guest is here and unlocked
}

// take lets a guest come that another node sends.
func (j transfer) take(ctx context.Context) error {
	if err := j.lockForArrival(ctx); err != nil {
		return err
	}
	if err := j.awaitAdmission(ctx); err != nil {
		return err
	}
	s, err := j.session(ctx)
	if err != nil {
		return err
	}
	l, err := j.node().Listen(s.source, j.Text("network"))
	if err != nil {
		return err
	}
	if err := j.Keep(keyAddress, l.Address); err != nil {
		return errors.Join(err, l.Close())
	}
	j.Log.Printf("waiting for %s of node '%s' on %s", j.name(), s.source, l.Address)
	j.noteLackOfSpace(ctx)
	work, cancel := context.WithCancel(ctx)
	defer cancel()
	s.cancel, s.held = cancel, make(chan struct{})
	var watching sync.WaitGroup
	reader := j
	reader.Params = maps.Clone(j.Params) // requests change the original meanwhile
	watching.Go(func() { s.watch(work, reader) })
	defer watching.Wait()
	l.Serve(work, s.serve, func(err error) { j.Log.Printf("connection refused: %s", err) })
	cancel()
	if s.isFinished.Load() {
		return nil
	}
	if ctx.Err() != nil {
		var end context.CancelFunc
		ctx, end = context.WithTimeout(context.WithoutCancel(ctx), leaveWait)
		defer end()
	}
	came, err := j.settle(ctx)
	if err == nil && !came {
		err = errAborted
	}
	return err
}

// lockForArrival takes the guest's operation lock on this node. The cleanup of an earlier migration, to or from
// this node, goes by VMID and volume names, so it would take the process and the volumes of the arriving guest.
func (j transfer) lockForArrival(ctx context.Context) error {
	limited, cancel := context.WithTimeout(ctx, earlierWait)
	defer cancel()
	err := j.Log.LockGuest(limited, j.VMID, tasks.Exclusive)
	if errors.Is(err, context.DeadlineExceeded) {
		return fmt.Errorf("an earlier migration or another task of %s has not ended on this node; wait for that task, or stop it", j.name())
	}
	return err
}

// session checks whether the guest can come.
func (j transfer) session(ctx context.Context) (*session, error) {
	s := &session{transfer: j, source: j.Text("source")}
	if !layout.IsName(s.source) || s.source == j.Node {
		return nil, fmt.Errorf("source: '%s' is not another node of the cluster", s.source)
	}
	node, c, err := j.where(ctx)
	switch {
	case err != nil:
		return nil, err
	case node != s.source:
		return nil, fmt.Errorf("%s is not on node '%s'", j.name(), s.source)
	case c.Main.Get("lock") != guestkit.LockMigrate:
		return nil, fmt.Errorf("%s is not locked for a migration: the migration was aborted, or the guest was unlocked", j.name())
	}
	return s, nil
}

// watch ends a session that the other node has given up before it came, or does
// not come to.
func (s *session) watch(ctx context.Context, reader transfer) {
	for late := time.Now().Add(holdWait); time.Now().Before(late); {
		select {
		case <-s.held:
			return
		case <-ctx.Done():
			return
		case <-time.After(settlePoll):
		}
		if node, c, err := reader.where(ctx); err == nil && (node != s.source || c.Main.Get("lock") != guestkit.LockMigrate) {
			break
		}
	}
	s.cancel()
}

// serve does what one connection asks for.
func (s *session) serve(ctx context.Context, c *tunnel.Conn) {
	var q Request
	err := c.SetReadDeadline(time.Now().Add(askWait))
	if err == nil {
		err = c.Receive(&q)
	}
	if err == nil {
		err = c.SetReadDeadline(time.Time{})
	}
	if err != nil {
		s.Log.Printf("no request received: %s", err)
		return
	}
	switch q.Ask {
	case askHold:
		s.hold(ctx, c)
		return
	case AskDisk, AskChannel:
		if err := s.arrivals.Join(ctx, s.Job, c, q.Ask); err != nil && ctx.Err() == nil {
			s.Log.Printf("%s: %s", q.Ask, err)
		}
		return
	}
	s.mu.Lock()
	a, err := s.work(ctx, c, q)
	if a.Volume != "" {
		s.received = append(s.received, a.Volume)
	}
	s.mu.Unlock()
	if err != nil {
		s.Log.Printf("%s: %s", q.Ask, err)
		a.Error = err.Error()
	}
	if err := c.Send(a); err != nil {
		s.Log.Printf("%s: %s", q.Ask, err)
		return
	}
	if a.Error != "" && q.Ask == askVolume {
		drain(c)
	}
}

// hold ends the session when the other node lets go, or is gone.
func (s *session) hold(ctx context.Context, c *tunnel.Conn) {
	if s.come.Swap(true) {
		s.Log.Printf("the source node announced the handover twice")
		return
	}
	close(s.held)
	if err := c.Hold(ctx); err != nil {
		s.Log.Printf("node '%s' has closed the connection", s.source)
	}
	s.cancel()
}

// work answers a request.
func (s *session) work(ctx context.Context, c *tunnel.Conn, q Request) (answer, error) {
	switch q.Ask {
	case askVolume:
		return s.volume(ctx, c, q)
	case askBlank:
		return s.blank(ctx, q)
	case AskStart:
		channels, err := s.start(ctx, q)
		return answer{Channels: channels}, err
	case AskReady:
		return answer{}, s.arrivals.Loaded(ctx, s.Job, q)
	case askConnections:
		return answer{}, restoreConnections(q.Connections)
	case askMissing:
		return answer{Missing: s.findMissing(ctx, q.Sources)}, nil
	case askRoom:
		room, err := s.Catalog.Room(ctx, q.Storage, s.VMID)
		return answer{Room: room}, err
	case askCommit:
		for _, volume := range s.received { // the other node deletes its own next
			if err := s.CheckCopyExists(ctx, volume); err != nil {
				return answer{}, err
			}
		}
		if err := s.checkAdmission(); err != nil {
			return answer{}, err
		}
		return answer{Holders: true, Replicas: true}, s.Keep(keyCommit, "1")
	case askFinish:
		came, err := s.settle(ctx)
		if err == nil && !came {
			err = errAborted
		}
		s.isFinished.Store(err == nil) // this task keeps its lock until the source has ended its process, and hangs up
		return answer{}, err
	case askAbort:
		if node, _, err := s.where(ctx); err == nil && node == s.Node {
			return answer{}, fmt.Errorf("%s has already been handed over to the target node", s.name())
		}
		if err := s.Keep(keyCommit, nothing); err != nil {
			return answer{}, err
		}
		return answer{}, s.discard(ctx)
	}
	return answer{}, fmt.Errorf("unknown migration command '%s'", q.Ask)
}

// settle brings this node to what became of the guest: it is here and unlocked, or
// nothing of it is left. Whether it comes is for the other node to decide, once
// it was told that it may.
func (j transfer) settle(ctx context.Context) (came bool, err error) {
	for told := false; ; {
		node, c, err := j.where(ctx)
		locked := err == nil && c != nil && c.Main.Get("lock") == guestkit.LockMigrate
		switch {
		case err != nil:
			return false, err
		case node == j.Node && locked:
			j.takeDisks(ctx)
			return true, j.UnlockMigrated(ctx, j.VMID)
		case node == j.Node: // unlocked by an operator or an earlier attempt
			if isAlive, err := j.Running(ctx, j.VMID); isAlive || err != nil {
				j.takeDisks(ctx)
			}
			return true, nil
		case j.Text(keyCommit) != "1" || !locked:
			return false, j.discard(context.WithoutCancel(ctx))
		}
		if !told {
			told = true
			j.Log.Printf("waiting for node '%s' to finish or abort the migration of %s", node, j.name())
		}
		if wait.Sleep(ctx, settlePoll) != nil {
			return false, fmt.Errorf("it is not known whether the migration of %s will complete; the volumes created for it are kept: %w", j.name(), task.ErrUnfinished)
		}
	}
}

// takeDisks activates the disks of a guest that has migrated live. That must precede the removal of
// its lock, because another task may then use them before the agent has resumed the guest.
func (j transfer) takeDisks(ctx context.Context) {
	if j.Text(keyStarted) != "1" {
		return
	}
	if err := j.arrivals.TakeDisks(ctx, j.Job); err != nil {
		j.Log.Warnf("%s", err)
	}
}

// discard removes what was made for a guest that does not come.
func (j transfer) discard(ctx context.Context) error {
	if j.Text(keyStarted) == "1" {
		if err := j.guests.Discard(ctx, j.VMID); err != nil {
			return err
		}
		if err := j.Keep(keyStarted, nothing); err != nil {
			return err
		}
	}
	claims, err := j.Log.Claims()
	for _, volume := range slices.Sorted(maps.Keys(claims)) {
		err = errors.Join(err, j.Catalog.Discard(ctx, j.Log, volume, j.Named))
	}
	return err
}

// repairTake ends what an agent that died had begun.
func (j transfer) repairTake(ctx context.Context) error {
	if j.Text(keyAddress) == "" { // nothing was begun, and another task may have the guest's operation lock
		return nil
	}
	_, err := j.settle(ctx)
	return err
}

// errAborted says that a guest did not come.
var errAborted = errors.New("migration aborted")
