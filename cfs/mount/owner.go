package mount

import (
	"slices"
	"sync"

	"etcpve/cfs/layout"
	"etcpve/cfs/mount/openers"
	"etcpve/cfs/tree"

	"github.com/hanwen/go-fuse/v2/fuse"
)

// keptMakers is of how many new files it is known who has made them.
const keptMakers = 256

// makers knows the programs that have made the newest files. Many set owner and mode as
// a part of that, and do not go on when it fails.
type makers struct {
	mu   sync.Mutex // guards list
	list []maker
}

type maker struct {
	inode, version uint64
	thread         uint32
}

// add notes that a thread has made an entry.
func (k *makers) add(e tree.Entry, thread uint32) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.list = append(k.list, maker{e.Inode, e.Version, thread}); len(k.list) > keptMakers {
		k.list = slices.Delete(k.list, 0, keptMakers/2)
	}
}

// has reports whether a thread's process has made an entry, which nobody has changed since.
func (k *makers) has(e tree.Entry, thread uint32) bool {
	k.mu.Lock()
	list := slices.Clone(k.list)
	k.mu.Unlock()
	return slices.ContainsFunc(list, func(one maker) bool {
		return one.inode == e.Inode && one.version == e.Version && openers.IsOf(thread, one.thread)
	})
}

// mayOwn checks a change of owner and mode, which follow from the path. A file that only
// this node has takes any, without effect. One that the caller has just made takes what
// nobody could rely on: root's group, and a mode that permits more. One that it has just given a date
// takes any mode: cp -a sets the date, then a strict mode, the owner, and the mode of the original.
func (m *Mount) mayOwn(in *fuse.SetAttrIn, n node) error {
	mode, setsMode := in.GetMode()
	uid, setsUser := in.GetUID()
	gid, setsGroup := in.GetGID()
	if n.local != nil || !setsMode && !setsUser && !setsGroup {
		return nil
	}
	path := n.name
	if n.isTree() {
		path, _ = m.cfg.Tree.Path(n.entry.Inode)
	}
	mode &= 0o7777
	want := layout.Chmod(path)
	switch {
	case setsUser && uid != 0:
		return errOwner
	case (!setsMode || mode == want) && (!setsGroup || gid == m.cfg.GID):
		return nil
	case setsGroup && gid != m.cfg.GID && gid != 0:
		return errOwner
	case n.isTree() && m.daters.has(n.entry, in.Pid):
		return nil
	case setsMode && mode&want != want:
		return errOwner
	case n.isTree() && m.makers.has(n.entry, in.Pid):
		return nil
	}
	return errOwner
}
