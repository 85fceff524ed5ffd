package treefile

import (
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
	restartTimeout = time.Minute // for pmxcfs to come back, and then again for its quorum
	pollInterval   = 100 * time.Millisecond
)

// An awaitedTree is the cluster file system that this process waits for, until ctx ends.
type awaitedTree struct {
	ctx  context.Context
	path string

	mu        sync.Mutex // guards what follows
	mount     uint64     // the ID of the mount that was seen last
	awaySince time.Time  // zero while it is mounted
	backSince time.Time  // zero until pmxcfs has restarted
}

var awaited atomic.Pointer[awaitedTree]

// OutlastRestarts makes this package wait for a tree until ctx ends. The process must do one long task and nothing else.
func OutlastRestarts(ctx context.Context, tree string) {
	t := &awaitedTree{ctx: ctx, path: filepath.Clean(tree)}
	t.look()
	t.backSince = time.Time{} // the first sight of the mount is no restart
	awaited.Store(t)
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
	mount       uint64
	isRejoining bool // pmxcfs has just restarted, and has no quorum yet
	isOverdue   bool // it has been away for restartTimeout
}

func (t *awaitedTree) look() treeState {
	var nodes unix.Statx_t
	var err error = unix.EINTR
	for errors.Is(err, unix.EINTR) { // forced, because the kernel remembers the attributes of a daemon that has died
		err = unix.Statx(unix.AT_FDCWD, filepath.Join(t.path, "nodes"), unix.AT_STATX_FORCE_SYNC, unix.STATX_MODE|unix.STATX_MNT_ID_UNIQUE, &nodes)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if err != nil {
		if t.awaySince.IsZero() {
			t.awaySince = time.Now()
		}
		return treeState{isOverdue: time.Since(t.awaySince) > restartTimeout}
	}
	if nodes.Mnt_id != t.mount || !t.awaySince.IsZero() {
		t.mount, t.awaySince, t.backSince = nodes.Mnt_id, time.Time{}, time.Now()
	}
	isReadOnly := nodes.Mode&0o222 == 0
	return treeState{isMounted: true, mount: t.mount, isRejoining: isReadOnly && time.Since(t.backSince) < restartTimeout}
}

// isDueToRestart reports whether a failure says nothing about its file.
func (t *awaitedTree) isDueToRestart(err error, before treeState) bool {
	if err == nil {
		return false
	}
	after := t.look()
	if IsDisconnected(err) || !after.isMounted || after.mount != before.mount {
		return true
	}
	return errors.Is(err, unix.EACCES) && (before.isRejoining || after.isRejoining)
}

// IsDisconnected reports whether err means that the daemon of a mount has exited.
func IsDisconnected(err error) bool {
	return errors.Is(err, unix.ENOTCONN) || errors.Is(err, unix.ECONNABORTED)
}

// StatNow is os.Stat, for callers that ask whether the tree is there. It never waits.
func StatNow(path string) (fs.FileInfo, error) { return os.Stat(path) }
