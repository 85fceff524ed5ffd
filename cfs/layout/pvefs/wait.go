package pvefs

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// RestartTimeout is how long pmxcfs may take to come back, and then again to have quorum. In a cluster
// of two, a restart on the other node costs the quorum too.
const RestartTimeout = time.Minute

const pollInterval = 100 * time.Millisecond

// Waiting returns the same tree, whose calls wait while pmxcfs restarts or the node has no quorum: a file
// that is missing then is not really gone. Once an outage has lasted for timeout, or ctx has ended, they fail at once.
func (t Tree) Waiting(ctx context.Context, timeout time.Duration) Tree {
	t.waiter = &waiter{ctx: ctx, tree: t.Immediate(), timeout: timeout}
	return t
}

// Immediate returns the same tree, whose calls never wait.
func (t Tree) Immediate() Tree { return At(t.dir) }

// Retry calls a step of several calls, which must be safe to repeat. A waiting tree repeats it while it fails
// because of an outage. That wait has its own context and timeout, so that a cancelled task can still clean up.
func (t Tree) Retry(ctx context.Context, step func() error) error {
	if t.waiter == nil {
		return step()
	}
	ctx, cancel := context.WithTimeout(ctx, t.waiter.timeout)
	defer cancel()
	own := t.Waiting(ctx, t.waiter.timeout).waiter
	if err := step(); !t.IsUnavailable(err) || !own.pause() {
		return err
	}
	return own.repeat(step)
}

// IsUnavailable reports whether a failure says nothing about its file: pmxcfs has exited, nothing is
// mounted, or the node had no quorum.
func (t Tree) IsUnavailable(err error) bool {
	if err == nil {
		return false
	}
	if _, absent := t.statNodes(); absent != nil {
		return true
	}
	return IsUnanswered(err) || t.IsDueToQuorum(err)
}

// CheckMounted returns an error unless the tree is mounted and has a node. It never waits. A caller that has
// not found a file asks it before concluding that the file does not exist.
func (t Tree) CheckMounted(node string) error {
	if _, err := os.Stat(t.Path("nodes", node)); err != nil {
		return fmt.Errorf("%s: no cluster file system with node %s is mounted here: %w", t.dir, node, unix.ENOTCONN)
	}
	return nil
}

// whileMounted makes a call that is safe to repeat. A waiting tree makes it when it is mounted, and repeats it after an outage.
func (t Tree) whileMounted(call func() error) error {
	if t.waiter == nil {
		return call()
	}
	return t.waiter.repeat(call)
}

// A waiter waits for a tree until ctx ends. Its calls share one timeout for each outage.
type waiter struct {
	ctx     context.Context
	tree    Tree
	timeout time.Duration

	mu            sync.Mutex // guards what follows
	lastLook      time.Time
	awaySince     time.Time // zero while it is mounted
	readOnlySince time.Time // zero while it has quorum, or is away
}

// repeat is the one loop that waits for pmxcfs. Its last attempt gives the error.
func (w *waiter) repeat(call func() error) error {
	for deadline := time.Now().Add(2 * w.timeout); w.ctx.Err() == nil && time.Now().Before(deadline); w.pause() {
		before := w.look()
		if before.isOverdue {
			break
		}
		if !before.isMounted {
			continue
		}
		if err := call(); !w.isDueToOutage(err, before) {
			return err
		}
	}
	return call()
}

// pause waits until the next attempt is due, and returns false if the context ends first.
func (w *waiter) pause() bool {
	select {
	case <-w.ctx.Done():
		return false
	case <-time.After(pollInterval):
		return true
	}
}

// A mountState is what one look at the tree has shown.
type mountState struct {
	isMounted   bool
	hasQuorum   bool
	mount       uint64 // the ID of the mount
	isRejoining bool   // it has had no quorum for less than the timeout
	isOverdue   bool   // it has been away for the timeout
}

func (w *waiter) look() mountState {
	nodes, err := w.tree.statNodes()
	w.mu.Lock()
	defer w.mu.Unlock()
	now := time.Now()
	if now.Sub(w.lastLook) > w.timeout { // an earlier outage may have ended unseen
		w.awaySince, w.readOnlySince = time.Time{}, time.Time{}
	}
	w.lastLook = now
	if err != nil {
		w.awaySince, w.readOnlySince = cmp.Or(w.awaySince, now), time.Time{}
		return mountState{isOverdue: now.Sub(w.awaySince) > w.timeout}
	}
	w.awaySince = time.Time{}
	if hasWriteBits(nodes) {
		w.readOnlySince = time.Time{}
		return mountState{isMounted: true, hasQuorum: true, mount: nodes.Mnt_id}
	}
	w.readOnlySince = cmp.Or(w.readOnlySince, now)
	return mountState{isMounted: true, mount: nodes.Mnt_id, isRejoining: now.Sub(w.readOnlySince) < w.timeout}
}

// isDueToOutage reports whether a failure says nothing about its file, and is worth another attempt.
func (w *waiter) isDueToOutage(err error, before mountState) bool {
	if err == nil {
		return false
	}
	after := w.look()
	if IsUnanswered(err) || !after.isMounted || after.mount != before.mount {
		return true
	}
	if after.hasQuorum && w.tree.provesLostQuorum(err) {
		return true
	}
	return errors.Is(err, unix.EACCES) && (before.isRejoining || after.isRejoining)
}

// IsUnanswered reports whether a change may or may not have been made: pmxcfs has exited, or lost its quorum, before it knew.
func IsUnanswered(err error) bool { return IsDisconnected(err) || errors.Is(err, unix.EINPROGRESS) }

// IsDisconnected reports whether err means that the daemon of a mount has exited.
func IsDisconnected(err error) bool {
	return errors.Is(err, unix.ENOTCONN) || errors.Is(err, unix.ECONNABORTED)
}
