package mount

import (
	"sync"

	"etcpve/cfs/format/clusterlog"
	"etcpve/cfs/format/rights"
	"etcpve/cfs/layout"
	"etcpve/cfs/layout/treecache"
	"etcpve/cfs/mount/local"
	"etcpve/cfs/mount/openers"
	"etcpve/cfs/mount/review"
	"etcpve/cfs/mount/virtual"
	"etcpve/cfs/tree"

	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"
)

// A handle is an open file. What is read from it is the content at the time of
// opening; what is written to it collects until the file is closed.
type handle struct {
	uid      uint32
	isJudged bool   // may read and write as a user only
	opener   uint32 // thread that opened it
	login    string // of the last process that closed it without saving; the kernel releases a file in nobody's name
	node     uint64 // the number by which the kernel knows what was opened
	writable bool
	appends  bool
	name     string             // a virtual file
	stream   flow               // a virtual file that never ends
	answers  *treecache.Answers // the file on which a client fills its cache
	file     *local.File        // what it was opened as, if only this node had it
	replaces *tree.Entry        // the file that its process has removed to create this one

	mu      sync.Mutex // guards what follows
	inode   uint64     // the entry of the tree, if it is or has become one
	claim   uint64     // what it has of the tree until then, if it must not exist yet
	data    []byte
	shared  bool   // others hold data too: copy before writing
	version uint64 // of the entry whose content data began with
	added   []byte // appended since then
	saved   saved
	failed  error         // a refused write: nothing of this handle may be saved
	lines   review.Lines  // that were written so far
	saving  chan struct{} // closed when the save in progress has ended
	closed  bool          // by the process that opened it; a child may still have it open
}

// A flow is read by somebody who waits for more.
type flow interface {
	// Read waits for the first byte until cancel is closed; then it returns ok = false.
	Read(cancel <-chan struct{}, b []byte) (n int, ok bool)
}

// saved says what a handle holds that is not committed.
type saved uint8

const (
	clean     saved = iota
	truncated       // emptied or cut, but nothing written yet
	written
)

// handles are the open files.
type handles struct {
	mu      sync.Mutex // guards what follows
	next    uint64
	open    map[uint64]*handle
	writers map[uint64]int // open writable handles by inode
}

func (t *handles) init() {
	t.open, t.writers = map[uint64]*handle{}, map[uint64]int{}
}

func (t *handles) add(h *handle) uint64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.next++
	t.open[t.next] = h
	if h.writable && h.isTree() {
		t.writers[h.inode]++
	}
	return t.next
}

func (t *handles) get(fh uint64) (*handle, bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	h, ok := t.open[fh]
	return h, ok
}

func (t *handles) remove(fh uint64) (*handle, bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	h, ok := t.open[fh]
	delete(t.open, fh)
	return h, ok
}

// became notes that h, open for writing, now is the entry inode.
func (t *handles) became(inode uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.writers[inode]++
}

func (t *handles) done(inode uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.writers[inode]--; t.writers[inode] <= 0 {
		delete(t.writers, inode)
	}
}

// isWritten reports whether somebody has the entry open for writing: the kernel
// then believes sizes of its own and must ask each time.
func (t *handles) isWritten(inode uint64) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.writers[inode] > 0
}

// others returns the threads that have opened the entry for writing besides h, and not closed it.
func (t *handles) others(inode uint64, h *handle) (openers []uint32) {
	var open []*handle
	t.mu.Lock()
	if t.writers[inode] > 1 {
		for _, o := range t.open {
			if o != h && o.writable && o.node == h.node {
				open = append(open, o)
			}
		}
	}
	t.mu.Unlock()
	for _, o := range open {
		o.mu.Lock()
		if o.inode == inode && !o.closed {
			openers = append(openers, o.opener)
		}
		o.mu.Unlock()
	}
	return openers
}

// of returns the handles of a file of this node.
func (t *handles) of(f *local.File) (list []*handle) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, h := range t.open {
		if h.file == f {
			list = append(list, h)
		}
	}
	return list
}

// isTree reports whether the handle is of an entry of the tree. It is for
// callers that hold the lock, or that know the handle alone.
func (h *handle) isTree() bool { return h.name == "" && (h.file == nil || h.inode != 0) }

// isTemporary reports whether the handle is of a temporary, which all its
// handles share.
func (h *handle) isTemporary() bool {
	return h.file != nil && h.file.Kind == local.Temporary && h.inode == 0
}

// fillAttr answers stat on a handle with what its writer has written so far.
func (h *handle) fillAttr(m *Mount, id uint64, out *fuse.AttrOut) bool {
	h.mu.Lock()
	size, own := len(h.data), h.writable && !h.isTemporary() && h.saved != clean
	h.mu.Unlock()
	if !own || m.attributes(id, out) != fuse.OK {
		return false
	}
	out.Size = uint64(size)
	out.SetTimeout(0)
	return true
}

// Open opens a file that exists.
func (m *Mount) Open(_ <-chan struct{}, in *fuse.OpenIn, out *fuse.OpenOut) fuse.Status {
	n, ok := m.resolve(in.NodeId)
	if !ok {
		return m.statusOf(tree.ErrNotExist)
	}
	h := &handle{uid: in.Uid, opener: in.Pid, node: in.NodeId, writable: in.Flags&unix.O_ACCMODE != unix.O_RDONLY, appends: in.Flags&unix.O_APPEND != 0}
	var err error
	switch {
	case n.name != "":
		if err = m.openVirtual(h, n.name, in.Flags); err == nil && !h.writable {
			h.data, err = m.asSeenBy(&in.InHeader, n.name, h.data)
		}
	case h.writable && !m.cfg.Proposer.Quorate():
		err = errNoQuorum
	case h.writable && n.isMoved:
		err = errRenamed
	case n.local != nil:
		err = m.openLocal(h, n.local, in.Flags)
	case n.entry.Dir:
		err = tree.ErrIsDir
	default:
		if h.isJudged, err = m.mayOpen(&in.InHeader, n.entry, in.Flags); err == nil {
			m.openEntry(h, n.entry, in.Flags)
		}
	}
	if err != nil {
		return m.statusOf(err)
	}
	out.Fh = m.handles.add(h)
	out.OpenFlags = h.openFlags()
	m.keepSize(out.Fh, h)
	return fuse.OK
}

func (h *handle) openFlags() uint32 {
	flags := uint32(fuse.FOPEN_DIRECT_IO)
	if !h.writable {
		flags |= fuse.FOPEN_NOFLUSH // there will be nothing to save
	}
	if h.stream != nil {
		flags |= fuse.FOPEN_STREAM | fuse.FOPEN_NONSEEKABLE
	}
	return flags
}

func (m *Mount) openEntry(h *handle, e tree.Entry, flags uint32) {
	h.inode, h.version = e.Inode, e.Version
	h.data, h.shared = m.seen(h.isJudged, e), true
	if flags&unix.O_TRUNC != 0 {
		h.data, h.saved = nil, truncated
	}
}

func (m *Mount) openLocal(h *handle, f *local.File, flags uint32) error {
	writer := uint32(0)
	if h.writable {
		writer = h.opener
	}
	m.locals.Open(f, writer)
	h.file, h.isJudged = f, h.uid != 0
	if flags&unix.O_TRUNC != 0 {
		return m.locals.Edit(f, m.cfg.Now().Unix(), func([]byte) ([]byte, error) { return nil, nil })
	}
	return nil
}

func (m *Mount) openVirtual(h *handle, name string, flags uint32) error {
	view, path, ok := m.views.Find(name)
	if !ok {
		return tree.ErrNotExist
	}
	h.name = name
	if name == rights.File && h.writable {
		h.stream = m.users.NewAuthorizer()
		return nil
	}
	if name == treecache.File && h.uid == 0 {
		h.answers = &treecache.Answers{}
	}
	if name == clusterlog.File && h.writable { // only what is written is added
		return nil
	}
	if index, ok := virtual.EventsAfter(name); ok {
		h.stream = m.events.After(index, h.uid)
		return nil
	}
	if name == virtual.EventsName {
		h.stream = m.events.Now(h.uid)
		return nil
	}
	if h.writable && !m.views.Takes(name) && flags&unix.O_TRUNC != 0 {
		return errReadOnly
	}
	if flags&unix.O_TRUNC != 0 {
		h.saved = truncated
		return nil
	}
	content, err := view.Read(path, h.uid)
	if name == virtual.RejectedName && h.uid != 0 && !openers.PowerOf(h.opener).IsIn(m.cfg.GID) {
		content = m.rejected.Own(h.uid)
	}
	h.data, h.shared = content, true
	return err
}

// Create opens a file that the kernel believes not to exist.
func (m *Mount) Create(_ <-chan struct{}, in *fuse.CreateIn, name string, out *fuse.CreateOut) fuse.Status {
	if in.NodeId >= virtualIDs {
		return m.createVirtual(in, name, out)
	}
	dir, path, ok := m.dir(in.NodeId)
	if !ok {
		return m.statusOf(tree.ErrNotExist)
	}
	if !m.cfg.Proposer.Quorate() {
		return m.statusOf(errNoQuorum)
	}
	h := &handle{uid: in.Uid, opener: in.Pid, writable: in.Flags&unix.O_ACCMODE != unix.O_RDONLY, appends: in.Flags&unix.O_APPEND != 0}
	at := local.Place{Parent: dir.Inode, Name: name}
	if err := m.create(h, at, layout.Join(path, name), in); err != nil {
		return m.statusOf(err)
	}
	out.OpenFlags = h.openFlags()
	if !h.writable {
		out.OpenFlags &^= fuse.FOPEN_NOFLUSH // its creation is still to be saved
	}
	if h.file != nil {
		m.enterLocal(h.file, &out.EntryOut)
		if in.Uid == 0 { // else it changes its owner with its name
			out.SetAttrTimeout(validity) // what its writers do to it goes through the kernel
		}
	} else {
		e, ok := m.cfg.Tree.Get(h.inode)
		if !ok {
			return m.statusOf(tree.ErrNotExist)
		}
		m.enter(e, &out.EntryOut)
		out.SetEntryTimeout(0)
		out.SetAttrTimeout(0) // it is about to be written
	}
	h.node = out.NodeId
	out.Fh = m.handles.add(h)
	return fuse.OK
}

// create makes h the handle of a new file: of this node only if its name is a
// temporary one, and otherwise pending until its first content is saved. If it must
// not exist yet, its name is claimed in the whole cluster before.
func (m *Mount) create(h *handle, at local.Place, path string, in *fuse.CreateIn) error {
	var err error
	if h.isJudged, err = m.mayCreate(&in.InHeader, path); err != nil {
		return err
	}
	h.replaces = m.removers.noteCreate(path, in.Pid)
	exclusive := in.Flags&unix.O_EXCL != 0
	kind := local.Pending
	if layout.IsTemporary(at.Name) {
		kind = local.Temporary
		if exclusive && m.locals.Has(at) {
			return tree.ErrExist
		}
	} else if e, ok := m.cfg.Tree.Child(at.Parent, at.Name); ok && !m.isAway(at, in.Pid) {
		switch { // somebody was faster
		case exclusive:
			return tree.ErrExist
		case e.Dir:
			return tree.ErrIsDir
		}
		m.openEntry(h, e, in.Flags)
		return nil
	} else if !ok && exclusive {
		if h.claim, err = m.claim(path, &in.InHeader); err != nil {
			return err
		}
	}
	if h.claim == 0 && m.isTaken(path, layout.Guest{}) {
		return tree.ErrExist
	}
	if vmid, ok := layout.PowerOf(path); ok && h.claim == 0 { // said now, as a shell does not look at what close(2) returns
		if _, ok := m.cfg.Tree.Guest(vmid); !ok {
			return tree.ErrNoGuest
		}
	}
	f, err := m.locals.Create(at, kind, in.Uid, in.Pid, m.cfg.Now().Unix())
	if err != nil {
		return err // a claim is forgotten
	}
	h.file = f
	if h.claim != 0 {
		m.locals.Claim(f)
	}
	if kind == local.Pending {
		h.saved = truncated // its existence is to be saved even if nothing is written
	}
	return nil
}
