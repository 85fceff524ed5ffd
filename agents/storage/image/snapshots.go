package image

import "encoding/binary"

// maxSnapshots is how many a qcow2 image may have.
const maxSnapshots = 65536

// Snapshots returns the names of those inside a qcow2 image. Its header has their number at
// byte 60, and behind that where their table is. Each entry of that is, all big-endian:
//
//	12 bytes, u16 size of the ID, u16 size of the name, 20 bytes, u32 size of further data
//
// and then that data, the ID and the name, up to a multiple of eight bytes.
func Snapshots(path string) (names []string, err error) {
	f, err := open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	head, be := make([]byte, 72), binary.BigEndian
	if err := readAt(f, head, 0); err != nil {
		return nil, err
	}
	count, at := be.Uint32(head[60:]), int64(be.Uint64(head[64:]))
	if count > maxSnapshots {
		return nil, ErrFormat
	}
	for entry := make([]byte, 40); len(names) < int(count); {
		if err := readAt(f, entry, at); err != nil {
			return nil, err
		}
		name := make([]byte, be.Uint16(entry[14:]))
		at += int64(len(entry)) + int64(be.Uint32(entry[36:])) + int64(be.Uint16(entry[12:]))
		if err := readAt(f, name, at); err != nil {
			return nil, err
		}
		names, at = append(names, string(name)), (at+int64(len(name))+7)&^7
	}
	return names, nil
}
