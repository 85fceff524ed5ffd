package subvolumes

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"etcpve/agents/kit/fileflags"
)

// Snapshot creates a flat, read-only snapshot of a subvolume. The caller deletes it after an error.
func Snapshot(ctx context.Context, run Runner, from, to string) error {
	if err := snapshotTree(ctx, from, to); err != nil {
		return err
	}
	var outermost []string
	err := walkDirs(ctx, to, func(path string, inode uint64) error {
		if inode != RootInode {
			return nil
		}
		outermost = append(outermost, path)
		return fs.SkipDir
	})
	if err == nil {
		err = skipInodes(ctx, from, outermost)
	}
	if err != nil {
		return err
	}
	for _, path := range outermost {
		if err := toDirectory(ctx, run, path); err != nil {
			return err
		}
	}
	return errors.Join(Sync(to), setReadOnlyAt(to, true))
}

// Clone creates a writable copy of a subvolume or of its flat snapshot, with the subvolumes inside it.
// The caller deletes it after an error.
func Clone(ctx context.Context, run Runner, from, to string) error {
	if err := snapshotTree(ctx, from, to); err != nil {
		return err
	}
	return restoreMarked(ctx, run, to)
}

// maxAttempts limits the snapshots of a tree whose subvolumes keep changing.
const maxAttempts = 5

// ErrChanging says that a snapshot will only succeed while the volume's container is frozen.
var ErrChanging = errors.New("nested subvolumes keep being deleted or renamed")

// snapshotOne takes a writable snapshot of a subvolume, without those inside it.
func snapshotOne(from, to string) error {
	return withOpen(from, func(f *os.File) error { return changeEntry(createSnapshot, to, f.Fd()) })
}

// SnapshotUnlessNested calls take, which creates a plain snapshot, and reports whether that snapshot is complete.
// If the subvolume has others inside it, no snapshot is left.
func SnapshotUnlessNested(ctx context.Context, from, to string, take func() error) (isTaken bool, err error) {
	if MayHaveNested(from) {
		return false, nil
	}
	if err := take(); err != nil {
		return false, err
	}
	if MayHaveNested(from) {
		return false, Delete(ctx, to)
	}
	return true, nil
}

// snapshotTree takes writable snapshots of a subvolume and of those inside it. If there are any, it marks all.
func snapshotTree(ctx context.Context, from, to string) error {
	isTaken, err := SnapshotUnlessNested(ctx, from, to, func() error { return snapshotOne(from, to) })
	if err != nil {
		return err
	}
	if isTaken {
		return nil
	}
	fd, err := unix.OpenTree(unix.AT_FDCWD, from, unix.OPEN_TREE_CLONE|unix.OPEN_TREE_CLOEXEC) // without the mounts inside it
	if err != nil {
		return &fs.PathError{Op: "open_tree", Path: from, Err: err}
	}
	mount := os.NewFile(uintptr(fd), from)
	defer mount.Close()
	for attempt := 1; ; attempt++ {
		switch err := withBeneath(mount, ".", func(top *os.File) error { return snapshotMarked(ctx, top, to) }); {
		case err == nil:
			return withOpen(to, fileflags.Unlock) // the caller renames it
		case unlessGone(err) != nil, Delete(ctx, to) != nil:
			return err
		case attempt == maxAttempts: // a missing subvolume may have been renamed, so it cannot be left out
			return fmt.Errorf("%w: %w", ErrChanging, err)
		}
	}
}

func snapshotMarked(ctx context.Context, from *os.File, to string) error {
	hadNested := mayHaveNested(from)
	if err := changeEntry(createSnapshot, to, from.Fd()); err != nil {
		return err
	}
	if err := withOpen(to, func(made *os.File) error { return markLike(made, from) }); err != nil {
		return err
	}
	if !hadNested && !mayHaveNested(from) {
		return nil
	}
	return walkDirs(ctx, to, func(path string, inode uint64) error {
		if inode != placeholderInode {
			return nil
		}
		err := withBeneath(from, relative(to, path), func(nested *os.File) error { return fillPlaceholder(ctx, nested, path) })
		if err != nil {
			return fmt.Errorf("snapshot of a nested subvolume: %w", err)
		}
		return fs.SkipDir
	})
}

// fillPlaceholder puts the snapshot of a nested subvolume in its place.
func fillPlaceholder(ctx context.Context, nested *os.File, path string) error {
	var s unix.Stat_t
	if err := unix.Fstat(int(nested.Fd()), &s); err != nil || s.Ino == placeholderInode { // the volume has none there either
		return err
	}
	return keepingTime(filepath.Dir(path), func() error {
		if err := os.Remove(path); err != nil {
			return err
		}
		return snapshotMarked(ctx, nested, path)
	})
}

// withBeneath opens a directory below another. It follows no link, which a running container could put there.
func withBeneath(root *os.File, name string, do func(*os.File) error) error {
	path := filepath.Join(root.Name(), name)
	fd, err := unix.Openat2(int(root.Fd()), name, &unix.OpenHow{
		Flags:   unix.O_RDONLY | unix.O_DIRECTORY | unix.O_CLOEXEC,
		Resolve: unix.RESOLVE_BENEATH | unix.RESOLVE_NO_SYMLINKS | unix.RESOLVE_NO_XDEV,
	})
	if err != nil {
		return &fs.PathError{Op: "open", Path: path, Err: err}
	}
	f := os.NewFile(uintptr(fd), path)
	defer f.Close()
	return do(f)
}

// skipInodes uses up the inode numbers of a volume that copies of some trees will get in its new snapshot.
// Otherwise a running container could create a file with the same number in the same transaction,
// and the next incremental stream would take the two for one file.
func skipInodes(ctx context.Context, volume string, trees []string) error {
	dir, err := findUnlockedDir(ctx, volume)
	if dir == "" { // the container cannot create files either
		return err
	}
	skipOne := func(_ string, _ fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		f, err := os.OpenFile(dir, unix.O_TMPFILE|os.O_WRONLY, 0o600)
		if err != nil {
			return err
		}
		return errors.Join(f.Close(), ctx.Err())
	}
	for _, tree := range trees {
		if err := filepath.WalkDir(tree, skipOne); err != nil && !errors.Is(err, unix.EROFS) { // nobody writes to a base
			return err
		}
	}
	return Sync(volume)
}

// findUnlockedDir returns a directory of a subvolume itself that is neither immutable nor append-only, or "".
func findUnlockedDir(ctx context.Context, subvolume string) (found string, err error) {
	if !isLocked(subvolume) {
		return subvolume, nil
	}
	err = walkDirs(ctx, subvolume, func(path string, inode uint64) error {
		switch {
		case inode == RootInode, inode == placeholderInode:
			return fs.SkipDir
		case isLocked(path):
			return nil
		}
		found = path
		return fs.SkipAll
	})
	return found, err
}

func isLocked(dir string) bool {
	var x unix.Statx_t
	return unix.Statx(unix.AT_FDCWD, dir, 0, 0, &x) == nil && x.Attributes&(unix.STATX_ATTR_IMMUTABLE|unix.STATX_ATTR_APPEND) != 0
}

// CheckRollback refuses to delete the files of a nested subvolume that a snapshot has left out, as one
// does that was not taken by Snapshot. They may be older than the snapshot.
func CheckRollback(ctx context.Context, volume, snapshot string) error {
	if !MayHaveNested(volume) {
		return nil
	}
	filled, err := nestedWithFiles(ctx, volume)
	for _, path := range filled {
		if inodeOf(filepath.Join(snapshot, relative(volume, path))) == placeholderInode {
			return fmt.Errorf("'%s' is a nested Btrfs subvolume that the snapshot lacks, and a rollback would lose its files; save them elsewhere and delete it first", path)
		}
	}
	return err
}
