package node

import (
	"os"
	"path/filepath"
	"syscall"
	"time"

	"etcpve/agents/ha"
	"etcpve/agents/ha/fence"
	"etcpve/cfs/layout"
	"etcpve/cfs/layout/pvefs"
)

// lockMargin is how long before its end a lock is no longer taken for one's own:
// the clocks that decide about its end are those of other nodes.
const lockMargin = 20 * time.Second

// locks are the cluster's HA locks as one manager sees them: directories, which
// belong to whoever made them. Its methods are called by one goroutine.
type locks struct {
	dir  string
	life time.Duration
	held map[string]hold

	// ledger has the holds of the manager's own lock, for the next process after a crash.
	ledger fence.Ledger
	own    string
}

// hold is a lock of one's own.
type hold struct {
	inode uint64
	asked time.Time // when its last renewal was asked for
}

func newLocks(root pvefs.Tree, c clock) *locks {
	return &locks{dir: root.Path(layout.LockDir), life: c.of(layout.LockLifetime - lockMargin), held: map[string]hold{}}
}

// resume takes over the hold that an earlier process of this node had of the manager's own lock,
// and records that lock's holds from now on. The hold is trusted no longer than that process would have.
func (l *locks) resume(name string, ledger fence.Ledger) {
	l.own, l.ledger = name, ledger
	if asked, inode, found := ledger.Recall(name); found {
		l.held[name] = hold{inode, asked}
	}
}

func (l *locks) remember(name string, h hold) {
	l.held[name] = h
	if name == l.own {
		_ = l.ledger.Note(name, h.asked, h.inode) // without it, the next process cannot renew the lock and the node is reset
	}
}

// Try takes or renews a lock.
func (l *locks) Try(name string, lease ha.Lease) ha.Grip {
	path := filepath.Join(l.dir, name)
	now := time.Now()
	if h, mine := l.mine(name); mine {
		if err := renewLock(path, lease); err != nil {
			return ha.Refused
		}
		l.remember(name, hold{h.inode, now})
		return ha.Renewed
	}
	if !makeLock(path) {
		return ha.Refused
	}
	inode, ok := inodeOf(path)
	if !ok {
		return ha.Refused
	}
	l.remember(name, hold{inode, now})
	if lease.IsShort() {
		_ = renewLock(path, lease) // if that fails, it has the default
	}
	return ha.Taken
}

// Release gives back a lock of one's own.
func (l *locks) Release(name string) bool {
	_, mine := l.mine(name)
	delete(l.held, name)
	if name == l.own && l.ledger.Forget(name) != nil {
		return false
	}
	return mine && os.Remove(filepath.Join(l.dir, name)) == nil
}

// mine reports whether a lock is still the one that was taken here.
func (l *locks) mine(name string) (hold, bool) {
	h, known := l.held[name]
	if !known {
		return h, false
	}
	inode, found := inodeOf(filepath.Join(l.dir, name))
	if !found { // pmxcfs may be restarting, and then the lock is still there afterwards
		return h, false
	}
	if inode != h.inode || time.Since(h.asked) >= l.life {
		delete(l.held, name)
		return h, false
	}
	return h, true
}

// renewLock renews a lock. pmxcfs takes the lease from the access time.
// It refuses a modification time that goes back, as the time of day may.
func renewLock(path string, lease ha.Lease) error {
	mtime := time.Now()
	if info, err := os.Lstat(path); err == nil && info.ModTime().After(mtime) {
		mtime = info.ModTime()
	}
	return os.Chtimes(path, time.Unix(int64(lease.OrDefault()), 0), mtime)
}

// makeLock makes the directory of a lock, if need be after the file system has
// removed one that nobody renewed for its lifetime: the time 0 asks for that.
func makeLock(path string) bool {
	err := os.Mkdir(path, 0o700)
	if os.IsExist(err) && os.Chtimes(path, time.Unix(0, 0), time.Unix(0, 0)) == nil {
		err = os.Mkdir(path, 0o700)
	}
	return err == nil
}

func inodeOf(path string) (uint64, bool) {
	info, err := os.Lstat(path)
	if err != nil {
		return 0, false
	}
	stat, ok := info.Sys().(*syscall.Stat_t)
	return stat.Ino, ok
}
