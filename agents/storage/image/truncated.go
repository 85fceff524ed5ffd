package image

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
)

// IsTruncated reports whether the tables of a qcow2 image point beyond the end of its file. QEMU reads
// zeros there without an error. The image may be in use.
func IsTruncated(path string) (bool, error) {
	f, err := open(path)
	if err != nil {
		return false, err
	}
	defer f.Close()
	t, err := readTables(f)
	if err != nil {
		return false, err
	}
	last := int64(0)
	err = t.eachDataCluster(math.MaxInt64, func(offset int64) { last = max(last, offset) })
	if err == nil {
		_, err = f.ReadAt(make([]byte, 1), last) // after the tables, which QEMU writes after the data
	}
	if errors.Is(err, io.EOF) {
		return true, nil
	}
	return false, err
}

// qcow2Tables locates the tables of an image's present state.
type qcow2Tables struct {
	file                  file
	diskSize, clusterSize int64
	l1Offset              int64
	l1Entries             uint32 // 0 for an image with subclusters or a separate data file
}

const qcow2OffsetMask = 0x00fffffffffffe00

func readTables(f file) (qcow2Tables, error) {
	const (
		dataFile, extendedL2 = 1 << 2, 1 << 4 // incompatible features
		maxL1Entries         = 4 << 20
	)
	head, err := readHead(f, 80)
	be := binary.BigEndian
	bits, entries := be.Uint32(head[20:]), be.Uint32(head[36:])
	if err != nil || string(head[:4]) != "QFI\xfb" || bits < 9 || bits > 21 || entries > maxL1Entries {
		return qcow2Tables{}, errors.Join(err, ErrFormat)
	}
	if be.Uint32(head[4:]) >= 3 && be.Uint64(head[72:])&(dataFile|extendedL2) != 0 {
		entries = 0
	}
	return qcow2Tables{f, int64(be.Uint64(head[24:])), 1 << bits, int64(be.Uint64(head[40:]) & qcow2OffsetMask), entries}, nil
}

// l2Offsets returns where the L2 tables are, in the order of the disk; 0 for one that is not allocated.
func (t qcow2Tables) l2Offsets() (all []int64, err error) {
	l1 := make([]byte, 8*t.l1Entries)
	if _, err := t.file.ReadAt(l1, t.l1Offset); err != nil {
		return nil, err
	}
	for entry := range slices.Chunk(l1, 8) {
		all = append(all, int64(binary.BigEndian.Uint64(entry)&qcow2OffsetMask))
	}
	return all, nil
}

// eachDataCluster visits the offsets of the uncompressed data that the tables point at for the first bytes of the disk.
func (t qcow2Tables) eachDataCluster(bytes int64, visit func(offset int64)) error {
	const compressed, zeroed = 1 << 62, 1
	tables, err := t.l2Offsets()
	l2 := make([]byte, t.clusterSize)
	for i, table := range tables {
		if table == 0 {
			continue
		}
		if _, err := t.file.ReadAt(l2, table); err != nil {
			return err
		}
		inDisk := int64(i) * (t.clusterSize / 8) * t.clusterSize
		for rest := l2; len(rest) > 0 && inDisk < bytes; rest, inDisk = rest[8:], inDisk+t.clusterSize {
			if entry := binary.BigEndian.Uint64(rest); entry != 0 && entry&(compressed|zeroed) == 0 {
				visit(int64(entry & qcow2OffsetMask))
			}
		}
	}
	return err
}

// CheckComplete refuses an image that has lost its end, or that depends on one. A copy would have zeros
// in the place of the missing data. Other faults are left to QEMU, which also finds this one in vhd and vhdx.
func CheckComplete(path, format string, below []Dependency) error {
	checks := map[string]func(string) (bool, error){"qcow2": IsTruncated, "vmdk": isTruncatedVMDK, "vdi": isTruncatedVDI}
	for _, d := range append([]Dependency{{Path: path, Format: format}}, below...) {
		check := checks[d.Format]
		if check == nil || d.Path == "" || d.Socket {
			continue
		}
		if isTruncated, _ := check(d.Path); isTruncated {
			return fmt.Errorf("the image '%s' is truncated: part of its data lies beyond the end of the file", d.Path)
		}
	}
	return nil
}

// isTruncatedVDI compares the size of the file with the number of blocks in its header.
func isTruncatedVDI(path string) (bool, error) {
	const dataOffset, blockSize, allocatedBlocks = 0x158, 0x178, 0x184
	f, err := open(path)
	if err != nil {
		return false, err
	}
	defer f.Close()
	head := make([]byte, sector)
	if err := readAt(f, head, 0); err != nil {
		return false, err
	}
	field := func(offset int) uint64 { return uint64(binary.LittleEndian.Uint32(head[offset:])) }
	return uint64(f.size) < field(dataOffset)+field(allocatedBlocks)*field(blockSize), nil
}
