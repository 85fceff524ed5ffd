// Package varstore edits the UEFI variable store of EDK II firmware (OVMF, AAVMF) offline, in
// memory.
//
// It implements the firmware volume, authenticated variables, Secure Boot signature lists, and the
// journal that replaces a store atomically.
package varstore

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
)

// Vendors of variables, as a GUID is stored.
const (
	Global   = "\x61\xdf\xe4\x8b\xca\x93\xd2\x11\xaa\x0d\x00\xe0\x98\x03\x2b\x8c" // 8be4df61-93ca-11d2-aa0d-00e098032b8c
	Security = "\xcb\xb2\x19\xd7\x3a\x3d\x96\x45\xa3\xbc\xda\xd0\x0e\x67\x65\x6f" // d719b2cb-3d3a-4596-a3bc-dad00e67656f

	SecureBootSetting = "\xc7\x0b\xa3\xf0\x08\xaf\x56\x45\x99\xc4\x00\x10\x09\xc9\x3a\x44" // f0a30bc7-af08-4556-99c4-001009c93a44
)

// A firmware volume begins with its header, which the store of variables follows.
const (
	volumeKind      = "\x8d\x2b\xf1\xff\x96\x76\x8b\x4c\xa9\x85\x27\x47\x07\x5b\x4f\x50" // fff12b8d-7696-4c8b-a985-2747075b4f50
	storeKind       = "\x78\x2c\xf3\xaa\x7b\x94\x9a\x43\xa1\x80\x2e\x14\x4e\xc3\x77\x92" // aaf32c78-947b-439a-a180-2e144ec37792
	volumeMark      = "_FVH"
	volumeHeader    = 72 // bytes, with a map of one kind of blocks
	storeHeader     = 28
	storeIsReady    = "\x5a\xfe" // formatted, healthy
	erased          = 0xff       // flash that holds nothing
	smallestVolume  = volumeHeader + storeHeader
	offsetKind      = 16 // in the volume's header
	offsetLength    = 32
	offsetMark      = 40
	offsetHeader    = 48
	offsetBlockSize = 60
)

// MaxSize is more than any volume of variables has, in bytes. What follows it in
// its image is filling.
const MaxSize = 4 << 20

var errLayout = errors.New("the EFI disk has no UEFI variable store, or its layout is unknown")

// A Write puts bytes at an offset of the image.
type Write struct {
	Offset int64
	Data   []byte
}

// A Store is the content of an image while it is changed.
type Store struct {
	image   []byte // from the start of the firmware volume to its end
	begin   int    // of the first variable
	end     int    // of the room for variables
	block   int    // size of those that flash is erased in
	queue   journal
	changed bool    // since the last Commit
	writes  []Write // that are due before that
}

// SizeOf returns the size in bytes that the store at the start of an image says it has, or 0 if
// the image begins with no store.
func SizeOf(image []byte) int {
	if len(image) < smallestVolume || string(image[offsetKind:offsetKind+16]) != volumeKind || string(image[offsetMark:offsetMark+4]) != volumeMark {
		return 0
	}
	if length := binary.LittleEndian.Uint64(image[offsetLength:]); length <= MaxSize {
		return int(length)
	}
	return 0
}

// Open reads a store from the start of an image.
func Open(image []byte) (*Store, error) {
	length := SizeOf(image)
	if length == 0 {
		return nil, errLayout
	}
	header := int(binary.LittleEndian.Uint16(image[offsetHeader:]))
	if length > len(image) || header+storeHeader > length {
		return nil, errLayout
	}
	s := &Store{image: bytes.Clone(image[:length]), begin: align(header + storeHeader), block: int(binary.LittleEndian.Uint32(image[offsetBlockSize:]))}
	store := s.image[header:]
	if string(store[:16]) != storeKind || string(store[20:22]) != storeIsReady {
		return nil, errLayout
	}
	size := int(binary.LittleEndian.Uint32(store[16:]))
	s.end = header + size
	if size < storeHeader || s.end > len(s.image) || s.block < 1 || s.end%s.block != 0 {
		return nil, errLayout
	}
	if err := s.openJournal(); err != nil {
		return nil, err
	}
	_, _, err := s.variables()
	return s, err
}

// Image returns the changed content.
func (s *Store) Image() []byte { return s.image }

// put changes the content, and notes that the image has to follow.
func (s *Store) put(at int, data ...byte) {
	copy(s.image[at:], data)
	s.writes = append(s.writes, Write{int64(at), bytes.Clone(data)})
}

// align returns the next place where a header may begin.
func align(at int) int { return (at + 3) &^ 3 }

// number reads one that has to be in the image.
func (s *Store) number(at int) (int, error) {
	n := binary.LittleEndian.Uint64(s.image[at:])
	if n > uint64(len(s.image)) {
		return 0, fmt.Errorf("UEFI variable store: the value %d at offset %#x is out of range", n, at)
	}
	return int(n), nil
}
