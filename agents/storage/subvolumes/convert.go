package subvolumes

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"etcpve/agents/kit/fileflags"
	"etcpve/agents/kit/host"
)

// A Runner runs programs.
type Runner interface {
	Run(context.Context, host.Command) ([]byte, error)
}

// The extended attribute of a directory that stands for a subvolume, and its values, which begin with
// the number of their format. The top directory has it too, so that other trees need no search.
const (
	MarkName     = "user.etcpve.subvolume"
	markWritable = "1 rw"
	markReadOnly = "1 ro"
)

func markLike(dir, subvolume *os.File) error {
	var flags uint64
	if err := Ioctl(subvolume, getFlags, &flags); err != nil {
		return err
	}
	if flags&readOnlyFlag != 0 {
		return setMark(dir, markReadOnly)
	}
	return setMark(dir, markWritable)
}

func setMark(dir *os.File, mark string) error {
	err := fileflags.WhileUnlocked(dir, func() error { return unix.Fsetxattr(int(dir.Fd()), MarkName, []byte(mark), 0) })
	if err != nil {
		return &fs.PathError{Op: "setxattr", Path: dir.Name(), Err: err}
	}
	return nil
}

func removeMark(path string) error {
	if err := WhileUnlocked(path, func() error { return unix.Lremovexattr(path, MarkName) }); err != nil {
		return &fs.PathError{Op: "removexattr", Path: path, Err: err}
	}
	return nil
}

// WhileUnlocked calls do while a directory is neither immutable nor append-only. A crash leaves it so.
func WhileUnlocked(dir string, do func() error) error {
	return withOpen(dir, func(f *os.File) error { return fileflags.WhileUnlocked(f, do) })
}

// readMark returns "" for a directory without a mark of a known format, which stays a directory.
func readMark(path string) string {
	value := make([]byte, len(markWritable))
	_, err := unix.Lgetxattr(path, MarkName, value)
	if err != nil || !slices.Contains([]string{markWritable, markReadOnly}, string(value)) {
		return ""
	}
	return string(value)
}

// RestoreInCopy gives a new, file-by-file copy of a volume or snapshot the subvolumes of its source.
// They stay plain directories unless the copy is a subvolume itself.
func RestoreInCopy(ctx context.Context, run Runner, from, to string) error {
	if onBtrfs, err := isOnBtrfs(to); !onBtrfs || inodeOf(to) != RootInode {
		return cmp.Or(err, RemoveMarks(ctx, to))
	}
	nested, err := Nested(ctx, from)
	if err != nil {
		return err
	}
	top, err := os.Open(to)
	if err != nil {
		return err
	}
	defer top.Close()
	for _, path := range nested {
		err := withBeneath(top, relative(from, path), func(dir *os.File) error {
			return withOpen(path, func(source *os.File) error { return markLike(dir, source) })
		})
		if err = errors.Join(err, setMark(top, markWritable)); err != nil {
			return err
		}
	}
	return restoreMarked(ctx, run, to)
}

// RemoveMarks is for a new copy whose directories stay plain. A mark left there would let a later
// rollback on Btrfs make a subvolume of the directory, perhaps a read-only one.
func RemoveMarks(ctx context.Context, root string) error {
	if readMark(root) == "" {
		return nil
	}
	err := walkDirs(ctx, root, func(path string, _ uint64) error {
		if readMark(path) == "" {
			return nil
		}
		return removeMark(path)
	})
	if err != nil {
		return err
	}
	return removeMark(root)
}

// restoreMarked makes subvolumes of the marked directories in a tree that no container uses yet.
func restoreMarked(ctx context.Context, run Runner, root string) error {
	if readMark(root) == "" {
		return nil
	}
	var readOnly []string
	err := walkDirs(ctx, root, func(path string, inode uint64) error {
		mark := readMark(path)
		if mark == "" {
			return nil
		}
		if mark == markReadOnly {
			readOnly = append(readOnly, path)
		}
		if err := removeMark(path); err != nil || inode == RootInode {
			return err
		}
		return toSubvolume(ctx, run, path)
	})
	if err != nil {
		return err
	}
	err = errors.Join(removeMark(root), Sync(root))
	for _, path := range readOnly {
		err = errors.Join(err, setReadOnlyAt(path, true))
	}
	return err
}

// toDirectory replaces a subvolume, and those inside it, with plain directories.
func toDirectory(ctx context.Context, run Runner, path string) error {
	return replace(ctx, run, path, func() error { return os.Mkdir(path, 0o700) }, func(old string) error { return Delete(ctx, old) })
}

func toSubvolume(ctx context.Context, run Runner, path string) error {
	return replace(ctx, run, path, func() error { return changeEntry(createSubvolume, path, 0) }, fileflags.RemoveAll)
}

// replace moves a directory aside, creates another in its place, and copies the files there.
func replace(ctx context.Context, run Runner, path string, create func() error, remove func(old string) error) error {
	return keepingTime(filepath.Dir(path), func() error {
		old := filepath.Join(filepath.Dir(path), "."+rand.Text())
		if err := WhileUnlocked(path, func() error { return os.Rename(path, old) }); err != nil {
			return err
		}
		if err := create(); err != nil {
			return err
		}
		if err := reflinkTree(ctx, run, old, path); err != nil {
			return fmt.Errorf("copy of a nested subvolume: %w", err)
		}
		return remove(old)
	})
}

// keepingTime changes the entries of a directory, even an immutable one, but not its modification time.
func keepingTime(dir string, change func() error) error {
	info, err := os.Stat(dir)
	if err != nil {
		return err
	}
	return WhileUnlocked(dir, func() error { return cmp.Or(change(), os.Chtimes(dir, time.Time{}, info.ModTime())) })
}

// reflinkTree fills an empty directory with copies that share their data with the originals. It adds
// the flags of chattr(1), which cp drops.
func reflinkTree(ctx context.Context, run Runner, from, to string) error {
	flagged := map[string]fileflags.Flags{}
	err := walkFlagged(ctx, from, func(path string, isDir bool, flags fileflags.Flags) error {
		target := filepath.Join(to, relative(from, path))
		flagged[target] = flags
		if flags&fileflags.NoCOW != 0 && !isDir {
			return createNoCOW(target)
		}
		return nil
	})
	if err == nil {
		_, err = run.Run(ctx, host.Command{Argv: []string{"cp", "--archive", "--reflink=auto", "--", from + "/.", to + "/."}})
	}
	for path, flags := range flagged {
		if err == nil {
			err = addFlags(path, flags)
		}
	}
	return err
}

// createNoCOW creates a file for cp to fill. Only an empty file takes that flag, and only files
// that agree in it share data.
func createNoCOW(path string) error {
	if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, nil, 0o600)); err != nil {
		return err
	}
	return addFlags(path, fileflags.NoCOW)
}

func addFlags(path string, flags fileflags.Flags) error {
	return withOpen(path, func(f *os.File) error {
		refused, err := fileflags.Add(int(f.Fd()), flags)
		if refused&fileflags.Locks != 0 { // the others are hints, which may conflict with inherited ones
			return fmt.Errorf("%s: set the flags %s: %w", path, refused, err)
		}
		return nil
	})
}

// walkFlagged visits the files and directories of a tree that have flags.
func walkFlagged(ctx context.Context, root string, visit func(path string, isDir bool, flags fileflags.Flags) error) error {
	return filepath.WalkDir(root, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.Type()&^fs.ModeDir != 0 {
			return err
		}
		return withOpen(path, func(f *os.File) error {
			if flags, _ := fileflags.Get(int(f.Fd())); flags != 0 {
				return visit(path, entry.IsDir(), flags)
			}
			return ctx.Err()
		})
	})
}
