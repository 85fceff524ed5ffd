package pvefs

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"etcpve/cfs/layout"

	"golang.org/x/sys/unix"
)

// changingCalls are the names that package os gives the calls that change a file. Others, such as
// executing a file, are refused with quorum too.
var changingCalls = []string{"open", "write", "truncate", "sync", "close", "mkdir", "remove", "rename"}

// Containing returns the cluster file system that a path is in.
func Containing(path string) (Tree, bool) {
	for dir := filepath.Dir(path); dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		if _, err := os.Stat(filepath.Join(dir, ".members")); err == nil {
			return At(dir), true
		}
	}
	return Tree{}, false
}

// FailedCall returns the call and the file that err is about. The file of a rename is its target.
func FailedCall(err error) (call *fs.PathError, ok bool) {
	if e, ok := errors.AsType[*os.LinkError](err); ok {
		return &fs.PathError{Op: e.Op, Path: e.New, Err: e.Err}, true
	}
	return errors.AsType[*fs.PathError](err)
}

// IsDueToQuorum reports whether the tree has refused a change for lack of quorum.
func (t Tree) IsDueToQuorum(err error) bool {
	if !errors.Is(err, unix.EACCES) {
		return false
	}
	return t.provesLostQuorum(err) || t.IsReadOnly()
}

// IsReadOnly reports whether the tree has no quorum now.
func (t Tree) IsReadOnly() bool {
	nodes, err := t.statNodes()
	return err == nil && !hasWriteBits(nodes)
}

// IsWritable reports whether a directory takes changes now: it exists, and the tree has quorum.
func (t Tree) IsWritable(dir string) bool {
	info, err := t.Immediate().read("stat", dir, os.Stat)
	return err == nil && info.Mode()&writeBits != 0
}

// provesLostQuorum reports whether err can have no other cause, even if the quorum is back by now.
// With quorum, pmxcfs returns EACCES to root only for virtual files and locks.
func (t Tree) provesLostQuorum(err error) bool {
	call, ok := FailedCall(err)
	if !ok || !errors.Is(call.Err, unix.EACCES) || !slices.Contains(changingCalls, call.Op) {
		return false
	}
	name, isInTree := strings.CutPrefix(call.Path, filepath.Clean(t.dir)+"/")
	isOrdinary := !strings.HasPrefix(name, ".") && !layout.IsBelowLocks(name)
	return isInTree && isOrdinary && os.Geteuid() == 0
}

// statNodes asks pmxcfs itself for the directory "nodes". The kernel's cache outlives the daemon, and
// lags behind a change of the quorum.
func (t Tree) statNodes() (nodes unix.Statx_t, err error) {
	_, err = retryInterrupted(func() (int, error) {
		return 0, unix.Statx(unix.AT_FDCWD, t.Path("nodes"), unix.AT_STATX_FORCE_SYNC, unix.STATX_MODE|unix.STATX_MNT_ID_UNIQUE, &nodes)
	})
	return nodes, err
}

// writeBits are missing from the mode of every directory of a tree without quorum.
const writeBits = 0o222

func hasWriteBits(dir unix.Statx_t) bool { return dir.Mode&writeBits != 0 }
