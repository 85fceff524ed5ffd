package mount

import (
	"errors"
	"strings"
	"time"

	"etcpve/cfs/command"
	"etcpve/cfs/layout"
	"etcpve/cfs/mount/content"
	"etcpve/cfs/mount/local"
	"etcpve/cfs/tree"

	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"
)

// target resolves a name in a directory for a change of it. Virtual names of
// the root are nobody's to change.
func (m *Mount) target(dir uint64, name string) (at local.Place, path string, err error) {
	if dir >= virtualIDs || dir == fuse.FUSE_ROOT_ID && m.views.Has(name) {
		return at, "", errVirtual
	}
	parent, above, ok := m.dir(dir)
	if !ok {
		return at, "", tree.ErrNotExist
	}
	return local.Place{Parent: parent.Inode, Name: name}, layout.Join(above, name), nil
}

// Mkdir makes a directory; of two who try, one wins.
func (m *Mount) Mkdir(_ <-chan struct{}, in *fuse.MkdirIn, name string, out *fuse.EntryOut) fuse.Status {
	if m.isBell(&in.InHeader) {
		return m.enterRung(out)
	}
	at, path, err := m.target(in.NodeId, name)
	if err == nil {
		err = m.mayArrange(&in.InHeader)
	}
	if err != nil {
		return m.statusOf(err)
	}
	m.vacate(at)
	r, err := m.propose(m.command(&in.InHeader, command.Mkdir, path), originOwn)
	if err != nil {
		return m.statusOf(err)
	}
	return m.enterNew(r.Inode, out)
}

// Mknod makes an empty file; other kinds of node do not exist here.
func (m *Mount) Mknod(_ <-chan struct{}, in *fuse.MknodIn, name string, out *fuse.EntryOut) fuse.Status {
	if m.isBell(&in.InHeader) {
		return m.enterRung(out)
	}
	if in.Mode&unix.S_IFMT != unix.S_IFREG {
		return fuse.ENOSYS
	}
	at, path, err := m.target(in.NodeId, name)
	if err == nil {
		err = m.mayArrange(&in.InHeader)
	}
	if err != nil {
		return m.statusOf(err)
	}
	m.vacate(at)
	c := m.command(&in.InHeader, command.Write, path)
	c.Exclusive = true
	r, err := m.propose(c, originOwn)
	if err != nil {
		return m.statusOf(err)
	}
	return m.enterNew(r.Inode, out)
}

func (m *Mount) enterNew(inode uint64, out *fuse.EntryOut) fuse.Status {
	e, ok := m.cfg.Tree.Get(inode)
	if !ok { // gone again already
		return m.statusOf(tree.ErrNotExist)
	}
	m.enter(e, out)
	return fuse.OK
}

// Unlink removes a file.
func (m *Mount) Unlink(_ <-chan struct{}, in *fuse.InHeader, name string) fuse.Status {
	if m.isBell(in) {
		return fuse.OK
	}
	if in.NodeId >= virtualIDs {
		return m.statusOf(m.removeVirtual(in.NodeId, name))
	}
	at, path, err := m.target(in.NodeId, name)
	if err != nil {
		return m.statusOf(err)
	}
	if err := m.mayTake(in, at); err != nil {
		return m.statusOf(err)
	}
	if m.locals.Unlink(at) {
		return fuse.OK
	}
	if f, ok := m.claimed(at, in.Pid); ok {
		defer m.locals.Forget(f.ID, 1)
		m.locals.Remove(f)
		for _, h := range m.handles.of(f) {
			m.disclaim(h)
		}
		return fuse.OK
	}
	if err := m.mayArrange(in); err != nil {
		return m.statusOf(err)
	}
	file, existed := m.cfg.Tree.Child(at.Parent, at.Name)
	_, err = m.propose(m.command(in, command.Remove, path), originOwn)
	if err == nil && existed {
		m.removers.noteUnlink(path, file, in.Pid, m.cfg.Now())
	}
	return m.statusOf(err)
}

func (m *Mount) removeVirtual(dir uint64, name string) error {
	above, ok := m.names.Name(dir)
	if !ok {
		return tree.ErrNotExist
	}
	return m.views.Remove(layout.Join(above, name))
}

// Rmdir removes an empty directory.
func (m *Mount) Rmdir(_ <-chan struct{}, in *fuse.InHeader, name string) fuse.Status {
	if m.isBell(in) {
		return fuse.OK
	}
	at, path, err := m.target(in.NodeId, name)
	if err == nil {
		err = m.mayArrange(in)
	}
	if err != nil {
		return m.statusOf(err)
	}
	if e, ok := m.cfg.Tree.Child(at.Parent, name); ok {
		if temporaries, _ := m.locals.List(e.Inode); len(temporaries) > 0 {
			return m.statusOf(tree.ErrNotEmpty)
		}
		m.vacate(at, e.Inode)
		m.dropClaims(e.Inode)
	}
	_, err = m.propose(m.command(in, command.Rmdir, path), originOwn)
	return m.statusOf(err)
}

// Rename moves a file or an empty directory. A temporary that takes a real name
// is a save; a file that takes a temporary name departs.
func (m *Mount) Rename(_ <-chan struct{}, in *fuse.RenameIn, oldName, newName string) fuse.Status {
	if m.isBell(&in.InHeader) {
		return fuse.OK
	}
	if in.Flags&^unix.RENAME_NOREPLACE != 0 {
		return fuse.EINVAL
	}
	if in.NodeId >= virtualIDs && in.Newdir >= virtualIDs {
		return m.statusOf(m.renameVirtual(in, oldName, newName))
	}
	from, oldPath, err := m.target(in.NodeId, oldName)
	if err != nil {
		return m.statusOf(err)
	}
	to, newPath, err := m.target(in.Newdir, newName)
	if err != nil {
		return m.statusOf(err)
	}
	exclusive := in.Flags&unix.RENAME_NOREPLACE != 0
	return m.statusOf(m.rename(&in.InHeader, move{from, to, oldPath, newPath, exclusive}))
}

// move is a rename: what, where to, and whether that may exist.
type move struct {
	from, to         local.Place
	oldPath, newPath string
	exclusive        bool
}

func (m *Mount) rename(caller *fuse.InHeader, mv move) error {
	toTemporary := layout.IsTemporary(mv.to.Name)
	isJudged, err := m.mayMove(caller, mv)
	if err != nil {
		return err
	}
	if mv.exclusive && m.locals.Has(mv.to) {
		return tree.ErrExist
	}
	if f, ok := m.locals.Lookup(mv.from); ok {
		defer m.locals.Forget(f.ID, 1)
		if toTemporary {
			m.locals.Rename(mv.from, mv.to)
			return nil
		}
		err := m.install(caller, f, mv, isJudged)
		m.restore(mv.to, err)
		return err
	}
	if f, ok := m.claimed(mv.from, caller.Pid); ok { // as the program is still writing it
		defer m.locals.Forget(f.ID, 1)
		if err := m.saveClaimed(f, caller); err != nil {
			return err
		}
	}
	e, ok := m.cfg.Tree.Child(mv.from.Parent, mv.from.Name)
	switch {
	case !ok:
		return tree.ErrNotExist
	case !e.Dir && (toTemporary || m.isBackup(mv, caller.Pid)):
		return m.depart(caller, e, mv)
	}
	if e.Dir && !layout.IsBelowLocks(mv.oldPath) { // a lock stays, whatever is in it
		if err := m.clear(mv, e.Inode); err != nil {
			return err
		}
	} else if mv.exclusive {
		m.vacate(mv.to)
	}
	if err := m.moved(caller, mv); err != nil {
		m.restore(mv.to, err)
		return err
	}
	m.locals.Arrive(mv.to)
	return nil
}

// moved proposes the rename of what all nodes have, as it was when it was judged.
func (m *Mount) moved(caller *fuse.InHeader, mv move) error {
	for {
		c := m.command(caller, command.Rename, mv.oldPath)
		c.To, c.Exclusive = mv.newPath, mv.exclusive
		if e, ok := m.cfg.Tree.Child(mv.from.Parent, mv.from.Name); ok && !e.Dir {
			if err := m.mayBecome(e.Data, mv, caller.Uid); err != nil {
				return err
			}
			c.Expect = e.Version
			if mv.from.Parent == mv.to.Parent && strings.Contains(mv.to.Name, mv.from.Name) {
				m.aside.put(mv, e, m.powerOf(mv.oldPath), m.cfg.Now())
			}
		}
		if _, err := m.propose(c, originOwn); !errors.Is(err, tree.ErrConflict) {
			return err
		}
	}
}

// powerOf returns the power file of the guest whose configuration is at path.
func (m *Mount) powerOf(path string) tree.Entry {
	g, ok := layout.GuestOf(path)
	if !ok {
		return tree.Entry{}
	}
	e, _ := m.cfg.Tree.Lookup(layout.PowerPath(g.VMID))
	return e
}

// clear prepares the rename of a directory: neither it nor the one that it
// replaces may hold anything that only this node has.
func (m *Mount) clear(mv move, inode uint64) error {
	dirs := []uint64{inode}
	if old, ok := m.cfg.Tree.Child(mv.to.Parent, mv.to.Name); ok && old.Dir {
		dirs = append(dirs, old.Inode)
	}
	for _, d := range dirs {
		if temporaries, _ := m.locals.List(d); len(temporaries) > 0 {
			return tree.ErrNotEmpty
		}
	}
	m.vacate(mv.to, dirs...)
	m.dropClaims(dirs...)
	return nil
}

func (m *Mount) renameVirtual(in *fuse.RenameIn, oldName, newName string) error {
	fromDir, ok1 := m.names.Name(in.NodeId)
	toDir, ok2 := m.names.Name(in.Newdir)
	if !ok1 || !ok2 {
		return tree.ErrNotExist
	}
	return m.views.Rename(layout.Join(fromDir, oldName), layout.Join(toDir, newName))
}

// SetAttr changes size and times. Owner and mode follow from the path; setting
// them to what they are is no error.
func (m *Mount) SetAttr(_ <-chan struct{}, in *fuse.SetAttrIn, out *fuse.AttrOut) fuse.Status {
	if m.isBell(&in.InHeader) {
		return m.attributes(in.NodeId, out)
	}
	n, ok := m.resolve(in.NodeId)
	if !ok {
		return m.statusOf(tree.ErrNotExist)
	}
	if status := m.attributes(in.NodeId, out); status != fuse.OK {
		return status
	}
	if err := m.mayOwn(in, n); err != nil {
		return m.statusOf(err)
	}
	for _, set := range []func(*fuse.SetAttrIn, node) error{m.setSize, m.setTime} {
		if err := set(in, n); err != nil {
			return m.statusOf(err)
		}
	}
	if status := m.attributes(in.NodeId, out); status == fuse.OK {
		if h, ok := m.handleOf(in); ok {
			h.fillAttr(m, in.NodeId, out)
		}
	} // else: the change has removed it, as the release of a lock does
	return fuse.OK
}

func (m *Mount) handleOf(in *fuse.SetAttrIn) (*handle, bool) {
	fh, ok := in.GetFh()
	if !ok {
		return nil, false
	}
	return m.handles.get(fh)
}

func (m *Mount) setSize(in *fuse.SetAttrIn, n node) error {
	size, ok := in.GetSize()
	if !ok {
		return nil
	}
	if h, ok := m.handleOf(in); ok && !h.isTemporary() {
		return m.resizeHandle(h, size)
	}
	switch {
	case n.name != "":
		return m.resizeVirtual(n.name)
	case n.isMoved && in.Valid&fuse.FATTR_FH == 0:
		return errRenamed
	case n.local != nil:
		return m.locals.Edit(n.local, m.cfg.Now().Unix(), func(old []byte) ([]byte, error) { return content.Resize(old, size) })
	case n.entry.Dir:
		return tree.ErrIsDir
	}
	data, err := content.Resize(n.entry.Data, size)
	if err != nil {
		return err
	}
	path, ok := m.cfg.Tree.Path(n.entry.Inode)
	if !ok {
		return tree.ErrNotExist
	}
	isJudged, err := m.mayOpen(&in.InHeader, n.entry, unix.O_WRONLY)
	if err != nil {
		return err
	}
	if err := m.judge().Save(path, data, in.InHeader.Uid); err != nil {
		return err
	}
	c := m.command(&in.InHeader, command.Write, path)
	c.Data = data
	_, err = m.submit(c, originCollected, isJudged, false)
	return err
}

func (m *Mount) resizeHandle(h *handle, size uint64) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	m.adopt(h)
	if h.name != "" {
		return m.resizeVirtual(h.name)
	}
	data, err := content.Resize(h.data, size)
	if err != nil {
		h.failed = err
		return err
	}
	h.data, h.shared, h.added = data, false, nil
	h.lines.Stop()
	h.saved = max(h.saved, truncated)
	return nil
}

func (m *Mount) resizeVirtual(name string) error {
	if !m.views.Takes(name) {
		return errReadOnly
	}
	return nil
}

func (m *Mount) setTime(in *fuse.SetAttrIn, n node) error {
	mtime, ok := in.GetMTime()
	if !ok {
		return nil
	}
	if in.Valid&fuse.FATTR_MTIME_NOW != 0 {
		mtime = m.cfg.Now()
	}
	switch {
	case n.name != "":
		return errVirtual
	case n.local != nil:
		m.locals.SetTime(n.local, mtime.Unix())
		return nil
	}
	path, ok := m.cfg.Tree.Path(n.entry.Inode)
	switch {
	case !ok:
		return nil
	case path == "":
		return tree.ErrAccess
	}
	if _, err := m.mayOpen(&in.InHeader, n.entry, unix.O_WRONLY); err != nil {
		return err
	}
	if !n.entry.Dir || !layout.IsLock(path) {
		err := m.touch(&in.InHeader, path, mtime)
		if e, ok := m.cfg.Tree.Get(n.entry.Inode); ok && err == nil && in.Valid&fuse.FATTR_MTIME_NOW == 0 {
			m.daters.add(e, in.Pid)
		}
		return err
	}
	if mtime.Unix() == 0 {
		return m.unlock(&in.InHeader, path)
	}
	return m.renewLock(in, n.entry, path, mtime)
}

// renewLock renews a lock. An access time of 1 to 119 seconds after 1970 asks for a lease of that length.
// Such a renewal is bound to the lock's version: if it were delayed, it must not shorten a later one.
func (m *Mount) renewLock(in *fuse.SetAttrIn, lock tree.Entry, path string, mtime time.Time) error {
	c := m.command(&in.InHeader, command.Touch, path)
	c.Time = mtime.Unix()
	if m.cfg.IsFounder && lock.Writer == 0 {
		// The node that has created the cluster writes as 0 until pmxcfs restarts, so this lock is its own.
		c.Writer = 0
	}
	atime, _ := in.GetATime()
	if lease := atime.Unix(); lease > 0 && lease < int64(layout.LockLifetime/time.Second) && lease != c.Time {
		c.Data, c.Expect = []byte{byte(lease)}, lock.Version
	}
	_, err := m.propose(c, originOwn)
	return err
}

func (m *Mount) touch(caller *fuse.InHeader, path string, mtime time.Time) error {
	c := m.command(caller, command.Touch, path)
	c.Time = mtime.Unix()
	_, err := m.propose(c, originOwn)
	return err
}

// unlock asks for the release of a lock; it is granted when nobody has renewed
// the lock for its lifetime.
func (m *Mount) unlock(caller *fuse.InHeader, path string) error {
	version, expired := m.cfg.Locks.Expired(path)
	if !expired {
		return tree.ErrAccess
	}
	c := m.command(caller, command.Unlock, path)
	c.Expect = version
	_, err := m.propose(c, originRemote) // the kernel does not know that a directory went
	return err
}
