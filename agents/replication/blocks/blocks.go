// Package blocks reads and writes volumes in blocks, compares them by hashes, and encodes their
// differences for the network and for journals. Its memory use does not depend on a volume's size.
package blocks

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"

	"golang.org/x/sys/unix"

	"etcpve/agents/kit/guests/replica"
)

const (
	size  = replica.BlockSize
	piece = 16 * size // read at once
)

// zeros is only read. On the heap it would raise the collector's goal in every process.
var zeros [piece]byte

func isZero(data []byte) bool { return bytes.Equal(data, zeros[:len(data)]) }

// Copy passes on the first length bytes of a volume, without reading its holes.
func Copy(ctx context.Context, to replica.Sink, from replica.Reader, length int64) error {
	at := int64(0)
	err := CopyExtents(ctx, to, from, length, from.Data, func(offset, n int64) (err error) {
		if offset > at {
			err = to.ZeroAt(at, offset-at)
		}
		at = offset + n
		return err
	})
	if err == nil && at < length {
		err = to.ZeroAt(at, length-at)
	}
	return err
}

// CopyExtents passes on the blocks that the ascending extents touch. before, which may be nil, hears
// of each range before its content follows.
func CopyExtents(ctx context.Context, to replica.Sink, from io.ReaderAt, length int64, extents func(func(offset, n int64) error) error, before func(offset, n int64) error) error {
	buffer, err := unix.Mmap(-1, 0, piece, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_ANON|unix.MAP_PRIVATE) // aligned, for O_DIRECT
	if err != nil {
		return err
	}
	defer unix.Munmap(buffer)
	at := int64(0)
	return extents(func(offset, n int64) error {
		at = max(at, offset/size*size)
		end := min((offset+n+size-1)/size*size, length)
		if at < end && before != nil {
			if err := before(at, end-at); err != nil {
				return err
			}
		}
		for at < end {
			data := buffer[:min(piece, end-at)]
			if n, err := from.ReadAt(data, at); n < len(data) {
				return fmt.Errorf("read %d bytes at offset %d: %w", len(data), at, err)
			}
			if _, err := to.WriteAt(data, at); err != nil || ctx.Err() != nil {
				return errors.Join(err, ctx.Err())
			}
			at += int64(len(data))
		}
		return nil
	})
}

// A File is a raw image or a block device.
type File struct {
	*os.File
	device, written bool
	unflushed       int64 // bytes
}

// OpenFile opens a raw volume. A device is read past the page cache, which does not see what a
// file system on it has written.
func OpenFile(path string, write bool) (*File, error) {
	info, err := os.Stat(path)
	if err != nil {
		return nil, err
	}
	f, flags := &File{device: info.Mode()&os.ModeDevice != 0, written: write}, os.O_RDONLY
	if write {
		flags = os.O_RDWR
	} else if f.device {
		flags |= unix.O_DIRECT
	}
	f.File, err = os.OpenFile(path, flags, 0)
	return f, err
}

// Length returns the size in bytes.
func (f *File) Length() (int64, error) { return f.Seek(0, io.SeekEnd) }

// Data names the ranges that are not holes.
func (f *File) Data(tell func(offset, length int64) error) error {
	length, err := f.Length()
	for at := int64(0); err == nil && at < length; {
		start, e1 := f.Seek(at, unix.SEEK_DATA)
		if errors.Is(e1, unix.ENXIO) {
			break
		}
		end, e2 := f.Seek(start, unix.SEEK_HOLE)
		if e1 != nil || e2 != nil || end <= start { // the file system does not tell
			start, end = at, length
		}
		err, at = tell(start, end-start), end
	}
	return err
}

// writeBackEvery is after how many bytes the kernel is asked to begin writing. The guests on the same
// disk then never wait behind much more than that, and a flush is quick.
const writeBackEvery = 8 << 20

// writeBack counts the bytes of a write, and from time to time waits for the earlier ones. The kernel
// reports a failed write only once, so Close would not learn of an error that appears here.
func (f *File) writeBack(length int) (err error) {
	before := f.unflushed
	switch f.unflushed += int64(length); {
	case f.unflushed > replica.FlushEvery:
		err = f.Flush()
	case f.unflushed/writeBackEvery > before/writeBackEvery:
		err = unix.SyncFileRange(int(f.Fd()), 0, 0, unix.SYNC_FILE_RANGE_WAIT_BEFORE|unix.SYNC_FILE_RANGE_WRITE)
	}
	if err != nil {
		return &os.PathError{Op: "write", Path: f.Name(), Err: err}
	}
	return nil
}

// WriteAt writes a piece.
func (f *File) WriteAt(data []byte, offset int64) (int, error) {
	if err := f.writeBack(len(data)); err != nil {
		return 0, err
	}
	return f.File.WriteAt(data, offset)
}

// Write writes a piece at the file's position.
func (f *File) Write(data []byte) (int, error) {
	if err := f.writeBack(len(data)); err != nil {
		return 0, err
	}
	return f.File.Write(data)
}

// ZeroAt makes a range read as zeros, and frees its space if the storage can.
func (f *File) ZeroAt(offset, length int64) error {
	if unix.Fallocate(int(f.Fd()), unix.FALLOC_FL_PUNCH_HOLE|unix.FALLOC_FL_KEEP_SIZE, offset, length) == nil {
		return nil
	}
	for end := offset + length; offset < end; offset += piece {
		if _, err := f.WriteAt(zeros[:min(piece, end-offset)], offset); err != nil {
			return err
		}
	}
	return nil
}

// Reserve allocates a range without changing what it reads as, so that a write to it needs no new space.
func (f *File) Reserve(offset, length int64) error {
	if f.device {
		return nil
	}
	if err := unix.Fallocate(int(f.Fd()), unix.FALLOC_FL_KEEP_SIZE, offset, length); !errors.Is(err, unix.EOPNOTSUPP) {
		return err
	}
	return nil
}

// Flush makes the writes durable.
func (f *File) Flush() error {
	f.unflushed = 0
	return unix.Fdatasync(int(f.Fd()))
}

// Close syncs what was written, and closes the file.
func (f *File) Close() (err error) {
	if f.written {
		err = f.Sync()
	}
	return errors.Join(err, f.File.Close())
}
