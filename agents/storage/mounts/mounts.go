// Package mounts answers questions about the mounts of this process without touching them,
// because their servers may hang.
package mounts

import (
	"context"
	"iter"
	"os"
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
// A child process makes the call on FUSE, which ceph-fuse and sshfs use. The kernel lets no process
// exit while a FUSE daemon works on one of its requests.
func (t Table) Probe(ctx context.Context, path string) error {
	for _, kind := range t.above(path) {
		if strings.HasPrefix(kind, "fuse") {
			_, err := host.System{}.Run(context.WithoutCancel(ctx), host.Command{Argv: []string{"stat", "--file-system", "--", path}})
			return err
		}
	}
	return unix.Statfs(path, &unix.Statfs_t{})
}
