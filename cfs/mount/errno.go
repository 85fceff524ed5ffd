package mount

import (
	"context"
	"errors"
	"syscall"

	"etcpve/cfs/mount/review"
	"etcpve/cfs/mount/users"
	"etcpve/cfs/mount/virtual"
	"etcpve/cfs/status"
	"etcpve/cfs/tree"

	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"
)

// Reasons that have their origin here.
var (
	errNoQuorum  = errors.New("no quorum")
	errUncertain = errors.New("the cluster has not confirmed the save in time, so it may or may not have been committed")
	errVirtual   = errors.New("virtual files cannot be changed")
	errReadOnly  = errors.New("this virtual file is read-only")
	errClosing   = errors.New("the file system is being unmounted")
	errHeld      = errors.New("still mounted in another namespace")
	errOwner     = errors.New("the owner and mode of a file are determined by its path and cannot be changed")
	errProtected = errors.New("must not be removed")
	errName      = errors.New("name too long")
	errRenamed   = errors.New("the file was renamed after its name was looked up")
)

// errnos says which errno a program sees for each reason. Clients rely on root getting EACCES from an
// ordinary file only for lack of quorum: see pvefs.Tree.IsDueToQuorum.
var errnos = []struct {
	reason error
	errno  syscall.Errno
}{
	{tree.ErrNotExist, unix.ENOENT},
	{tree.ErrExist, unix.EEXIST},
	{tree.ErrNotDir, unix.ENOTDIR},
	{tree.ErrIsDir, unix.EISDIR},
	{tree.ErrNotEmpty, unix.ENOTEMPTY},
	{tree.ErrAccess, unix.EACCES},
	{tree.ErrTooBig, unix.EFBIG},
	{tree.ErrNoSpace, unix.ENOSPC},
	{tree.ErrConflict, unix.EAGAIN},
	{tree.ErrInvalid, unix.EINVAL},
	{tree.ErrNoGuest, unix.EINVAL},
	{errNoQuorum, unix.EACCES},
	{errUncertain, unix.EINPROGRESS},
	{errClosing, unix.ENOTCONN},
	{context.Canceled, unix.ENOTCONN}, // only unmounting cancels
	{review.ErrRefused, unix.EINVAL},
	{errVirtual, unix.EACCES},
	{errReadOnly, unix.EIO},
	{errOwner, unix.EPERM},
	{errProtected, unix.EPERM},
	{errName, unix.ENAMETOOLONG},
	{errRenamed, unix.ESTALE}, // the kernel looks the name up again, and repeats the request
	{users.ErrDenied, unix.EACCES},
	{virtual.ErrNotExist, unix.ENOENT},
	{virtual.ErrOutOfReach, unix.ENODATA},
	{virtual.ErrAccess, unix.EACCES},
	{virtual.ErrInvalid, unix.EINVAL},
	{virtual.ErrSwitch, unix.EIO},
	{status.ErrTooBig, unix.EFBIG},
	{status.ErrFull, unix.ENOSPC},
}

// statusOf returns what the kernel is told of err. What is not in the table
// is a fault of the node.
func (m *Mount) statusOf(err error) fuse.Status {
	if err == nil {
		return fuse.OK
	}
	for _, e := range errnos {
		if errors.Is(err, e.reason) {
			return fuse.Status(e.errno)
		}
	}
	m.cfg.Log.Error("change failed", "err", err)
	return fuse.EIO
}

// isAboutContent reports whether a save was refused for what it holds.
func isAboutContent(err error) bool {
	return errors.Is(err, review.ErrRefused) || errors.Is(err, errProtected) || errors.Is(err, users.ErrDenied) ||
		errors.Is(err, tree.ErrTooBig) || errors.Is(err, tree.ErrNoSpace)
}

// isTransient reports whether a proposal that failed may succeed later. What
// the tree has refused it would refuse again.
func isTransient(err error) bool {
	return errors.Is(err, errNoQuorum) || errors.Is(err, errUncertain)
}
