package treefile

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"
)

const (
	// restartTimeout is how long pmxcfs may take to come back, and then again to have quorum. In a cluster
	// of two, a restart on the other node costs the quorum too.
	restartTimeout = time.Minute
	pollInterval   = 100 * time.Millisecond
)

// An awaitedTree is the cluster file system that this process waits for, until ctx ends.
type awaitedTree struct {
	ctx  context.Context
	path string

	mu            sync.Mutex // guards what follows
	awaySince     time.Time  // zero while it is mounted
	readOnlySince time.Time  // zero while it has quorum, or is away
}

var awaited atomic.Pointer[awaitedTree]

// OutlastRestarts makes this package wait for a tree until ctx ends. The process must do one long task and nothing else.
func OutlastRestarts(ctx context.Context, tree string) {
	awaited.Store(&awaitedTree{ctx: ctx, path: filepath.Clean(tree)})
}

// Do calls access, which uses the file at path and must be safe to repeat. It repeats a call that has met a
// restart of pmxcfs. Once that has been away for a minute, calls fail at once until it is back.
func Do(path string, access func() error) error {
	t := awaited.Load()
	if t == nil || !strings.HasPrefix(filepath.Clean(path)+"/", t.path+"/") {
		return access()
	}
	for deadline := time.Now().Add(2 * restartTimeout); t.ctx.Err() == nil && time.Now().Before(deadline); {
		before := t.look()
		if before.isOverdue {
			break
		}
		if before.isMounted {
			if err := access(); !t.isDueToRestart(err, before) {
				return err
			}
		}
		select {
		case <-t.ctx.Done():
		case <-time.After(pollInterval):
		}
	}
	return access()
}

// A treeState is what one look at the tree has shown.
type treeState struct {
	isMounted   bool
	hasQuorum   bool
	mount       uint64 // the ID of the mount
	isRejoining bool   // it has had no quorum for less than restartTimeout
	isOverdue   bool   // it has been away for restartTimeout
}

func (t *awaitedTree) look() treeState {
	nodes, err := statNodes(t.path)
	t.mu.Lock()
	defer t.mu.Unlock()
	if err != nil {
		t.awaySince, t.readOnlySince = cmp.Or(t.awaySince, time.Now()), time.Time{}
		return treeState{isOverdue: time.Since(t.awaySince) > restartTimeout}
	}
	t.awaySince = time.Time{}
	if hasWriteBits(nodes) {
		t.readOnlySince = time.Time{}
		return treeState{isMounted: true, hasQuorum: true, mount: nodes.Mnt_id}
	}
	t.readOnlySince = cmp.Or(t.readOnlySince, time.Now())
	return treeState{isMounted: true, mount: nodes.Mnt_id, isRejoining: time.Since(t.readOnlySince) < restartTimeout}
}

// isDueToRestart reports whether a failure says nothing about its file.
func (t *awaitedTree) isDueToRestart(err error, before treeState) bool {
	if err == nil {
		return false
	}
	after := t.look()
	if IsUnanswered(err) || !after.isMounted || after.mount != before.mount {
		return true
	}
	if after.hasQuorum && provesLostQuorum(t.path, err) {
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

// StatNow is os.Stat, for callers that ask whether the tree is there. It never waits.
func StatNow(path string) (fs.FileInfo, error) { return os.Stat(path) }
