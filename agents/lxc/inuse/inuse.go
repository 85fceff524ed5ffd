// Package inuse finds the volumes that a running container has mounted. The removal of a mount point
// leaves the copies that the container has made, by a bind mount or with a mount namespace.
package inuse

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"etcpve/agents/lxc/cgroup"
	"etcpve/agents/lxc/loop"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/layout/mounttable"
	"etcpve/cfs/layout/pvefs"
)

// ByContainer reports whether any process of a container on this node has a mount of an image file,
// a block device or a directory, or of a part of it. A source that does not exist is not mounted.
func ByContainer(vmid uint32, source string) (bool, error) {
	devices, dir, err := locate(source)
	if err != nil || len(devices) == 0 {
		return false, pvefs.IgnoreMissing(err)
	}
	isPart := func(e mounttable.Mount) bool {
		return slices.Contains(devices, e.Device()) && guest.Covers(dir, e.Root)
	}
	return slices.ContainsFunc(cgroup.Here.Processes(cgroup.Here.Versions(), vmid), func(pid int) bool {
		table, _ := mounttable.OfProcess(pid) // a process that has ended has no mounts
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
	own, err := mounttable.Read(mounttable.Own)
	for _, e := range own {
		if uint64(e.ID) == st.Mnt_id {
			return []uint64{e.Device()}, filepath.Join(e.Root, strings.TrimPrefix(source, e.Mountpoint)), nil
		}
	}
	return nil, "", err
}
