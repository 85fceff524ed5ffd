package mount

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"strconv"

	"golang.org/x/sys/unix"
)

// watchedInodes are the inodes of one file system that were watched at some moment. Without a
// map nothing is known.
type watchedInodes map[uint64]bool

// Has reports whether a file may be watched, for itself or as a directory.
func (w watchedInodes) Has(inode uint64) bool { return w == nil || w[inode] }

// watchRounds bounds how often processes are looked for that were started meanwhile.
const watchRounds = 20

// findWatches finds the watches on a file system. It misses none that was there when it began and
// is still there at its end: a descriptor passes on to processes that are started, so it
// goes on until there is none that it has not seen.
//
// It finds those of inotify and fanotify in /proc/PID/fdinfo. A scan takes milliseconds, so callers batch
// their questions. It reads nothing else of a process; cfs/mount/openers explains why.
func findWatches(device uint64) watchedInodes {
	w := watchedInodes{}
	seen := map[string]bool{}
	buf := make([]byte, 4096)
	for range watchRounds {
		processes, err := dirNames("/proc")
		if err != nil {
			return nil
		}
		before := len(seen)
		for _, p := range processes {
			if p[0] < '1' || p[0] > '9' || seen[p] {
				continue
			}
			seen[p] = true
			if !w.lookInto("/proc/"+p+"/fdinfo", device, buf) && mayReach("/proc/"+p+"/mountinfo", device) {
				return nil
			}
		}
		if len(seen) == before {
			return w
		}
	}
	return nil
}

// mayReach reports whether a process that nobody may look into has the file system mounted.
func mayReach(mounts string, device uint64) bool {
	table, err := os.ReadFile(mounts)
	return err != nil || bytes.Contains(table, fmt.Appendf(nil, " %d:%d ", unix.Major(device), unix.Minor(device)))
}

func dirNames(dir string) ([]string, error) {
	d, err := os.Open(dir)
	if err != nil {
		return nil, err
	}
	defer d.Close()
	return d.Readdirnames(-1)
}

// lookInto adds what the descriptors of a process watch. It returns false if that is not known.
func (w watchedInodes) lookInto(descriptors string, device uint64, buf []byte) bool {
	d, err := os.Open(descriptors)
	if err != nil {
		return hasEnded(err)
	}
	defer d.Close()
	list, err := d.Readdirnames(-1)
	if err != nil {
		return hasEnded(err)
	}
	for _, name := range list {
		fd, err := unix.Openat(int(d.Fd()), name, unix.O_RDONLY|unix.O_CLOEXEC, 0)
		if err != nil {
			continue // closed meanwhile
		}
		n, err := unix.Read(fd, buf)
		text := buf[:max(n, 0)]
		if err == nil && n == len(buf) {
			text = readOn(fd, bytes.Clone(text))
		}
		unix.Close(fd)
		if !w.add(text, device) {
			return false
		}
	}
	return true
}

// hasEnded reports whether that is why a process cannot be looked into.
func hasEnded(err error) bool { return errors.Is(err, unix.ENOENT) || errors.Is(err, unix.ESRCH) }

func readOn(fd int, text []byte) []byte {
	more := make([]byte, 64<<10)
	for {
		n, err := unix.Read(fd, more)
		if n <= 0 || err != nil {
			return text
		}
		text = append(text, more[:n]...)
	}
}

// add takes the watches in the description of a descriptor, such as
//
//	inotify wd:1 ino:2 sdev:2f mask:2 ignored_mask:0 …
//	fanotify mnt_id:1c mflags:0 mask:2 ignored_mask:0
//
// Numbers are hexadecimal. It returns false for a watch on more than a file.
func (w watchedInodes) add(text []byte, device uint64) bool {
	if !bytes.Contains(text, []byte("notify ")) {
		return true
	}
	for line := range bytes.Lines(text) {
		kind, rest, _ := bytes.Cut(line, []byte(" "))
		if string(kind) != "inotify" && string(kind) != "fanotify" {
			continue
		}
		inode, hasInode := fdinfoField(rest, "ino:")
		on, hasDevice := fdinfoField(rest, "sdev:")
		_, ofMount := fdinfoField(rest, "mnt_id:")
		switch {
		case ofMount, hasDevice && !hasInode && on == kernelDevice(device):
			return false
		case hasInode && on == kernelDevice(device):
			w[inode] = true
		}
	}
	return true
}

func fdinfoField(line []byte, key string) (value uint64, ok bool) {
	for _, f := range bytes.Fields(line) {
		if text, is := bytes.CutPrefix(f, []byte(key)); is {
			n, err := strconv.ParseUint(string(text), 16, 64)
			return n, err == nil
		}
	}
	return 0, false
}

// kernelDevice returns a device's number as the kernel keeps it.
func kernelDevice(device uint64) uint64 {
	return uint64(unix.Major(device))<<20 | uint64(unix.Minor(device))
}
