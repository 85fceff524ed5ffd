package state

import (
	"errors"
	"io"
	"os"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"
)

// window is how many bytes of a state are synced at once.
const window = 16 << 20

// A volume is the file or device that takes a state.
type volume interface {
	io.Writer
	// syncWindow returns when all that was written is durable. The last window begins at offset.
	syncWindow(offset int64) error
}

// writeOut copies a stream into a volume, and syncs each window while it writes the next. So at most two
// windows wait in the page cache or in the device's write cache. The snapshots of the guest's disks flush
// those caches while the guest is paused, and would otherwise wait for gigabytes.
//
// The caller still has to sync the last window.
func writeOut(to volume, from io.Reader) error {
	var syncing errgroup.Group
	buffer := make([]byte, 256<<10)
	for offset := int64(0); ; offset += window {
		n, err := io.CopyBuffer(to, io.LimitReader(from, window), buffer)
		if err := errors.Join(err, syncing.Wait()); err != nil { // the kernel reports a failed write only once
			return err
		}
		if n < window {
			return nil
		}
		syncing.Go(func() error { return to.syncWindow(offset) })
	}
}

type fileVolume struct{ file *os.File }

func (v fileVolume) Write(p []byte) (int, error) { return v.file.Write(p) }

func (v fileVolume) syncWindow(offset int64) error {
	fd := int(v.file.Fd())
	if err := unix.Fdatasync(fd); err != nil {
		return &os.PathError{Op: "write", Path: v.file.Name(), Err: err}
	}
	_ = unix.Fadvise(fd, offset, window, unix.FADV_DONTNEED) // only a hint: the guests need the memory
	return nil
}
