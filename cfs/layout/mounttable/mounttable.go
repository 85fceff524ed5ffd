// Package mounttable reads the kernel's list of mounts. Unlike stat(2), that never waits for a
// file system whose server hangs, and works for one whose daemon has died.
package mounttable

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/moby/sys/mountinfo"
	"golang.org/x/sys/unix"
)

// Own is the file that lists the mounts of this process.
const Own = "/proc/self/mountinfo"

// A Mount is an entry of a table, with its paths unescaped.
type Mount struct{ *mountinfo.Info }

// Device returns the number that stat(2) reports as the device of the mount's files.
func (m Mount) Device() uint64 { return unix.Mkdev(uint32(m.Major), uint32(m.Minor)) }

// A Table lists mounts in the kernel's order.
type Table []Mount

// Read parses a file in the format of /proc/PID/mountinfo.
func Read(file string) (Table, error) {
	f, err := os.Open(file)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	entries, err := mountinfo.GetMountsFromReader(f, nil)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", file, err)
	}
	table := make(Table, len(entries))
	for i, entry := range entries {
		table[i] = Mount{entry}
	}
	return table, nil
}

// OfProcess returns the mounts that a process has, with the paths that it sees.
func OfProcess(pid int) (Table, error) { return Read(fmt.Sprintf("/proc/%d/mountinfo", pid)) }

// At returns the mounts on a clean, absolute path. The last one is on top.
func (t Table) At(path string) Table {
	return slices.DeleteFunc(slices.Clone(t), func(m Mount) bool { return m.Mountpoint != path })
}

// IsMountPoint reports whether something is mounted on an absolute path.
func (t Table) IsMountPoint(path string) bool {
	path = filepath.Clean(path)
	return slices.ContainsFunc(t, func(m Mount) bool { return m.Mountpoint == path })
}
