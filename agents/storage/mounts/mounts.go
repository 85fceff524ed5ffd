// Package mounts answers questions about the mounts of this process without touching them,
// because their servers may hang.
package mounts

import (
	"context"
	"iter"
	"os"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"etcpve/agents/kit/host"
)

// A Table is the text of /proc/PID/mountinfo.
type Table string

// Read returns the mounts of this process, or none if the kernel does not list them.
func Read() Table {
	text, _ := os.ReadFile("/proc/self/mountinfo")
	return Table(text)
}

// above yields the ID and the file system type of each mount that a path may be on, except the root.
func (t Table) above(path string) iter.Seq2[string, string] {
	const id, mountPoint = 0, 4
	return func(yield func(string, string) bool) {
		for line := range strings.Lines(string(t)) {
			fields := strings.Fields(line)
			if len(fields) <= mountPoint || !strings.HasPrefix(path+"/", strings.ReplaceAll(fields[mountPoint], `\040`, " ")+"/") {
				continue
			}
			_, source, _ := strings.Cut(line, " - ")
			if kind, _, _ := strings.Cut(source, " "); !yield(fields[id], kind) {
				return
			}
		}
	}
}

// IDs returns the IDs of the mounts that a path may be on, as a text for comparisons.
func (t Table) IDs(path string) (ids string) {
	for id := range t.above(path) {
		ids += id + " "
	}
	return ids
}

// IsMountPoint reports whether something is mounted on a clean, absolute path.
func (t Table) IsMountPoint(path string) bool {
	isListed := strings.Contains(string(t), strings.ReplaceAll(path, " ", `\040`)+" ") // spares the parsing, as a rule
	return isListed && t.IDs(path) != t.IDs(path[:strings.LastIndex(path, "/")])
}

// Probe returns when the file system of a path has answered statfs(2), which network file systems
// do not answer from a cache.
//
// The kernel lets no process exit while a FUSE daemon, such as ceph-fuse, works on one of its requests.
// So a child makes that call, unless it would inherit an open file on FUSE: its exec(2) would wait for
// the daemon to close that file, and meanwhile keep this process's sockets and locks open.
// Files in tree, the mount of pmxcfs, do not count: a tool reads them all the time.
func (t Table) Probe(ctx context.Context, path, tree string) error {
	if !t.isOnFUSE(path) || t.hasOpenFileOnFUSE(tree) {
		return unix.Statfs(path, &unix.Statfs_t{})
	}
	_, err := host.System{}.Run(context.WithoutCancel(ctx), host.Command{Argv: []string{"stat", "--file-system", "--", path}})
	return err
}

func (t Table) isOnFUSE(path string) bool {
	for _, kind := range t.above(path) {
		if strings.HasPrefix(kind, "fuse") {
			return true
		}
	}
	return false
}

// hasOpenFileOnFUSE reports whether this process has one outside of tree, and also if that is unknown.
func (t Table) hasOpenFileOnFUSE(tree string) bool {
	const dir = "/proc/self/fd/"
	descriptors, err := os.ReadDir(dir)
	return err != nil || slices.ContainsFunc(descriptors, func(d os.DirEntry) bool {
		path, _ := os.Readlink(dir + d.Name()) // it may have been closed
		return strings.HasPrefix(path, "/") && t.isOnFUSE(path) && (tree == "" || !strings.HasPrefix(path+"/", tree+"/"))
	})
}
