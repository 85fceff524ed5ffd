package mknod

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"etcpve/agents/lxc/inside"
)

// harmless are the character devices that are made: the whiteout of overlays, null, zero, full,
// random, urandom and tty.
var harmless = [][2]uint32{{0, 0}, {1, 3}, {1, 5}, {1, 7}, {1, 8}, {1, 9}, {5, 0}}

// A caller is a process of a container that waits in mknod(2).
type caller struct {
	proc   string // its directory in /proc, with a slash
	memory int
}

// credentials are those of a caller, with the node's ids.
type credentials struct{ uid, gid, umask, capabilities uint64 }

func (c caller) mknodat(dir int32, address uint64, mode, device uint32) error {
	who, err := c.credentials()
	if err != nil {
		return err
	}
	capable := device == 0 || who.capabilities&(1<<unix.CAP_MKNOD) != 0 // anybody may make a whiteout
	if !capable || mode&unix.S_IFMT != unix.S_IFCHR || !slices.Contains(harmless, [2]uint32{unix.Major(uint64(device)), unix.Minor(uint64(device))}) {
		return unix.EPERM
	}
	name, err := c.path(dir, address)
	if err != nil {
		return err
	}
	root, err := inside.Open(c.proc+"root", 0, 0)
	if err != nil {
		return err
	}
	defer root.Close()
	return root.In(name, func(dir int, last string) error { return who.create(dir, last, mode, device) })
}

func (c caller) credentials() (credentials, error) {
	status, err := os.ReadFile(c.proc + "status")
	last := func(name string, base int) uint64 { // of ids, the last is the one for files
		_, line, _ := strings.Cut(string(status), "\n"+name+":")
		line, _, _ = strings.Cut(line, "\n")
		n, e := strconv.ParseUint(line[strings.LastIndexByte(line, '\t')+1:], base, 64)
		err = cmp.Or(err, e)
		return n
	}
	who := credentials{last("Uid", 10), last("Gid", 10), last("Umask", 8), last("CapEff", 16)}
	return who, err
}

// path reads a name from the caller's memory, and returns it as a path from the caller's root.
func (c caller) path(dir int32, address uint64) (string, error) {
	text := make([]byte, unix.PathMax)
	n, _ := unix.Pread(c.memory, text, int64(address)) // short where the mapping ends
	name, _, ends := strings.Cut(string(text[:max(n, 0)]), "\x00")
	if !ends {
		return "", unix.EFAULT
	}
	if filepath.IsAbs(name) {
		return name, nil
	}
	link := "cwd"
	if dir != unix.AT_FDCWD {
		link = fmt.Sprintf("fd/%d", dir)
	}
	base, err := os.Readlink(c.proc + link)
	root, err2 := os.Readlink(c.proc + "root")
	return strings.TrimPrefix(base, root) + "/" + name, cmp.Or(err, err2)
}

// create makes the node. The container can replace the name at any moment, so owner and mode are
// set through a descriptor that is known to be that device.
func (who credentials) create(dir int, name string, mode, device uint32) error {
	var st unix.Stat_t
	if err := unix.Fstat(dir, &st); err != nil || uint64(st.Uid) != who.uid {
		return unix.EACCES
	}
	if err := unix.Mknodat(dir, name, unix.S_IFCHR, int(device)); err != nil {
		return err
	}
	fd, err := unix.Openat(dir, name, unix.O_PATH|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0)
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	if err := unix.Fstat(fd, &st); err != nil || st.Mode != unix.S_IFCHR || st.Rdev != uint64(device) {
		return unix.EEXIST
	}
	return errors.Join(unix.Fchownat(fd, "", int(who.uid), int(who.gid), unix.AT_EMPTY_PATH),
		unix.Chmod(fmt.Sprintf("/proc/self/fd/%d", fd), mode&0o777&^uint32(who.umask)))
}
