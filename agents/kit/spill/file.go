package spill

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// File makes a file without a name, whose room is free again when it is closed.
func File(dir string) (*os.File, error) {
	f, err := os.CreateTemp(dir, "etcpve-")
	if err != nil {
		return nil, err
	}
	if err := os.Remove(f.Name()); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}

// Sparing writes a large temporary file, and leaves 5 % of its file system or 1 GiB free, whichever
// is less: the cluster's database and the disks of guests may be there too.
type Sparing struct{ File *os.File }

// WriteAt fails with ENOSPC where the reserve begins.
func (s Sparing) WriteAt(p []byte, offset int64) (int, error) {
	if len(p) == 0 {
		return 0, nil
	}
	var info unix.Statfs_t
	if err := unix.Fstatfs(int(s.File.Fd()), &info); err != nil {
		return 0, err
	}
	if free, reserve := int64(info.Bavail)*info.Bsize, min(int64(info.Blocks)*info.Bsize/20, 1<<30); info.Blocks > 0 && free-int64(len(p)) < reserve {
		return 0, fmt.Errorf("%s has only %d MiB of free space left: %w", filepath.Dir(s.File.Name()), free>>20, unix.ENOSPC)
	}
	return s.File.WriteAt(p, offset)
}
