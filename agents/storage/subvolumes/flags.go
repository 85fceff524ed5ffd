package subvolumes

import (
	"cmp"
	"context"
	"crypto/rand"
	"io/fs"
	"os"
	"path/filepath"

	"etcpve/agents/kit/fileflags"
	"etcpve/agents/kit/host"
)

// blockingFlags keep "btrfs receive" from changing a file or cloning its data. Streams carry no
// flags, so their sender does not know of them.
const blockingFlags = fileflags.Locks | fileflags.NoCOW

// HasBlockingFlags reports whether an incremental stream may fail on the files of a snapshot.
func HasBlockingFlags(ctx context.Context, snapshot string) (found bool, err error) {
	err = walkFlagged(ctx, snapshot, func(_ string, _ bool, flags fileflags.Flags) error {
		if found = flags&blockingFlags != 0; found {
			return fs.SkipAll
		}
		return nil
	})
	return found, err
}

// CloneWithoutBlockingFlags creates a writable copy of a flat snapshot to which any stream applies.
// A file loses no-COW only by a copy of its data. The caller deletes the clone after an error.
func CloneWithoutBlockingFlags(ctx context.Context, run Runner, snapshot, to string) error {
	if err := snapshotOne(snapshot, to); err != nil {
		return err
	}
	copies := map[uint64]string{} // by the inode of the original, for its other hard links
	err := walkFlagged(ctx, to, func(path string, isDir bool, flags fileflags.Flags) error {
		if isDir {
			return withOpen(path, func(dir *os.File) error { return fileflags.Remove(dir, blockingFlags) })
		}
		if err := withOpen(path, fileflags.Unlock); err != nil || flags&fileflags.NoCOW == 0 {
			return err
		}
		return keepingTime(filepath.Dir(path), func() error { return rewriteFile(ctx, run, path, copies) })
	})
	return cmp.Or(err, Sync(to))
}

func rewriteFile(ctx context.Context, run Runner, path string, copies map[uint64]string) (err error) {
	inode, next := inodeOf(path), filepath.Join(filepath.Dir(path), "."+rand.Text())
	if first, isCopied := copies[inode]; isCopied {
		err = os.Link(first, next)
	} else {
		copies[inode] = path
		_, err = run.Run(ctx, host.Command{Argv: []string{"cp", "--archive", "--reflink=never", "--", path, next}})
	}
	if err != nil {
		return err
	}
	return os.Rename(next, path)
}

// UnlockSnapshot lets a read-only snapshot be renamed although its top directory is immutable or append-only.
func UnlockSnapshot(path string) error {
	if !isLocked(path) {
		return nil
	}
	return cmp.Or(setReadOnlyAt(path, false), withOpen(path, fileflags.Unlock), setReadOnlyAt(path, true))
}
