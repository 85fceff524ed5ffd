package image

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"

	"etcpve/cfs/format/lazyregexp"
)

// A Reference is another file that the header of an image names, and that QEMU opens with it.
type Reference struct {
	Name    string // as recorded
	Format  string // as recorded; "" if QEMU has to guess
	Backing bool   // it is the image below; else it holds the data of this one
}

// References returns what the header of an image names, without opening any of it. An image that
// is too damaged for QEMU to open names nothing.
func References(path, format string) ([]Reference, error) {
	if format != "qcow2" && format != "vmdk" {
		return nil, nil
	}
	f, err := open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	if format == "qcow2" {
		return qcow2References(f)
	}
	return vmdkReferences(f)
}

// readHead returns the first bytes of a file, padded with zeros as QEMU reads them.
func readHead(f io.ReaderAt, size int) ([]byte, error) {
	head := make([]byte, size)
	_, err := f.ReadAt(head, 0)
	if errors.Is(err, io.EOF) {
		err = nil
	}
	return head, err
}

// qcow2References reads the first cluster, which has the name of the backing file and, behind the
// header, extensions of the form u32 type, u32 length, data padded to eight bytes.
func qcow2References(f io.ReaderAt) (all []Reference, err error) {
	const (
		minClusterBits, maxClusterBits = 9, 21
		backingFormat, dataFileName    = 0xe2792aca, 0x44415441
	)
	be := binary.BigEndian
	head, err := readHead(f, 1<<minClusterBits)
	bits := be.Uint32(head[20:])
	if err != nil || !bytes.HasPrefix(head, []byte("QFI\xfb")) || bits < minClusterBits || bits > maxClusterBits {
		return nil, err
	}
	if head, err = readHead(f, 1<<bits); err != nil {
		return nil, err
	}
	text := func(offset, length uint64) string {
		rest := head[min(offset, uint64(len(head))):]
		name, _, _ := bytes.Cut(rest[:min(length, uint64(len(rest)))], []byte{0})
		return string(name)
	}
	at, end := uint64(72), uint64(len(head))
	if be.Uint32(head[4:]) >= 3 {
		at = uint64(be.Uint32(head[100:]))
	}
	backing := Reference{Backing: true}
	if offset := be.Uint64(head[8:]); offset != 0 {
		backing.Name, end = text(offset, uint64(be.Uint32(head[16:]))), min(offset, end)
	}
	for at+8 <= end && be.Uint32(head[at:]) != 0 {
		kind, length := be.Uint32(head[at:]), uint64(be.Uint32(head[at+4:]))
		switch kind {
		case backingFormat:
			backing.Format = text(at+8, length)
		case dataFileName:
			all = append(all, Reference{Name: text(at+8, length), Format: "raw"})
		}
		at += 8 + (length+7)&^7
	}
	if backing.Name != "" {
		all = append(all, backing)
	}
	return all, nil
}

// These match at least what QEMU takes from a descriptor: it finds the parent anywhere, even in a
// comment, and lets an extent span lines.
var (
	vmdkParent = lazyregexp.New(`(?s)parentFileNameHint..([^"\x00]+)`)
	vmdkExtent = lazyregexp.New(`RW[\s\v]+[-+]?\d+[\s\v]*([A-Z]+)[\s\v]*"([^"\r\n]+)`)
)

// vmdkReferences reads the descriptor. A sparse extent with a capacity holds its own data, and
// QEMU looks for its parent in the twenty sectors behind the header, wherever that says the
// descriptor is.
func vmdkReferences(f io.ReaderAt) (all []Reference, err error) {
	text, err := readHead(f, maxDescriptor)
	if err != nil {
		return nil, err
	}
	extents := vmdkExtent.FindAllSubmatch(text, -1)
	if bytes.HasPrefix(text, []byte("KDMV")) {
		if _, err := vmdk(f); errors.Is(err, ErrElsewhere) {
			return nil, err
		}
		text, _, _ = bytes.Cut(text[sector:21*sector], []byte{0})
		extents = nil
	}
	for _, extent := range extents {
		format := "vmdk"
		if kind := string(extent[1]); kind == "FLAT" || kind == "VMFS" {
			format = "raw"
		}
		all = append(all, Reference{Name: string(extent[2]), Format: format})
	}
	if parent := vmdkParent.FindSubmatch(text); parent != nil {
		all = append(all, Reference{Name: string(parent[1]), Backing: true})
	}
	return all, nil
}
