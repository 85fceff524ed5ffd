package fleece

import (
	"errors"
	"os"
	"path/filepath"

	"etcpve/agents/qemu/live/bitmaps"
)

// CreateTemp makes an empty image of a size, and returns its absolute path. To start qemu-img for that takes
// as long as all that QEMU is asked for a disk, and in mode stop the guest waits for it.
func (m Moment) CreateTemp(size int64) (string, error) {
	dir, err := filepath.Abs(m.Dir)
	if err != nil {
		return "", err
	}
	f, err := os.CreateTemp(dir, "vzdump-fleece-*.qcow2")
	if err != nil {
		return "", err
	}
	if err = errors.Join(bitmaps.WriteEmpty(f, size), f.Close()); err != nil {
		return "", errors.Join(err, os.Remove(f.Name()))
	}
	return f.Name(), nil
}

// FullSize returns how many bytes the image of a disk can take at most. Its tables have 10 bytes for each cluster.
func FullSize(size int64) int64 { return (size+size/4096)&^(1<<20-1) + 2<<20 }
