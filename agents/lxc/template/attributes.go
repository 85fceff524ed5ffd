package template

import (
	"archive/tar"
	"encoding/binary"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"etcpve/agents/storage/datastore/pxar"
	"etcpve/agents/storage/subvolumes"
)

// An entry is a file that was just made.
type entry struct {
	dir  int
	last string
	fd   int // -1 for the kinds that cannot be opened safely
}

func (e entry) path() string { return "/proc/self/fd/" + strconv.Itoa(e.dir) + "/" + e.last }

func (e entry) setXattr(name string, value []byte) error {
	if e.fd >= 0 {
		return unix.Fsetxattr(e.fd, name, value, 0)
	}
	return unix.Lsetxattr(e.path(), name, value, 0)
}

func (e entry) removeXattr(name string) error {
	if e.fd >= 0 {
		return unix.Fremovexattr(e.fd, name)
	}
	return unix.Lremovexattr(e.path(), name)
}

// setAttributes gives a new file what its archive says of it. The owner comes first, because a
// change of owner clears set-ID bits and capabilities.
func (t *Target) setAttributes(e entry, m member) error {
	if err := unix.Fchownat(e.dir, e.last, m.uid, m.gid, unix.AT_SYMLINK_NOFOLLOW); err != nil {
		return err
	}
	if m.Typeflag != tar.TypeSymlink {
		if err := unix.Fchmodat(e.dir, e.last, uint32(m.Mode&0o7777), 0); err != nil { // just made: it is no link
			return err
		}
		if err := t.setACLs(e, m); err != nil {
			return err
		}
	}
	for key, value := range m.PAXRecords {
		if name, ok := strings.CutPrefix(key, pxar.XattrKey); ok {
			if err := t.setXattr(e, m, name, []byte(value)); err != nil {
				return fmt.Errorf("extended attribute %s: %w", name, err)
			}
		}
	}
	if m.Typeflag == tar.TypeDir {
		return nil
	}
	return unix.UtimesNanoAt(e.dir, e.last, []unix.Timespec{m.time(), m.time()}, unix.AT_SYMLINK_NOFOLLOW)
}

// setXattr sets one extended attribute. An unprivileged container gets none that means something
// to the node's kernel outside its user namespace.
func (t *Target) setXattr(e entry, m member, name string, value []byte) (err error) {
	switch {
	case !pxar.KeepsXattr(name), name == subvolumes.MarkName:
		return nil
	case name == "security.capability":
		if value, err = t.mapCapabilities(value); err != nil {
			t.lose(m.name, "capabilities not set: "+err.Error())
			return nil
		}
	case len(t.Maps) > 0 && !strings.HasPrefix(name, "user.") && name != "security.NTACL":
		t.lose(m.name, "trusted.* or security.* attribute not set, because the container is unprivileged")
		return nil
	}
	err = e.setXattr(name, value)
	if errors.Is(err, unix.ENOTSUP) || errors.Is(err, unix.EPERM) || errors.Is(err, unix.EINVAL) {
		t.lose(m.name, "extended attribute not set: "+err.Error())
		return nil
	}
	return err
}

// removeUserXattrs takes from a directory what a lower layer has given it.
func removeUserXattrs(fd int) {
	names := make([]byte, 64<<10) // the kernel's limit
	n, _ := unix.Flistxattr(fd, names)
	for name := range strings.SplitSeq(string(names[:max(n, 0)]), "\x00") {
		if strings.HasPrefix(name, "user.") {
			_ = unix.Fremovexattr(fd, name) // it was listed a moment ago
		}
	}
}

// Capabilities of a file, as the kernel keeps them (linux/capability.h).
const (
	capabilitySize     = 20 // bytes of the second form
	capabilityRevision = 0xff000000
	capabilityOwned    = 0x03000000 // the third form, which ends with whose root it is for
)

// mapCapabilities has a program's capabilities count in the container's user namespace alone.
func (t *Target) mapCapabilities(value []byte) ([]byte, error) {
	root := 0
	switch {
	case len(t.Maps) == 0:
		return value, nil
	case len(value) == capabilitySize+4: // of a container inside the container
		root = int(binary.LittleEndian.Uint32(value[capabilitySize:]))
	case len(value) != capabilitySize:
		return nil, errors.New("the archive has file capabilities (security.capability) in an unknown format")
	}
	root, err := t.owner("u", root)
	first := binary.LittleEndian.Uint32(value)&^uint32(capabilityRevision) | capabilityOwned
	owned := binary.LittleEndian.AppendUint32(nil, first)
	return binary.LittleEndian.AppendUint32(append(owned, value[4:capabilitySize]...), uint32(root)), err
}
