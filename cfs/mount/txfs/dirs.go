package txfs

import (
	"strings"
	"syscall"

	"etcpve/cfs/layout/txdir"
	"etcpve/cfs/mount/virtual"

	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"
)

// OpenDir opens a directory.
func (f *FS) OpenDir(cancel <-chan struct{}, in *fuse.OpenIn, out *fuse.OpenOut) fuse.Status {
	if !f.owns(in.NodeId) {
		return f.RawFileSystem.OpenDir(cancel, in, out)
	}
	out.Fh = f.listings.Open()
	return fuse.OK
}

// ReadDir continues a listing. Control files and links are not listed, so that rsync --delete, git
// clean and rm -r leave them alone.
func (f *FS) ReadDir(cancel <-chan struct{}, in *fuse.ReadIn, out *fuse.DirEntryList) fuse.Status {
	if !f.owns(in.NodeId) {
		return f.RawFileSystem.ReadDir(cancel, in, out)
	}
	l, ok := f.listings.Get(in.Fh)
	if !ok {
		return fuse.EBADF
	}
	if in.Offset == 0 {
		items, err := f.list(in.NodeId)
		if err != nil {
			return f.status(err)
		}
		l.Entries = []fuse.DirEntry{{Name: ".", Mode: fuse.S_IFDIR}, {Name: "..", Mode: fuse.S_IFDIR}}
		for _, item := range items {
			e := fuse.DirEntry{Name: item.Name, Mode: fuse.S_IFREG}
			if item.Dir {
				e.Mode = fuse.S_IFDIR
			}
			l.Entries = append(l.Entries, e)
		}
	}
	for i := in.Offset; i < uint64(len(l.Entries)) && out.AddDirEntry(l.Entries[i]); {
		i++
	}
	return fuse.OK
}

func (f *FS) list(id uint64) (items []virtual.Item, err error) {
	n, err := f.node(id)
	if err != nil {
		return nil, err
	}
	if n.tx != nil {
		return n.tx.List(n.path)
	}
	for _, name := range f.cfg.Store.Names() {
		items = append(items, virtual.Item{Name: name, Dir: true})
	}
	if !n.readOnly {
		for _, name := range f.cfg.Store.Pending() {
			items = append(items, virtual.Item{Name: name + txdir.PendingEnding})
		}
	}
	return items, nil
}

// ReleaseDir closes a directory.
func (f *FS) ReleaseDir(in *fuse.ReleaseIn) {
	if !f.owns(in.NodeId) {
		f.RawFileSystem.ReleaseDir(in)
		return
	}
	f.listings.Close(in.Fh)
}

// target returns the place of a name that is to be created, removed or renamed.
func (f *FS) target(dir uint64, name string) (txPath, error) {
	p, err := f.child(dir, name)
	if err == nil && p.readOnly {
		err = syscall.EROFS
	}
	return p, err
}

// isFixed reports whether a place has a control file or a link, or is outside any transaction.
func (f *FS) isFixed(p txPath) bool {
	_, isControl := f.controlAt(p)
	return isControl || p.tx == nil || f.linkAt(p) != ""
}

// Mkdir opens a transaction, or creates a directory in one.
func (f *FS) Mkdir(cancel <-chan struct{}, in *fuse.MkdirIn, name string, out *fuse.EntryOut) fuse.Status {
	if !f.owns(in.NodeId) {
		return f.RawFileSystem.Mkdir(cancel, in, name, out)
	}
	p, err := f.target(in.NodeId, name)
	switch {
	case err != nil:
	case p.tx == nil || p.path == "":
		p.path = ""
		p.tx, err = f.cfg.Store.Begin(name)
	default:
		err = p.tx.Mkdir(p.path)
	}
	if err == nil {
		err = f.enter(p, nil, out)
	}
	return f.status(err)
}

// Rmdir discards a transaction with all its changes, or removes an empty directory in one.
func (f *FS) Rmdir(cancel <-chan struct{}, in *fuse.InHeader, name string) fuse.Status {
	if !f.owns(in.NodeId) {
		return f.RawFileSystem.Rmdir(cancel, in, name)
	}
	return f.status(f.remove(in.NodeId, name))
}

// Unlink removes a file.
func (f *FS) Unlink(cancel <-chan struct{}, in *fuse.InHeader, name string) fuse.Status {
	if !f.owns(in.NodeId) {
		return f.RawFileSystem.Unlink(cancel, in, name)
	}
	return f.status(f.remove(in.NodeId, name))
}

func (f *FS) remove(dir uint64, name string) error {
	p, err := f.target(dir, name)
	switch {
	case err != nil:
	case f.isFixed(p):
		err = syscall.EPERM
	case p.path == "":
		err = p.tx.Discard()
	default:
		err = p.tx.Remove(p.path)
	}
	if err == nil {
		f.move(txPath{}, p)
	}
	return err
}

// Rename commits, confirms or rolls back a transaction, or moves something within one. Between a
// transaction and anything else the error is EXDEV, so that mv copies.
func (f *FS) Rename(cancel <-chan struct{}, in *fuse.RenameIn, oldName, newName string) fuse.Status {
	if !f.owns(in.NodeId) && !f.owns(in.Newdir) {
		return f.RawFileSystem.Rename(cancel, in, oldName, newName)
	}
	if in.Flags&^unix.RENAME_NOREPLACE != 0 {
		return fuse.EINVAL
	}
	from, fromErr := f.target(in.NodeId, oldName)
	to, err := f.target(in.Newdir, newName)
	switch isInTop := f.owns(in.NodeId) && (from.tx == nil || from.path == ""); {
	case from.readOnly || to.readOnly:
		err = syscall.EROFS
	case isInTop && in.NodeId == in.Newdir:
		err = f.finish(&in.InHeader, from, newName)
	case isInTop: // mv would copy the whole tree, and then empty the transaction
		err = syscall.EPERM
	case fromErr != nil || err != nil || from.tx != to.tx:
		err = syscall.EXDEV
	case f.isFixed(from) || f.isFixed(to):
		err = syscall.EPERM
	default:
		if err = from.tx.Rename(from.path, to.path, in.Flags != 0); err == nil && from != to {
			f.move(from, to)
		}
	}
	return f.status(err)
}

// finish does what the new name of a transaction asks for.
func (f *FS) finish(in *fuse.InHeader, from txPath, newName string) error {
	by := f.cfg.Caller(in)
	switch pending, isPending := strings.CutSuffix(from.path, txdir.PendingEnding); {
	case from.tx != nil && newName == from.tx.Name+txdir.CommitEnding:
		_, err := from.tx.Commit(f.cfg.Context, by)
		return err
	case isPending && newName == pending+txdir.ConfirmEnding:
		return f.cfg.Store.Confirm(pending, by)
	case isPending && newName == pending+txdir.RollbackEnding:
		return f.cfg.Store.RollBack(pending, by)
	}
	return syscall.EPERM
}
