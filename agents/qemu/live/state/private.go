package state

import (
	"bytes"
	"encoding/binary"
	"io"
)

// privateSection is what Proxmox's QEMU adds to every stream, and at which any other QEMU exits. It holds
// only the state of incremental backups to Proxmox Backup Server.
const privateSection = "pbs-state"

// Markers in a migration stream.
const (
	streamMagic = "QEVM"

	markStart         = 0x01 // the first part of a section
	markSubsection    = 0x05
	markConfiguration = 0x07
	markCommand       = 0x08
	markFooter        = 0x7e
	footerBytes       = 5

	ramHasBlocks = 0x004
	ramEnd       = 0x010
	ramSync      = 0x200 // with several connections
	ramFlags     = 0xfff

	bitmapEnd     = 0x01
	bitmapHasName = 0x04
	bitmapHasNode = 0x08
	bitmapStart   = 0x10
)

// maxHead is how many bytes are searched. The start sections of a VM have a few thousand.
const maxHead = 1 << 20

// WithoutPrivateSection returns a writer that passes a migration stream on without the section that only
// Proxmox's QEMU knows. Other streams, such as multifd's, pass unchanged.
//
// It searches only the start sections, because the guest controls what follows them. It holds back no more
// than the header of a section: the source may send the rest only after the target has acted on the beginning.
func WithoutPrivateSection(to io.Writer) io.Writer { return &sectionFilter{to: to} }

type sectionFilter struct {
	to      io.Writer
	head    []byte // the stream so far, until isKnown
	passed  int    // bytes of head that have been written
	isKnown bool   // whether and where the stream has the section
	toDrop  uint64 // bytes of the section that are still to come
}

func (f *sectionFilter) Write(p []byte) (int, error) {
	rest := p
	if !f.isKnown {
		f.head = append(f.head, p...)
		s := scanner{data: f.head}
		s.scan()
		if err := f.pass(f.head[f.passed:s.clear]); err != nil {
			return 0, err
		}
		if f.passed = s.clear; s.isShort && len(f.head) < maxHead {
			return len(p), nil
		}
		rest, f.head, f.isKnown, f.toDrop = f.head[s.clear:], nil, true, s.private
	}
	dropped := min(f.toDrop, uint64(len(rest)))
	f.toDrop -= dropped
	if err := f.pass(rest[dropped:]); err != nil {
		return 0, err
	}
	return len(p), nil
}

func (f *sectionFilter) pass(p []byte) (err error) {
	if len(p) > 0 {
		_, err = f.to.Write(p)
	}
	return err
}

// A scanner reads the beginning of a stream. After the end of its data, all that it reads is zero.
type scanner struct {
	data []byte
	at   int

	clear   int    // bytes before the private section, or before what may yet become it
	private uint64 // bytes of that section, if it was found
	isShort bool   // more data is needed
}

// scan stops at the private section, at the end of the data, and at anything that it does not know.
func (s *scanner) scan() {
	s.clear = len(s.data)
	if string(s.take(len(streamMagic))) != streamMagic {
		return
	}
	s.take(4) // the version
	for isKnown := true; isKnown && !s.isShort; {
		switch s.number(1) {
		case markConfiguration:
			s.take(int(min(s.number(4), maxHead))) // the machine's name
		case markSubsection:
			isKnown = s.configurationSubsection()
		case markCommand:
			s.take(2)
			s.take(int(s.number(2)))
		case markStart:
			isKnown = s.startSection()
		default:
			isKnown = false
		}
	}
}

func (s *scanner) configurationSubsection() (isKnown bool) {
	size, isKnown := map[string]int{"configuration/target-page-bits": 4, "configuration/uuid": 16}[s.name()]
	if isKnown {
		s.take(4 + size) // after its version
	}
	return isKnown
}

// startSection reads a section after its marker, and reports whether the scan goes on behind it.
func (s *scanner) startSection() (goesOn bool) {
	begin := s.at - 1
	s.take(4) // its ID
	name := s.name()
	if s.isShort {
		s.clear = begin
		return false
	}
	s.take(8) // its instance and version
	switch name {
	case privateSection:
		s.clear = begin
		if size := s.number(8); !s.isShort && size < 1<<62 {
			s.private = uint64(s.at-begin) + size + footerBytes
		}
		return false
	case "ram":
		return s.ramBlocks() && s.footer()
	case "dirty-bitmap":
		return s.bitmapNames() && s.footer()
	}
	return false
}

// ramBlocks reads the total size of the memory, and the names and sizes that add up to it.
func (s *scanner) ramBlocks() (isKnown bool) {
	word := s.number(8)
	if word&ramFlags != ramHasBlocks {
		return false
	}
	for left := word &^ ramFlags; left > 0; {
		s.name()
		size := s.number(8)
		if size == 0 || size > left {
			return false
		}
		left -= size
	}
	if word = s.number(8); word == ramSync {
		word = s.number(8)
	}
	return word == ramEnd
}

func (s *scanner) bitmapNames() (isKnown bool) {
	for {
		flags := s.number(1)
		if flags&^(bitmapHasNode|bitmapHasName) != bitmapStart {
			return flags == bitmapEnd
		}
		if flags&bitmapHasNode != 0 {
			s.name()
		}
		if flags&bitmapHasName != 0 {
			s.name()
		}
		s.take(5) // its granularity and flags
	}
}

func (s *scanner) footer() bool { return bytes.HasPrefix(s.take(footerBytes), []byte{markFooter}) }

func (s *scanner) take(n int) []byte {
	if s.isShort = s.isShort || n > len(s.data)-s.at; s.isShort {
		return nil
	}
	s.at += n
	return s.data[s.at-n : s.at]
}

// number reads a big-endian number of n bytes.
func (s *scanner) number(n int) uint64 {
	var word [8]byte
	copy(word[8-n:], s.take(n))
	return binary.BigEndian.Uint64(word[:])
}

func (s *scanner) name() string { return string(s.take(int(s.number(1)))) }
