package spill

import (
	"errors"
	"os"

	"etcpve/agents/kit/reserve"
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

// Sparing writes a large temporary file, and leaves its file system's reserve free.
type Sparing struct{ File *os.File }

// WriteAt fails with ENOSPC where the reserve begins.
func (s Sparing) WriteAt(p []byte, offset int64) (int, error) {
	if len(p) == 0 {
		return 0, nil
	}
	if _, err := reserve.CheckFile(s.File, int64(len(p))); err != nil {
		return 0, err
	}
	return s.File.WriteAt(p, offset)
}
