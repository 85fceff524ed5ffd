package image

import (
	"encoding/binary"
	"fmt"
	"slices"
)

// maxSnapshots is how many a qcow2 image may have.
const maxSnapshots = 65536

// A Snapshot is one inside a qcow2 image.
type Snapshot struct {
	Size int64 // the virtual size of the image at that time, in bytes

	l1Offset  uint64
	l1Entries uint32
}

// Snapshots returns the names of those inside a qcow2 image.
func Snapshots(path string) ([]string, error) {
	names, _, err := readSnapshots(path)
	return names, err
}

// FindSnapshot looks up a snapshot inside a qcow2 image.
func FindSnapshot(path, name string) (Snapshot, error) {
	names, all, err := readSnapshots(path)
	if err != nil {
		return Snapshot{}, err
	}
	i := slices.Index(names, name)
	if i < 0 {
		return Snapshot{}, fmt.Errorf("%s: snapshot '%s' does not exist", path, name)
	}
	return all[i], nil
}

// SelectIn changes a copy of the image's first sector so that a reader takes the snapshot for the
// current state. An image with that header must not be written.
func (s Snapshot) SelectIn(header []byte) {
	be := binary.BigEndian
	be.PutUint64(header[24:], uint64(s.Size))
	be.PutUint32(header[36:], s.l1Entries)
	be.PutUint64(header[40:], s.l1Offset)
	clear(header[60:72]) // the snapshot table
	if version := be.Uint32(header[4:]); version >= 3 {
		header[95] &^= 1 // dirty bitmaps, which have the current size
	}
}

// readSnapshots reads the snapshot table of a qcow2 image. Its header has their number at
// byte 60, and behind that where their table is. Each entry of that is, all big-endian:
//
//	u64 offset and u32 entries of the L1 table, u16 size of the ID, u16 size of the name, 20 bytes, u32 size of further data
//
// and then that data, the ID and the name, up to a multiple of eight bytes. The second u64 of the
// data is the virtual size; a snapshot without it has the size of the image.
func readSnapshots(path string) (names []string, all []Snapshot, err error) {
	f, err := open(path)
	if err != nil {
		return nil, nil, err
	}
	defer f.Close()
	head, be := make([]byte, 72), binary.BigEndian
	if err := readAt(f, head, 0); err != nil {
		return nil, nil, err
	}
	count, at := be.Uint32(head[60:]), int64(be.Uint64(head[64:]))
	if count > maxSnapshots {
		return nil, nil, ErrFormat
	}
	for entry := make([]byte, 40); len(names) < int(count); {
		if err := readAt(f, entry, at); err != nil {
			return nil, nil, err
		}
		size := slices.Clone(head[24:32])
		if be.Uint32(entry[36:]) >= 16 {
			if err := readAt(f, size, at+int64(len(entry))+8); err != nil {
				return nil, nil, err
			}
		}
		all = append(all, Snapshot{Size: int64(be.Uint64(size)), l1Offset: be.Uint64(entry), l1Entries: be.Uint32(entry[8:])})
		name := make([]byte, be.Uint16(entry[14:]))
		at += int64(len(entry)) + int64(be.Uint32(entry[36:])) + int64(be.Uint16(entry[12:]))
		if err := readAt(f, name, at); err != nil {
			return nil, nil, err
		}
		names, at = append(names, string(name)), (at+int64(len(name))+7)&^7
	}
	return names, all, nil
}
