package pxar

import (
	"archive/tar"
	"bytes"
	"encoding/binary"
	"fmt"
	"strconv"

	"etcpve/agents/kit/fileflags"
)

// What headers have beside the fields of tar, as star(1) and GNU tar call it. They have no key for projects.
const (
	XattrKey   = "SCHILY.xattr."
	FlagsKey   = "SCHILY.fflags"
	ProjectKey = "ETCPVE.project"
	accessKey  = "SCHILY.acl.access"
	defaultKey = "SCHILY.acl.default"
)

func setFlags(h *tar.Header, flags uint64) {
	if flags == 0 {
		return
	}
	var set fileflags.Flags
	for flag, stored := range storedFlags {
		if flags&stored != 0 {
			set |= flag
		}
	}
	h.PAXRecords[FlagsKey] = set.String()
}

// describe reads the extended attributes of a file.
func (r *Reader) describe(h *tar.Header) error {
	var lists accessLists
	for all := int64(0); ; {
		kind, size, err := r.head(itemXattr, itemCapability, itemProject, itemUser, itemGroup, itemOwnGroup, itemDefault, itemDefaultUser, itemDefaultGrp)
		if err != nil {
			return err
		}
		if kind == 0 {
			break
		}
		if all += size + headSize; all > 8*largest {
			return damage("a file has too many extended attributes")
		}
		b, err := r.take(size)
		if err != nil {
			return err
		}
		switch kind {
		case itemXattr:
			name, value, ok := bytes.Cut(b, []byte{0})
			if !ok || len(name) == 0 {
				return damage("an extended attribute has no name")
			}
			h.PAXRecords[XattrKey+string(name)] = string(value)
		case itemCapability:
			h.PAXRecords[XattrKey+"security.capability"] = string(b)
		case itemProject:
			if len(b) != 8 {
				return damage("invalid project ID record of %d bytes", len(b))
			}
			h.PAXRecords[ProjectKey] = strconv.FormatUint(binary.LittleEndian.Uint64(b), 10)
		default:
			if err := lists.add(kind, b); err != nil {
				return err
			}
		}
	}
	lists.set(h)
	return nil
}

// An accessList is one while its items come in. The kernel wants its entries in an order.
type accessList struct {
	users, groups             string
	owner, group, other, mask uint64
	there                     bool
}

func (l *accessList) String() string {
	mask := ""
	if l.mask != unsetMask {
		mask = "mask::" + rights(l.mask) + "\n"
	}
	return "user::" + rights(l.owner) + "\n" + l.users + "group::" + rights(l.group) + "\n" + l.groups + mask + "other::" + rights(l.other) + "\n"
}

// accessLists are the two that a directory can have.
type accessLists struct{ access, preset accessList }

func (l *accessLists) add(kind uint64, b []byte) error {
	var n [4]uint64
	size, ok := map[uint64]int{itemOwnGroup: 1, itemDefault: 4}[kind]
	if !ok {
		size = 2
	}
	if len(b) != 8*size {
		return damage("invalid ACL entry of %d bytes", len(b))
	}
	for i := range size {
		n[i] = binary.LittleEndian.Uint64(b[8*i:])
	}
	list := &l.access
	if kind == itemDefault || kind == itemDefaultUser || kind == itemDefaultGrp {
		list = &l.preset
	}
	list.there = true
	switch kind {
	case itemUser, itemDefaultUser:
		list.users += fmt.Sprintf("user:%d:%s\n", n[0], rights(n[1]))
	case itemGroup, itemDefaultGrp:
		list.groups += fmt.Sprintf("group:%d:%s\n", n[0], rights(n[1]))
	case itemOwnGroup:
		list.group = n[0]
	case itemDefault:
		list.owner, list.group, list.other, list.mask = n[0], n[1], n[2], n[3]
	}
	return nil
}

// set writes the lists into a header. The mode has the rest of the first: its group's rights
// are the mask.
func (l *accessLists) set(h *tar.Header) {
	if l.preset.there {
		h.PAXRecords[defaultKey] = l.preset.String()
	}
	if l.access.there {
		mode := uint64(h.Mode)
		l.access.owner, l.access.mask, l.access.other = mode>>6, mode>>3, mode
		h.PAXRecords[accessKey] = l.access.String()
	}
}

// rights writes three bits as acl(5) does.
func rights(bits uint64) string {
	text := []byte("rwx")
	for i := range text {
		if bits&(4>>i) == 0 {
			text[i] = '-'
		}
	}
	return string(text)
}
