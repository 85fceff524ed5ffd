package database

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
)

// Sizes of a write-ahead log, whose form is part of SQLite's file format.
const (
	walHeader   = 32
	frameHeader = 24
	walMagic    = 0x377f0682 // the last bit says that sums are over big-endian words
)

// A walReader reads the frames of a write-ahead log. Each has a checksum over itself and
// that of the frame before, so those after a damaged one can be proved as well.
type walReader struct {
	f     *os.File
	order binary.ByteOrder
	page  int
	salt  [8]byte
	sum   [2]uint32 // of the frame before
	frame []byte    // the last one, with its header
}

// openLog reads the header. It returns nil if the file holds nothing that SQLite
// would read.
func openLog(path string) (*walReader, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	header := make([]byte, walHeader)
	if _, err := io.ReadFull(f, header); err != nil {
		return nil, errors.Join(f.Close(), ignoreEnd(err))
	}
	r := &walReader{f: f, order: binary.LittleEndian, page: int(binary.BigEndian.Uint32(header[8:]))}
	magic := binary.BigEndian.Uint32(header)
	if magic&1 != 0 {
		r.order = binary.BigEndian
	}
	r.add(header[:24])
	whole := magic&^1 == walMagic && r.sum == sumsAt(header[24:]) && r.page >= 512 && r.page <= 65536
	if !whole {
		return nil, errors.Join(f.Close(), damaged("the head of the write-ahead log %s", path))
	}
	copy(r.salt[:], header[16:24])
	r.frame = make([]byte, frameHeader+r.page)
	return r, nil
}

func ignoreEnd(err error) error {
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return nil
	}
	return err
}

func sumsAt(b []byte) [2]uint32 {
	return [2]uint32{binary.BigEndian.Uint32(b), binary.BigEndian.Uint32(b[4:])}
}

// add continues the checksum.
func (r *walReader) add(b []byte) {
	for ; len(b) >= 8; b = b[8:] {
		r.sum[0] += r.order.Uint32(b) + r.sum[1]
		r.sum[1] += r.order.Uint32(b[4:]) + r.sum[0]
	}
}

// next reads a frame. It reports whether the frame is as it was written, and whether it
// is of this log and not left over from one before; the error is io.EOF at the end.
func (r *walReader) next() (whole, own bool, err error) {
	if _, err := io.ReadFull(r.f, r.frame); err != nil {
		return false, false, io.EOF
	}
	r.add(r.frame[:8])
	r.add(r.frame[frameHeader:])
	stored := sumsAt(r.frame[16:])
	whole = r.sum == stored
	r.sum = stored
	return whole, [8]byte(r.frame[8:16]) == r.salt, nil
}

// commits reports whether the last frame ends a transaction.
func (r *walReader) commits() bool { return binary.BigEndian.Uint32(r.frame[4:]) != 0 }

// lookAtLog refuses a write-ahead log that goes on after a damaged frame. A power cut
// leaves one transaction in pieces, the last one; whatever follows was synced after it.
func lookAtLog(path string) error {
	r, err := openLog(path)
	if err != nil || r == nil {
		return err
	}
	defer r.f.Close()
	bad, commits := 0, 0 // the first frame that is not whole, and transactions after it
	for n := 1; ; n++ {
		whole, own, err := r.next()
		switch {
		case errors.Is(err, io.EOF):
			return nil
		case err != nil:
			return fmt.Errorf("%s: %w", path, err)
		case bad == 0 && !(whole && own):
			bad = n // or this log has started over, and what follows is of the one before
		case bad > 0 && whole && own && r.commits():
			if commits++; commits > 1 {
				return damaged("frame %d of the write-ahead log %s, which has valid frames after it", bad, path)
			}
		}
	}
}
