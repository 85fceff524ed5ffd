// Package mounts answers questions about the mounts of this process without touching them,
// because their servers may hang.
package mounts

import (
	"context"
	"os"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"etcpve/agents/kit/host"
	"etcpve/cfs/layout/mounttable"
	"etcpve/cfs/layout/pvefs"
)

// A Table lists the mounts of this process.
type Table struct{ mounttable.Table }

// Read returns the mounts of this process, or none if the kernel does not list them.
func Read() Table {
	table, _ := mounttable.Read(mounttable.Own)
	return Table{table}
}

// above returns the mounts that a path may be on, except the root.
func (t Table) above(path string) (mounts mounttable.Table) {
	for _, m := range t.Table {
		if strings.HasPrefix(path+"/", m.Mountpoint+"/") {
			mounts = append(mounts, m)
		}
	}
	return mounts
}

// nearest returns the mount that a path without symbolic links is on. Its Info is nil if the table has none.
func (t Table) nearest(path string) (nearest mounttable.Mount) {
	for _, m := range append(t.At("/"), t.above(path)...) {
		if nearest.Info == nil || len(m.Mountpoint) >= len(nearest.Mountpoint) {
			nearest = m
		}
	}
	return nearest
}

// IDs returns the IDs of the mounts that a path may be on, as a text for comparisons.
func (t Table) IDs(path string) (ids string) {
	for _, m := range t.above(path) {
		ids += strconv.Itoa(m.ID) + " "
	}
	return ids
}

// Probe returns when the file system of a path has answered statfs(2), which network file systems
// do not answer from a cache.
//
// The kernel lets no process exit while a FUSE daemon, such as ceph-fuse, works on one of its requests.
// So a child makes that call, unless it would inherit an open file on FUSE: its exec(2) would wait for
// the daemon to close that file, and meanwhile keep this process's sockets and locks open.
// Files in tree, the mount of pmxcfs, do not count: a tool reads them all the time.
func (t Table) Probe(ctx context.Context, path string, tree pvefs.Tree) error {
	if !t.isOnFUSE(path) || t.hasOpenFileOnFUSE(tree) {
		return unix.Statfs(path, &unix.Statfs_t{})
	}
	_, err := host.System{}.Run(context.WithoutCancel(ctx), host.Command{Argv: []string{"stat", "--file-system", "--", path}})
	return err
}

func (t Table) isOnFUSE(path string) bool {
	return slices.ContainsFunc(t.above(path), func(m mounttable.Mount) bool { return strings.HasPrefix(m.FSType, "fuse") })
}

// hasOpenFileOnFUSE reports whether this process has one outside of tree, and also if that is unknown.
func (t Table) hasOpenFileOnFUSE(tree pvefs.Tree) bool {
	const dir = "/proc/self/fd/"
	descriptors, err := os.ReadDir(dir)
	return err != nil || slices.ContainsFunc(descriptors, func(d os.DirEntry) bool {
		path, _ := os.Readlink(dir + d.Name()) // it may have been closed
		return strings.HasPrefix(path, "/") && t.isOnFUSE(path) && (tree.Dir() == "" || !strings.HasPrefix(path+"/", tree.Dir()+"/"))
	})
}
