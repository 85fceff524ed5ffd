package varstore

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"unicode/utf16"
)

// The header of an authenticated variable. Its times and attributes are never
// changed here: an update that the owner of its key has signed is accepted or
// refused by the time.
const (
	variableMark   = 0x55aa
	variableHeader = 60
	offsetState    = 2
	offsetNameSize = 36
	offsetDataSize = 40
	offsetVendor   = 44
)

// States. Each clears one more bit, as flash can without being erased.
const (
	added   = 0x3f
	leaving = 0x3e // in effect until another one of its name is added
	deleted = 0x3c
)

// unwritten is a size in a header that was not written to its end.
const unwritten = 0xffffffff

// A variable is where one is in the image.
type variable struct{ at, data, end int }

func (s *Store) state(v variable) byte { return s.image[v.at+offsetState] }

// name returns the vendor and the name as they are stored.
func (s *Store) name(v variable) string { return string(s.image[v.at+offsetVendor : v.data]) }

// variables lists all there are, deleted or not, and where the next one has room.
func (s *Store) variables() (all []variable, free int, err error) {
	at := s.begin
	for at+variableHeader <= s.end && binary.LittleEndian.Uint16(s.image[at:]) == variableMark {
		name, data := binary.LittleEndian.Uint32(s.image[at+offsetNameSize:]), binary.LittleEndian.Uint32(s.image[at+offsetDataSize:])
		if name == unwritten || data == unwritten {
			name, data = 0, 0 // the firmware looks behind the header, too
		}
		if end := uint64(at) + variableHeader + uint64(name) + uint64(data); end > uint64(s.end) {
			return nil, 0, fmt.Errorf("UEFI variable store: the variable at offset %#x is truncated", at)
		}
		v := variable{at: at, data: at + variableHeader + int(name)}
		v.end = v.data + int(data)
		all = append(all, v)
		at = min(align(v.end), s.end)
	}
	return all, at, nil
}

// current returns those in effect, in their order.
func (s *Store) current() (all []variable, err error) {
	listed, _, err := s.variables()
	inEffect := map[string]variable{}
	for _, state := range []byte{leaving, added} {
		for _, v := range listed {
			if s.state(v) == state {
				inEffect[s.name(v)] = v
			}
		}
	}
	for _, v := range listed {
		if inEffect[s.name(v)] == v {
			all = append(all, v)
		}
	}
	return all, err
}

func (s *Store) find(vendor, name string) (v variable, ok bool, err error) {
	wanted := []byte(vendor)
	for _, unit := range utf16.Encode([]rune(name + "\x00")) {
		wanted = binary.LittleEndian.AppendUint16(wanted, unit)
	}
	all, err := s.current()
	for _, v := range all {
		if s.name(v) == string(wanted) {
			return v, true, nil
		}
	}
	return v, false, err
}

// Get returns the content of a variable, nil if there is none.
func (s *Store) Get(vendor, name string) ([]byte, error) {
	v, ok, err := s.find(vendor, name)
	if err != nil || !ok {
		return nil, err
	}
	return bytes.Clone(s.image[v.data:v.end]), nil
}

// Set gives a variable that there is another content. Where the store is full,
// those that were deleted make room.
func (s *Store) Set(vendor, name string, data []byte) error {
	old, ok, err := s.find(vendor, name)
	if !ok {
		return errors.Join(err, fmt.Errorf("UEFI variable %s does not exist", name))
	}
	updated := append(bytes.Clone(s.image[old.at:old.data]), data...)
	updated[offsetState] = added
	binary.LittleEndian.PutUint32(updated[offsetDataSize:], uint32(len(data)))
	all, free, err := s.variables()
	if err == nil && free+len(updated) > s.end {
		if err = s.compact(); err == nil {
			all, free, err = s.variables()
		}
	}
	if err != nil {
		return err
	}
	if free+len(updated) > s.end {
		return fmt.Errorf("UEFI variable %s: the store has no space for %d bytes", name, len(data))
	}
	for _, v := range all {
		if state := s.state(v); s.name(v) == string(updated[offsetVendor:old.data-old.at]) && (state == added || state == leaving) {
			s.image[v.at+offsetState] = deleted
		}
	}
	free += copy(s.image[free:], updated)
	copy(s.image[free:s.end], bytes.Repeat([]byte{erased}, s.end-free)) // what a crash has left there is no variable
	s.changed = true
	return nil
}

// compact leaves nothing but what is in effect.
func (s *Store) compact() error {
	all, err := s.current()
	if err != nil {
		return err
	}
	room := bytes.Repeat([]byte{erased}, s.end-s.begin)
	at := 0
	for _, v := range all {
		copy(room[at:], s.image[v.at:v.end])
		at = align(at + v.end - v.at)
	}
	copy(s.image[s.begin:], room)
	return nil
}
