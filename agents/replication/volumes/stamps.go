package volumes

import (
	"context"
	"fmt"
	"os"
	"strings"

	"golang.org/x/sys/unix"

	"etcpve/agents/kit/guests/replica"
	"etcpve/agents/storage"
)

// unwrittenDevice is the stamp of a device that is not active, or has had no write since its activation.
// The stamps of other devices begin with it.
const unwrittenDevice replica.Stamp = "device"

// CopyStamp returns the stamp of a volume of a copy. That of a device is the number of sectors that
// the kernel has written to it or discarded. It misses a write after which the device was deactivated,
// so it can show that a copy is damaged, but not that a guest's disk is unchanged.
func CopyStamp(path string) replica.Stamp {
	if stamp := replica.StampOf(path); stamp != "" {
		return stamp
	}
	const written, discarded = 6, 13 // fields of the kernel's Documentation/block/stat.rst
	counters := strings.Fields(deviceAttribute(path, "stat"))
	if len(counters) <= discarded || counters[written] == "0" && counters[discarded] == "0" {
		return unwrittenDevice
	}
	return unwrittenDevice + replica.Stamp(" "+counters[written]+" "+counters[discarded])
}

// IsOfDevice reports whether a stamp is not that of a file.
func IsOfDevice(stamp replica.Stamp) bool {
	return strings.HasPrefix(string(stamp), string(unwrittenDevice))
}

// HasSameData reports whether two stamps of a volume of a copy show no write between them.
func HasSameData(earlier, later replica.Stamp) bool {
	if IsOfDevice(earlier) {
		return later == earlier || later == unwrittenDevice
	}
	return earlier.HasSameData(later)
}

// deviceAttribute reads a file of a block device in sysfs. It is "" if there is no such device or file.
func deviceAttribute(path, name string) string {
	var s unix.Stat_t
	if unix.Stat(path, &s) != nil || s.Mode&unix.S_IFMT != unix.S_IFBLK {
		return ""
	}
	text, _ := os.ReadFile(fmt.Sprintf("/sys/dev/block/%d:%d/%s", unix.Major(s.Rdev), unix.Minor(s.Rdev), name))
	return strings.TrimSpace(string(text))
}

// Identity tells a file, a ZFS volume or an active logical volume from a later one of the same name. It is
// "" for other volumes, and on file systems that do not record when a file was created.
func Identity(ctx context.Context, catalog storage.Catalog, volume string) string {
	at, _ := catalog.Locate(volume) // which leaves no plugin
	if p, ok := at.Plugin.(storage.Identifier); ok {
		id, _ := storage.Inspect(ctx, catalog, volume, func(ctx context.Context) (string, error) { return p.Identity(ctx, at.Config, at.Volume) })
		return id // a volume that cannot be asked has none
	}
	path, _ := catalog.Path(volume) // no path has no identity
	var s unix.Statx_t
	switch err := unix.Statx(unix.AT_FDCWD, path, 0, unix.STATX_TYPE|unix.STATX_INO|unix.STATX_BTIME, &s); {
	case err != nil:
		return ""
	case s.Mode&unix.S_IFMT != unix.S_IFREG:
		return deviceAttribute(path, "dm/uuid")
	case s.Mask&unix.STATX_BTIME == 0:
		return ""
	}
	return fmt.Sprintf("%d %d.%09d", s.Ino, s.Btime.Sec, s.Btime.Nsec)
}
