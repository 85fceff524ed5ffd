// Package reserve keeps backups, uploads and temporary files from filling a file system.
//
// The disks of guests and the cluster's database may be on it too. Every writer asks the file system
// itself, so the reserve holds for all tasks, processes and nodes together.
package reserve

import (
	"fmt"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// Of returns the bytes that stay free on a file system of a size: 5 % or 1 GiB, whichever is less.
func Of(size int64) int64 { return min(size/20, 1<<30) }

// Space returns the size of a file system and its free bytes. The blocks that it keeps for root do not count as free.
func Space(fs *unix.Statfs_t) (size, free int64) {
	return int64(fs.Blocks) * fs.Bsize, int64(fs.Bavail) * fs.Bsize
}

// Check fails with ENOSPC if so many more bytes in a directory would reach into the reserve.
func Check(dir string, bytes int64) error {
	var fs unix.Statfs_t
	if err := unix.Statfs(dir, &fs); err != nil {
		return &os.PathError{Op: "statfs", Path: dir, Err: err}
	}
	_, err := check(&fs, dir, bytes)
	return err
}

// CheckFile is Check for an open file. It also returns how many bytes may follow those without another check.
func CheckFile(f *os.File, bytes int64) (int64, error) {
	var fs unix.Statfs_t
	if err := unix.Fstatfs(int(f.Fd()), &fs); err != nil {
		return 0, &os.PathError{Op: "statfs", Path: f.Name(), Err: err}
	}
	return check(&fs, filepath.Dir(f.Name()), bytes)
}

func check(fs *unix.Statfs_t, dir string, bytes int64) (int64, error) {
	size, free := Space(fs)
	if size == 0 { // a pipe, or a file system that tells no size
		return maxUnchecked, nil
	}
	left := free - bytes - Of(size)
	if left < 0 {
		return 0, fmt.Errorf("%s has only %d MiB of free space left, and keeps %d MiB in reserve: %w", dir, free>>20, Of(size)>>20, unix.ENOSPC)
	}
	return min(min(left, Of(size))/writers, maxUnchecked), nil
}

// Between two checks, a writer uses so little that this many together cannot get through the reserve.
const (
	writers      = 16
	maxUnchecked = 16 << 20 // bytes
)

// A Writer appends to a file, and fails with ENOSPC where the reserve begins.
type Writer struct {
	File *os.File

	allowed int64 // bytes until the next check
}

func (w *Writer) Write(p []byte) (int, error) {
	if w.allowed -= int64(len(p)); w.allowed < 0 {
		allowed, err := CheckFile(w.File, int64(len(p)))
		if err != nil {
			return 0, err
		}
		w.allowed = allowed
	}
	return w.File.Write(p)
}
