// Package subvolumes keeps the Btrfs subvolumes inside a container's directory volume in its snapshots and copies.
//
// To cp, rsync and tar such a subvolume is another file system, and Btrfs leaves it out of snapshots
// and send streams. So our snapshots are flat: each nested subvolume is a plain directory with
// reflinked files and a mark. Streams, backups and nodes that know no marks thus get all files, and a
// volume that is made from the snapshot gets the subvolumes back.
package subvolumes

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"

	"etcpve/cfs/layout/mounttable"
)

// RootInode is the inode of the top directory of every subvolume.
const RootInode = 256

// placeholderInode is that of the empty directory which Btrfs shows in a snapshot for a nested subvolume.
const placeholderInode = 2

// Nested returns the subvolumes below a directory, each before those inside it. It ignores what
// is mounted there, and reads nothing unless the directory is on Btrfs.
func Nested(ctx context.Context, root string) (paths []string, err error) {
	if onBtrfs, err := isOnBtrfs(root); !onBtrfs {
		return nil, unlessGone(err)
	}
	err = walkDirs(ctx, root, func(path string, inode uint64) error {
		if inode == RootInode {
			paths = append(paths, path)
		}
		return nil
	})
	return paths, err
}

func isOnBtrfs(path string) (bool, error) {
	var s unix.Statfs_t
	err := unix.Statfs(path, &s)
	return err == nil && uint32(s.Type) == unix.BTRFS_SUPER_MAGIC, err
}

// inodeOf returns 0 for a path that does not exist.
func inodeOf(path string) uint64 {
	var s unix.Stat_t
	_ = unix.Lstat(path, &s)
	return s.Ino
}

// relative returns the name of a path that a walk has found below root.
func relative(root, path string) string {
	name, _ := filepath.Rel(root, path) // it begins with root
	return name
}

// walkDirs visits each directory below root before it reads it, and leaves out what is mounted there.
func walkDirs(ctx context.Context, root string, visit func(path string, inode uint64) error) error {
	top := root + "/." // the root may be a symbolic link
	return filepath.WalkDir(top, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || path == top || !entry.IsDir() {
			return unlessGone(err)
		}
		var x unix.Statx_t
		switch err := unix.Statx(unix.AT_FDCWD, path, unix.AT_SYMLINK_NOFOLLOW, unix.STATX_INO, &x); {
		case err != nil:
			return unlessGone(&fs.PathError{Op: "statx", Path: path, Err: err})
		case x.Attributes&unix.STATX_ATTR_MOUNT_ROOT != 0:
			return fs.SkipDir
		case ctx.Err() != nil:
			return ctx.Err()
		}
		return visit(path, x.Ino)
	})
}

// unlessGone forgives a directory that a running container has removed or replaced meanwhile.
func unlessGone(err error) error {
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, unix.ENOTDIR) {
		return nil
	}
	return err
}

// nestedWithFiles is Nested without the empty subvolumes, which systemd creates by itself.
func nestedWithFiles(ctx context.Context, root string) (filled []string, err error) {
	paths, err := Nested(ctx, root)
	for _, path := range paths {
		entries, e := os.ReadDir(path)
		err = errors.Join(err, unlessGone(e))
		if len(entries) > 0 {
			filled = append(filled, path)
		}
	}
	return filled, err
}

// MustCross reports whether cp, rsync and tar have to enter other file systems to copy all files of a
// directory. It fails if they would then copy something that is mounted there too.
func MustCross(ctx context.Context, root string) (bool, error) {
	filled, err := nestedWithFiles(ctx, root)
	if err != nil || len(filled) == 0 {
		return false, err
	}
	root, e1 := filepath.EvalSymlinks(root)
	mounts, e2 := mounttable.OfProcess(os.Getpid())
	if err := errors.Join(e1, e2); err != nil {
		return false, err
	}
	for _, m := range mounts {
		if strings.HasPrefix(m.Mountpoint, root+"/") {
			return false, fmt.Errorf("'%s' is mounted inside a volume with nested Btrfs subvolumes, and would be copied too; unmount it first", m.Mountpoint)
		}
	}
	return true, nil
}
