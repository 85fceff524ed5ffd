// Package openers finds the processes that have a file open, and a thread's credentials.
//
// It reads only fdinfo, mountinfo, status and the names below task in /proc/PID, because its callers
// are answering the kernel. Descriptor links and command lines block during an exec, in the middle
// of which the kernel closes files; reading them while that close waits for our answer would
// deadlock.
package openers

import (
	"bytes"
	"os"
	"slices"
	"strconv"

	"golang.org/x/sys/unix"

	"etcpve/cfs/layout/mounttable"
)

// A File is what is looked for.
type File struct {
	Device uint64 // of its file system
	Inode  uint64 // the number by which programs know it
	// Others are threads that have opened the file for writing by themselves as well. One
	// descriptor of the process of each is theirs, and says nothing of who holds the
	// opening that is asked about.
	Others []uint32
}

// IsHeld reports whether any process has the file open for writing, for longer than until
// it becomes another program: a process that is about to start one has for a moment a
// child with the same descriptors, of which the most are closed then.
func (f File) IsHeld() bool {
	d, err := os.Open("/proc")
	if err != nil {
		return false
	}
	defer d.Close()
	names, _ := d.Readdirnames(-1)
	return slices.ContainsFunc(names, func(n string) bool {
		return n[0] >= '1' && n[0] <= '9' && f.isIn("/proc/"+n, unix.O_CLOEXEC)
	})
}

// IsOf reports whether two threads belong to one process.
func IsOf(thread, other uint32) bool {
	return thread == other || unix.Access("/proc/"+id(other)+"/task/"+id(thread), unix.F_OK) == nil
}

// IsAlive reports whether a thread has not ended.
func IsAlive(thread uint32) bool { return unix.Access("/proc/"+id(thread), unix.F_OK) == nil }

func id(thread uint32) string { return strconv.FormatUint(uint64(thread), 10) }

// isIn looks through the descriptors of a process, but for those with a flag of
// without.
func (f File) isIn(path string, without uint64) bool {
	p, err := look(path)
	if err != nil {
		return false // it has ended
	}
	defer p.close()
	held, _ := p.has(f, without)
	return held
}

// othersIn returns how many of the others belong to a process.
func (f File) othersIn(process string) (count int) {
	for _, thread := range f.Others {
		if unix.Access(process+"/task/"+id(thread), unix.F_OK) == nil {
			count++
		}
	}
	return count
}

// description is what the kernel tells of a descriptor.
type description struct {
	flags, mount, inode uint64
}

func parse(text []byte) (info description, ok bool) {
	var found int
	for line := range bytes.Lines(text) {
		key, value, _ := bytes.Cut(line, []byte(":"))
		field, base := &info.flags, 8
		switch string(key) {
		case "flags":
		case "mnt_id":
			field, base = &info.mount, 10
		case "ino":
			field, base = &info.inode, 10
		default:
			continue
		}
		n, err := strconv.ParseUint(string(bytes.TrimSpace(value)), base, 64)
		if err != nil {
			return info, false
		}
		*field = n
		found++
	}
	return info, found == 3
}

// isOn reports whether a mount shows the file's file system. Numbers of mounts are
// the same in all namespaces, but each process lists only those of its own: so the
// holder's is looked at too. What neither lists, as it was detached, may.
func (f File) isOn(mount uint64, process string) bool {
	if pseudoMounts()[mount] {
		return false
	}
	for _, of := range []string{"/proc/self", process} {
		table, _ := mounttable.Read(of + "/mountinfo") // the process may have ended
		for _, listed := range table {
			if uint64(listed.ID) == mount {
				return listed.Device() == f.Device
			}
		}
	}
	return true
}
