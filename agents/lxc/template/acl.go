package template

import (
	"archive/tar"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"os/user"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"etcpve/agents/storage/datastore/pxar"
)

// An aclEntry is one of an ACL as the kernel keeps it (linux/posix_acl_xattr.h).
type aclEntry struct {
	Tag, Rights uint16
	ID          uint32
}

const aclVersion = "\x02\x00\x00\x00"

// aclTags are the tags of entries without and with a name.
var aclTags = map[string][2]uint16{"user": {0x01, 0x02}, "group": {0x04, 0x08}, "mask": {0x10, 0x10}, "other": {0x20, 0x20}}

// aclIDKinds are the id maps for the entries with a name.
var aclIDKinds = map[uint16]string{0x02: "u", 0x08: "g"}

// setACLs gives a file the ACLs that it has in the archive, and takes away those that it has
// inherited from its directory.
func (t *Target) setACLs(e entry, m member) error {
	for _, kind := range []string{"access", "default"} {
		if kind == "default" && m.Typeflag != tar.TypeDir {
			break
		}
		name := "system.posix_acl_" + kind
		entries, err := t.readACL(m, m.PAXRecords["SCHILY.acl."+kind], m.PAXRecords[pxar.XattrKey+name])
		switch {
		case err != nil:
		case len(entries) == 0:
			if err = e.removeXattr(name); err == unix.ENODATA || err == unix.ENOTSUP {
				err = nil
			}
		default:
			value, _ := binary.Append([]byte(aclVersion), binary.LittleEndian, entries) // their size is fixed
			if err = e.setXattr(name, value); err == unix.ENOTSUP {
				t.lose(m.name, "ACL not set: the volume's file system has no ACLs")
				err = nil
			}
		}
		if err != nil {
			return fmt.Errorf("%s ACL: %w", kind, err)
		}
	}
	return nil
}

// readACL reads an ACL from its text, or from its attribute as image layers have it. An entry for
// an unknown user or group is left out.
func (t *Target) readACL(m member, text, attribute string) (mapped []aclEntry, err error) {
	var entries []aclEntry
	if raw, ok := strings.CutPrefix(attribute, aclVersion); ok && text == "" {
		entries = make([]aclEntry, len(raw)/8)
		_, _ = binary.Decode([]byte(raw), binary.LittleEndian, entries) // they fit by their number
	}
	for line := range strings.FieldsFuncSeq(text, func(r rune) bool { return r == ',' || r == '\n' }) {
		entry, err := parseACLEntry(line)
		switch {
		case errors.Is(err, errUnknownName):
			t.lose(m.name, "ACL entry skipped: "+err.Error())
		case err != nil:
			return nil, err
		default:
			entries = append(entries, entry)
		}
	}
	for _, entry := range entries {
		if kind, named := aclIDKinds[entry.Tag]; named {
			id, err := t.owner(kind, int(entry.ID))
			if err != nil {
				t.lose(m.name, "ACL entry skipped: "+err.Error())
				continue
			}
			entry.ID = uint32(id)
		}
		mapped = append(mapped, entry)
	}
	slices.SortFunc(mapped, func(a, b aclEntry) int { return cmp.Or(cmp.Compare(a.Tag, b.Tag), cmp.Compare(a.ID, b.ID)) })
	return mapped, nil
}

var errUnknownName = errors.New("unknown on this node")

// parseACLEntry reads an entry as acl(5) shows it. The number may also stand behind the rights.
func parseACLEntry(text string) (entry aclEntry, err error) {
	text, _, _ = strings.Cut(text, "\t#") // the effective rights
	parts := strings.Split(strings.TrimSpace(text), ":")
	tags, ok := aclTags[parts[0]]
	if !ok || len(parts) < 3 {
		return entry, fmt.Errorf("the archive has the invalid ACL entry %q", text)
	}
	entry = aclEntry{Tag: tags[0], ID: math.MaxUint32}
	for i, right := range "rwx" {
		if strings.ContainsRune(parts[2], right) {
			entry.Rights |= 4 >> i
		}
	}
	if name := parts[1]; name != "" {
		if len(parts) > 3 {
			name = parts[3]
		}
		entry.Tag = tags[1]
		entry.ID, err = lookupID(parts[0], name)
	}
	return entry, err
}

// lookupID returns the number of a user or group. GNU tar writes the names that the node has for them.
func lookupID(kind, name string) (uint32, error) {
	id, err := strconv.ParseUint(name, 10, 32)
	if err == nil {
		return uint32(id), nil
	}
	number := ""
	if kind == "group" {
		if g, err := user.LookupGroup(name); err == nil {
			number = g.Gid
		}
	} else if u, err := user.Lookup(name); err == nil {
		number = u.Uid
	}
	if id, err = strconv.ParseUint(number, 10, 32); err != nil {
		return 0, fmt.Errorf("%s %q is %w", kind, name, errUnknownName)
	}
	return uint32(id), nil
}
