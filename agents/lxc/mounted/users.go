package mounted

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"etcpve/agents/lxc/loop"
	"etcpve/cfs/format/guest"
)

// ByAny reports whether one of some processes has a mount of an image file, a block device or a
// directory, or of a part of it.
func ByAny(pids []int, source string) (bool, error) {
	devices, dir, err := locate(source)
	if err != nil || len(devices) == 0 {
		return false, err
	}
	isPart := func(e entry) bool { return slices.Contains(devices, e.Device()) && guest.Covers(dir, e.Root) }
	return slices.ContainsFunc(pids, func(pid int) bool {
		table, _ := TableOf(pid) // a process that has ended has no mounts
		return slices.ContainsFunc(table, isPart)
	}), nil
}

// locate returns the devices and the directory by which mount tables name a source.
func locate(source string) (devices []uint64, dir string, err error) {
	if source, err = filepath.EvalSymlinks(source); err != nil {
		return nil, "", err
	}
	var st unix.Statx_t
	if err := unix.Statx(unix.AT_FDCWD, source, 0, unix.STATX_TYPE|unix.STATX_MNT_ID, &st); err != nil {
		return nil, "", fmt.Errorf("%s: %w", source, err)
	}
	switch st.Mode & unix.S_IFMT {
	case unix.S_IFBLK:
		return []uint64{unix.Mkdev(st.Rdev_major, st.Rdev_minor)}, "/", nil
	case unix.S_IFREG:
		return loop.Devices(source), "/", nil
	}
	own, err := TableOf(os.Getpid())
	for _, e := range own {
		if uint64(e.ID) == st.Mnt_id {
			return []uint64{e.Device()}, filepath.Join(e.Root, strings.TrimPrefix(source, e.Mountpoint)), nil
		}
	}
	return nil, "", err
}
