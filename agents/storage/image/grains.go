package image

import (
	"encoding/binary"
	"errors"
	"io"
	"math"
)

// A grainLayout says where a sparse VMDK extent has its data: a directory points to tables, and
// those point to grains. Offsets and sizes are in sectors.
type grainLayout struct {
	capacity, grainSize  uint64
	directory            uint64
	tables, tableEntries uint64
	entryBytes           uint64
	isCompressed         bool
	// tableAt and grainAt decode an entry. They return 0 if it points to nothing.
	tableAt, grainAt func(entry []byte) uint64
}

// QEMU's limits.
const maxGrainSize, maxTableEntries, maxDirectoryBytes = 1 << 21, 4096, 128 << 20

// readGrainLayout understands the extents of Workstation and of appliances (KDMV), and the snapshots of
// ESXi on VMFS 5 (COWD) and on VMFS 6 (seSparse).
func readGrainLayout(head []byte) (grainLayout, error) {
	u32 := func(offset int) uint64 { return uint64(binary.LittleEndian.Uint32(head[offset:])) }
	u64 := func(offset int) uint64 { return binary.LittleEndian.Uint64(head[offset:]) }
	l := grainLayout{entryBytes: 4, tableAt: sectorEntry, grainAt: sectorEntry}
	switch string(head[:4]) {
	case "KDMV":
		l.capacity, l.grainSize, l.tableEntries, l.directory = u64(12), u64(20), u32(44), u64(56)
		l.isCompressed = u32(8)&(1<<16) != 0
	case "COWD":
		l.capacity, l.grainSize, l.tableEntries, l.directory = u32(12), u32(16), 4096, u32(20)
	case "\xbe\xba\xfe\xca":
		l.capacity, l.grainSize, l.tableEntries, l.directory, l.entryBytes = u64(16), u64(24), u64(32)*sector/8, u64(128), 8
		l.tableAt = func(entry []byte) uint64 {
			if e := binary.LittleEndian.Uint64(entry); e>>60 == 1 {
				return u64(144) + e&math.MaxUint32*u64(32)
			}
			return 0
		}
		l.grainAt = func(entry []byte) uint64 {
			if e := binary.LittleEndian.Uint64(entry); e>>60 == 3 { // the low 12 bits of the index come first
				return u64(192) + (e>>48&0xfff|e&(1<<48-1)<<12)*u64(24)
			}
			return 0
		}
	}
	if l.grainSize == 0 || l.grainSize > maxGrainSize || l.tableEntries == 0 || l.tableEntries > maxTableEntries {
		return l, ErrFormat
	}
	perTable := l.grainSize * l.tableEntries
	if l.capacity/perTable > maxDirectoryBytes/l.entryBytes {
		return l, ErrFormat
	}
	l.tables = (l.capacity + perTable - 1) / perTable
	return l, nil
}

// sectorEntry decodes an entry that is an offset, in which 0 and 1 stand for no data.
func sectorEntry(entry []byte) uint64 {
	if offset := binary.LittleEndian.Uint32(entry); offset > 1 {
		return uint64(offset)
	}
	return 0
}

// dataEnd returns how many sectors the file must have to hold all grains.
func (l grainLayout) dataEnd(f io.ReaderAt) (end uint64, err error) {
	directory, table := make([]byte, l.tables*l.entryBytes), make([]byte, l.tableEntries*l.entryBytes)
	if _, err := f.ReadAt(directory, int64(l.directory)*sector); err != nil {
		return 0, err
	}
	for t := range l.tables {
		at := l.tableAt(directory[t*l.entryBytes:])
		if at == 0 {
			continue
		}
		if _, err := f.ReadAt(table, int64(at)*sector); err != nil {
			return 0, err
		}
		for g := range l.tableEntries {
			at, position := l.grainAt(table[g*l.entryBytes:]), (t*l.tableEntries+g)*l.grainSize
			switch {
			case at == 0 || position >= l.capacity:
			case l.isCompressed: // QEMU reports a grain that it cannot decompress
				end = max(end, at+1)
			default:
				end = max(end, at+min(l.grainSize, l.capacity-position))
			}
		}
	}
	return end, nil
}

// isTruncatedVMDK reports whether the tables of a sparse extent point beyond the end of its file.
func isTruncatedVMDK(path string) (bool, error) {
	f, err := open(path)
	if err != nil {
		return false, err
	}
	defer f.Close()
	head, err := readHead(f, sector)
	if err != nil {
		return false, err
	}
	l, err := readGrainLayout(head)
	if err != nil || l.directory == math.MaxUint64 { // it is found by a footer, without which QEMU refuses the image
		return false, err
	}
	end, err := l.dataEnd(f)
	if errors.Is(err, io.EOF) {
		return true, nil
	}
	if err != nil {
		return false, err
	}
	now, err := open(path) // a running VM may have extended the file while its tables were read
	if err != nil {
		return false, err
	}
	defer now.Close()
	return end > uint64(now.size+sector-1)/sector, nil
}
