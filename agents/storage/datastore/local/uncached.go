package local

import (
	"os"

	"golang.org/x/sys/unix"
)

// block is a size that every file system takes for direct writes.
const block = 4096

// uncached returns what writes a chunk into an empty file past the page cache: nobody is about to
// read it, memory is the guests', and to fill new pages costs as much as to compress. Where that is
// refused, and for the last part of a block, the disk is asked to begin at once, which leaves little
// for the final sync.
func uncached(data []byte) func(*os.File) error {
	return func(f *os.File) error {
		written := 0
		if _, err := unix.FcntlInt(f.Fd(), unix.F_SETFL, unix.O_DIRECT); err == nil {
			written, _ = f.Write(data[:len(data)&^(block-1)]) // an error that lasts comes again below
			if _, err := unix.FcntlInt(f.Fd(), unix.F_SETFL, 0); err != nil {
				return err
			}
		}
		if _, err := f.Write(data[written:]); err != nil {
			return err
		}
		_ = unix.SyncFileRange(int(f.Fd()), 0, 0, unix.SYNC_FILE_RANGE_WRITE) // a hint
		return nil
	}
}
