package mount

import (
	"bytes"
	"errors"

	"etcpve/cfs/format"
	"etcpve/cfs/format/clusterlog"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout"
	"etcpve/cfs/layout/login"
	"etcpve/cfs/mount/content"
	"etcpve/cfs/mount/local"
	"etcpve/cfs/mount/openers"
	"etcpve/cfs/mount/review"
	"etcpve/cfs/mount/users"
	"etcpve/cfs/mount/virtual"
	"etcpve/cfs/tree"

	"github.com/hanwen/go-fuse/v2/fuse"
)

func (m *Mount) createVirtual(in *fuse.CreateIn, name string, out *fuse.CreateOut) fuse.Status {
	above, ok := m.names.Name(in.NodeId)
	if !ok {
		return m.statusOf(tree.ErrNotExist)
	}
	full := layout.Join(above, name)
	if err := m.views.Create(full); err != nil {
		return m.statusOf(err)
	}
	h := &handle{uid: in.Uid, writable: true, name: full}
	out.Fh, out.OpenFlags = m.handles.add(h), h.openFlags()
	return m.enterVirtual(full, &out.EntryOut)
}

// Read returns part of what the file held when it was opened.
func (m *Mount) Read(cancel <-chan struct{}, in *fuse.ReadIn, buf []byte) (fuse.ReadResult, fuse.Status) {
	m.unread.Remove(in.Fh)
	h, ok := m.handles.get(in.Fh)
	if !ok {
		return nil, fuse.EBADF
	}
	if h.answers != nil {
		return fuse.ReadResultData(h.answers.Read(in.Offset, int(in.Size))), fuse.OK
	}
	if h.stream != nil {
		// Waiting is right even with O_NONBLOCK: the kernel cannot be told when
		// there is something to read, and many runtimes set the flag by themselves.
		n, ok := h.stream.Read(cancel, buf[:min(len(buf), int(in.Size))])
		if !ok {
			return nil, fuse.EINTR
		}
		return fuse.ReadResultData(buf[:n]), fuse.OK
	}
	h.mu.Lock()
	m.adopt(h)
	data := h.data
	if h.isTemporary() {
		data, _ = m.locals.Snapshot(h.file)
	} else if h.writable {
		h.shared = true // the answer is sent after the lock is gone
	}
	h.mu.Unlock()
	if in.Offset >= uint64(len(data)) {
		return fuse.ReadResultData(nil), fuse.OK
	}
	end := min(uint64(len(data)), in.Offset+uint64(in.Size))
	return fuse.ReadResultData(data[in.Offset:end]), fuse.OK
}

// adopt makes the handle one of the tree if its local file has become an entry.
// The caller holds the handle's lock.
func (m *Mount) adopt(h *handle) {
	if h.file == nil || h.inode != 0 {
		return
	}
	_, inode, ok := m.locals.Get(h.file.ID)
	if !ok || inode == 0 {
		return
	}
	h.inode = inode
	if h.writable {
		m.handles.became(inode)
	}
	if e, ok := m.cfg.Tree.Get(inode); ok && h.saved == clean {
		h.data, h.shared, h.version = m.seen(h.isJudged, e), true, e.Version
	}
}

// Write collects what is written.
func (m *Mount) Write(_ <-chan struct{}, in *fuse.WriteIn, data []byte) (uint32, fuse.Status) {
	h, ok := m.handles.get(in.Fh)
	if !ok {
		return 0, fuse.EBADF
	}
	if h.isJudged {
		if err := m.mayGoOn(h, in.Offset, data); err != nil {
			return 0, m.statusOf(err)
		}
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	m.adopt(h)
	if err := m.write(h, in.Offset, data); err != nil {
		if h.isTree() || h.file != nil && !h.isTemporary() {
			h.failed = err
		}
		return 0, m.statusOf(err)
	}
	return uint32(len(data)), fuse.OK
}

func (m *Mount) write(h *handle, off uint64, data []byte) error {
	if h.name != "" {
		return m.writeVirtual(h, off, data)
	}
	if h.isTemporary() {
		err := m.locals.Edit(h.file, m.cfg.Now().Unix(), func(old []byte) ([]byte, error) {
			if h.appends {
				off = uint64(len(old))
			}
			return content.Splice(old, off, data)
		})
		if !errors.Is(err, local.ErrBecame) {
			return err
		}
		m.adopt(h)
	}
	// A save that was refused at one line stays refused as a whole.
	if h.failed != nil {
		return h.failed
	}
	if h.appends { // the kernel's offset is from before other writers
		off = uint64(len(h.data))
	}
	if h.shared {
		h.data, h.shared = bytes.Clone(h.data), false
	}
	whole, err := content.Splice(h.data, off, data)
	if err != nil {
		return err
	}
	if err := m.hasRoom(h, len(whole)); err != nil {
		return err
	}
	h.data, h.saved = whole, written
	if h.appends {
		h.added = append(h.added, data...)
	}
	return m.checkLines(h, off, data)
}

func (m *Mount) writeVirtual(h *handle, off uint64, data []byte) error {
	if judge, ok := h.stream.(*users.Authorizer); ok {
		return judge.Write(data)
	}
	if h.name == virtual.AuthorName {
		m.authors.set(h.opener, string(data))
		return nil
	}
	if h.name == clusterlog.File {
		return m.views.Write(h.name, data)
	}
	if !m.views.Takes(h.name) {
		return errReadOnly
	}
	if h.appends {
		off = uint64(len(h.data))
	}
	whole, err := content.Splice(bytes.Clone(h.data), off, data)
	if err != nil {
		return err
	}
	h.data, h.saved = whole, written
	return nil
}

// hasRoom refuses early what would be refused at the save: many programs, shells among
// them, look at what write returns and not at what close does.
func (m *Mount) hasRoom(h *handle, size int) error {
	if !m.cfg.Proposer.Quorate() {
		return errNoQuorum
	}
	if m.cfg.Room != nil {
		if err := m.cfg.Room(); err != nil {
			return err
		}
	}
	used, _ := m.cfg.Tree.Usage()
	had := 0
	if e, ok := m.cfg.Tree.Get(h.inode); ok && h.isTree() {
		had = len(e.Data)
	}
	if more := size - had; more > 0 && used+more > layout.MaxTotal {
		return tree.ErrNoSpace
	}
	return nil
}

// checkLines judges the lines that a write completes.
func (m *Mount) checkLines(h *handle, off uint64, part []byte) error {
	path, ok := m.pathOf(h)
	if m.cfg.Check == nil || !ok {
		return nil
	}
	refused := h.lines.Write(m.judge(), path, h.data[:off], off, part)
	if len(refused) == 0 {
		refused = m.slipsOfAppend(h, path)
	}
	return m.judge().Refuse(path, h.uid, refused)
}

// judge is who decides on saves.
func (m *rules) judge() review.Reviewer {
	return review.Reviewer{Check: m.cfg.Check, Stock: m.stockOf, Vouched: &m.vouched, Rejected: m.rejected, Log: m.cfg.Log, Now: m.cfg.Now, Busy: m.cfg.Busy}
}

// stockOf counts the unknown parts and values that a save may keep. A file that was removed or emptied
// may get back those of its last content: tar, install and some editors save like that.
func (m *rules) stockOf(path string) schema.Stock {
	stock := format.StockIn(view.New(m.cfg.Tree.FS()), path)
	if e, _ := m.cfg.Tree.Lookup(path); len(e.Data) == 0 && m.cfg.History != nil {
		stock.Merge(format.StockOf(path, virtual.LastContent(m.cfg.History, path)))
	}
	return stock
}

// mayBecome judges the content of a file that takes another name.
func (m *Mount) mayBecome(content []byte, mv move, uid uint32) error {
	refused := m.judge().Rename(mv.oldPath, mv.newPath, content)
	if moving, _ := layout.GuestOf(mv.oldPath); len(refused) > 0 && m.isTaken(mv.newPath, moving) {
		return tree.ErrExist // as the tree will say
	}
	return m.judge().Refuse(mv.newPath, uid, refused)
}

// isTaken reports whether path is a guest's whose VMID another guest has, but the one
// that moves.
func (m *rules) isTaken(path string, moving layout.Guest) bool {
	g, ok := layout.GuestOf(path)
	if !ok {
		return false
	}
	other, taken := m.cfg.Tree.Guest(g.VMID)
	return taken && other.Guest != g && other.Guest != moving
}

// pathOf returns where a handle's content belongs now. There is no such place
// when the file has been removed while it was open.
func (m *Mount) pathOf(h *handle) (string, bool) {
	if h.inode != 0 {
		return m.cfg.Tree.Path(h.inode)
	}
	if h.file == nil || m.locals.IsRemoved(h.file) {
		return "", false
	}
	dir, ok := m.cfg.Tree.Path(m.locals.At(h.file).Parent)
	return layout.Join(dir, m.locals.At(h.file).Name), ok
}

// Flush is called when a descriptor is closed, each copy of it included: in
// every child of the writer, and in shells before the first byte is written.
// What was written is saved when the process that opened the file has closed it,
// and a file that was only emptied when everybody has.
func (m *Mount) Flush(_ <-chan struct{}, in *fuse.FlushIn) fuse.Status {
	h, ok := m.handles.get(in.Fh)
	if !ok {
		return fuse.EBADF
	}
	h.mu.Lock()
	m.adopt(h)
	state, saving := h.saved, h.saving != nil
	inode := h.inode
	h.mu.Unlock()
	if state == clean && !saving && inode == 0 {
		return fuse.OK
	}
	at := openers.File{Device: m.place.Device, Inode: h.node, Others: m.handles.others(inode, h)}
	isOpen := m.savers.Holds(h.opener, at)
	if !isOpen {
		// The kernel releases the handle some time later. If the process has opened the file
		// again by then, its new descriptor must not be counted as this handle's.
		h.mu.Lock()
		h.closed = true
		h.mu.Unlock()
	}
	if state != clean && (isOpen || state == truncated && at.IsHeld()) {
		name := login.Of(in.Pid, in.Uid)
		h.mu.Lock()
		h.login = name
		h.mu.Unlock()
		return fuse.OK
	}
	return m.statusOf(m.save(h, &in.InHeader))
}

// Fsync saves at once; the content is on a majority's disks then.
func (m *Mount) Fsync(_ <-chan struct{}, in *fuse.FsyncIn) fuse.Status {
	h, ok := m.handles.get(in.Fh)
	if !ok {
		return fuse.EBADF
	}
	return m.statusOf(m.save(h, &in.InHeader))
}

// Release is called after the last descriptor is closed. Nobody sees an error
// any more, so Flush has done what it could.
func (m *Mount) Release(_ <-chan struct{}, in *fuse.ReleaseIn) {
	m.unread.Remove(in.Fh)
	h, ok := m.handles.remove(in.Fh)
	if !ok {
		return
	}
	if err := m.save(h, &in.InHeader); err != nil && !errors.Is(err, review.ErrRefused) {
		m.cfg.Log.Error("save after close failed", "err", err)
	}
	if judge, ok := h.stream.(*users.Authorizer); ok {
		judge.Close()
	}
	m.disclaim(h)
	h.mu.Lock()
	writes := h.writable && h.isTree()
	inode := h.inode
	h.mu.Unlock()
	if writes {
		m.handles.done(inode)
	}
	if h.file != nil {
		m.locals.Release(h.file)
	}
}
