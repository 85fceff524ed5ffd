package txfs

import (
	"syscall"

	"etcpve/cfs/mount/transaction"

	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"
)

// A handle is an open file. A function that it lacks is not allowed.
type handle struct {
	read  func(cancel <-chan struct{}, offset uint64, size int) ([]byte, error)
	write func(in *fuse.WriteIn, data []byte) error
	close func()
	flags uint32
}

// reader returns the function read of a handle.
func reader(content func() []byte) func(<-chan struct{}, uint64, int) ([]byte, error) {
	return func(_ <-chan struct{}, offset uint64, size int) ([]byte, error) {
		data := content()
		data = data[min(offset, uint64(len(data))):]
		return data[:min(size, len(data))], nil
	}
}

// snapshot returns a handle that reads fixed content.
func snapshot(data []byte, err error) (*handle, error) {
	return &handle{read: reader(func() []byte { return data })}, err
}

// open opens a place. The file is that of the transaction, if it was opened for writing.
func (f *FS) open(cancel <-chan struct{}, in *fuse.InHeader, p txPath, flags uint32) (h *handle, file *transaction.File, err error) {
	writes := flags&unix.O_ACCMODE != unix.O_RDONLY || flags&(unix.O_TRUNC|unix.O_CREAT) != 0
	c, isControl := f.controlAt(p)
	switch {
	case writes && p.readOnly:
		return nil, nil, syscall.EROFS
	case isControl && writes != (c.mode&0o200 != 0) && c.mode != 0o600, p.tx == nil && !isControl:
		return nil, nil, syscall.EPERM
	case isControl:
		by := f.cfg.Caller(in)
		by.Cancel = cancel
		h, err = c.open(by, flags)
		return h, nil, err
	case !writes:
		h, err = snapshot(p.tx.Read(p.path, !p.readOnly && in.Uid == 0))
		return h, nil, err
	}
	how := 0
	for flag, bit := range map[uint32]int{unix.O_CREAT: transaction.Create, unix.O_EXCL: transaction.Exclusive, unix.O_TRUNC: transaction.Truncate} {
		if flags&flag != 0 {
			how |= bit
		}
	}
	if file, err = p.tx.Edit(p.path, how); err != nil {
		return nil, nil, err
	}
	return &handle{read: reader(file.Content), write: func(in *fuse.WriteIn, data []byte) error {
		return file.Write(in.Offset, data, flags&unix.O_APPEND != 0)
	}}, file, nil
}

func (f *FS) register(h *handle, out *fuse.OpenOut) {
	f.mu.Lock()
	defer f.mu.Unlock()
	out.Fh, out.OpenFlags = f.nextID, h.flags|fuse.FOPEN_DIRECT_IO|fuse.FOPEN_NOFLUSH
	f.handles[f.nextID] = h
	f.nextID++
}

func (f *FS) handle(fh uint64) *handle {
	f.mu.Lock()
	defer f.mu.Unlock()
	if h, ok := f.handles[fh]; ok {
		return h
	}
	return &handle{}
}

// Open opens a file that exists.
func (f *FS) Open(cancel <-chan struct{}, in *fuse.OpenIn, out *fuse.OpenOut) fuse.Status {
	if !f.owns(in.NodeId) {
		return f.RawFileSystem.Open(cancel, in, out)
	}
	n, err := f.node(in.NodeId)
	if err != nil || n.isUnlinked {
		return fuse.Status(syscall.ESTALE)
	}
	h, file, err := f.open(cancel, &in.InHeader, n.txPath, in.Flags&^(unix.O_CREAT|unix.O_EXCL))
	if err != nil {
		return f.status(err)
	}
	f.register(h, out)
	f.mu.Lock()
	defer f.mu.Unlock()
	if n := f.byID[in.NodeId]; n != nil && file != nil {
		n.file = file
	}
	return fuse.OK
}

// Create opens a file that the kernel believes not to exist.
func (f *FS) Create(cancel <-chan struct{}, in *fuse.CreateIn, name string, out *fuse.CreateOut) fuse.Status {
	if !f.owns(in.NodeId) {
		return f.RawFileSystem.Create(cancel, in, name, out)
	}
	p, err := f.child(in.NodeId, name)
	if err != nil {
		return f.status(err)
	}
	h, file, err := f.open(cancel, &in.InHeader, p, in.Flags|unix.O_CREAT)
	if err == nil {
		err = f.enter(p, file, &out.EntryOut)
	}
	if err == nil {
		f.register(h, &out.OpenOut)
	}
	return f.status(err)
}

// Read returns a part of a file.
func (f *FS) Read(cancel <-chan struct{}, in *fuse.ReadIn, buf []byte) (fuse.ReadResult, fuse.Status) {
	if !f.owns(in.NodeId) {
		return f.RawFileSystem.Read(cancel, in, buf)
	}
	h := f.handle(in.Fh)
	if h.read == nil {
		return nil, fuse.EBADF
	}
	data, err := h.read(cancel, in.Offset, int(in.Size))
	return fuse.ReadResultData(data), f.status(err)
}

// Write changes a file at once: there is nothing to do when it is closed.
func (f *FS) Write(cancel <-chan struct{}, in *fuse.WriteIn, data []byte) (uint32, fuse.Status) {
	if !f.owns(in.NodeId) {
		return f.RawFileSystem.Write(cancel, in, data)
	}
	h := f.handle(in.Fh)
	if h.write == nil {
		return 0, fuse.EBADF
	}
	if err := h.write(in, data); err != nil {
		return 0, f.status(err)
	}
	return uint32(len(data)), fuse.OK
}

// Flush has nothing to do in a transaction.
func (f *FS) Flush(cancel <-chan struct{}, in *fuse.FlushIn) fuse.Status {
	if !f.owns(in.NodeId) {
		return f.RawFileSystem.Flush(cancel, in)
	}
	return fuse.OK
}

// Fsync has nothing to do in a transaction, which is kept in memory until its commit.
func (f *FS) Fsync(cancel <-chan struct{}, in *fuse.FsyncIn) fuse.Status {
	if !f.owns(in.NodeId) {
		return f.RawFileSystem.Fsync(cancel, in)
	}
	return fuse.OK
}

// Release closes a file.
func (f *FS) Release(cancel <-chan struct{}, in *fuse.ReleaseIn) {
	if !f.owns(in.NodeId) {
		f.RawFileSystem.Release(cancel, in)
		return
	}
	if h := f.handle(in.Fh); h.close != nil {
		h.close()
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	delete(f.handles, in.Fh)
}

// SetAttr changes the size or time of a file. Owner and mode follow from the path, so changing them
// succeeds without effect: cp -a, rsync -a and git go on.
func (f *FS) SetAttr(cancel <-chan struct{}, in *fuse.SetAttrIn, out *fuse.AttrOut) fuse.Status {
	if !f.owns(in.NodeId) {
		return f.RawFileSystem.SetAttr(cancel, in, out)
	}
	n, err := f.node(in.NodeId)
	if err == nil && n.readOnly {
		err = syscall.EROFS
	}
	if err == nil && !n.dir && !f.isFixed(n.txPath) {
		err = setSizeAndTime(n, in)
	}
	if err == nil {
		err = f.attributes(in.NodeId, out)
	}
	return f.status(err)
}

func setSizeAndTime(n node, in *fuse.SetAttrIn) (err error) {
	file := n.file
	if size, ok := in.GetSize(); ok {
		if !n.isUnlinked {
			file, err = n.tx.Edit(n.path, 0)
		}
		if file != nil && err == nil {
			err = file.Resize(size)
		}
	}
	if mtime, ok := in.GetMTime(); ok && file != nil {
		file.SetTime(mtime.Unix())
	}
	return err
}
