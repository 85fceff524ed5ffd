// Package fileflags reads and sets the inode flags of chattr(1) and the project IDs of quotas.
//
// It owns which flags a backup keeps and their names in archives. It never follows a symbolic link.
package fileflags

import (
	"errors"
	"io/fs"
	"os"
	"strings"
	"unsafe"

	"golang.org/x/sys/unix"
)

// Flags are bits of FS_IOC_GETFLAGS.
type Flags uint32

// The flags that backups keep (linux/fs.h).
const (
	Compress       Flags = 0x4
	Sync           Flags = 0x8
	Immutable      Flags = 0x10
	Append         Flags = 0x20
	NoDump         Flags = 0x40
	NoAtime        Flags = 0x80
	NoCompress     Flags = 0x400
	DirSync        Flags = 0x10000
	NoCOW          Flags = 0x800000
	ProjectInherit Flags = 0x20000000
)

// Locks are the flags that forbid renaming or removing a file, or the entries of a directory.
const Locks = Immutable | Append

// names are those that star and bsdtar write into SCHILY.fflags, where they have one.
var names = []struct {
	flag Flags
	name string
}{
	{NoAtime, "noatime"}, {Compress, "compress"}, {NoCOW, "nocow"}, {NoDump, "nodump"}, {DirSync, "dirsync"}, {Sync, "sync"},
	{NoCompress, "nocompress"}, {ProjectInherit, "projinherit"}, {Append, "sappnd"}, {Immutable, "schg"},
}

// String returns the names of the flags, separated by commas.
func (f Flags) String() string {
	var set []string
	for _, n := range names {
		if f&n.flag != 0 {
			set = append(set, n.name)
		}
	}
	return strings.Join(set, ",")
}

// Parse reads what String returns. It ignores the flags of other systems.
func Parse(text string) (f Flags) {
	for name := range strings.SplitSeq(text, ",") {
		for _, n := range names {
			if n.name == name {
				f |= n.flag
			}
		}
	}
	return f
}

// Get returns the flags and the project ID of an open file or directory, zero where the file
// system has none.
func Get(fd int) (f Flags, project uint32) {
	all, _ := unix.IoctlGetUint32(fd, unix.FS_IOC_GETFLAGS)
	for _, n := range names {
		f |= Flags(all) & n.flag
	}
	var x fsxattr
	if x.ioctl(fd, getXattr) == nil {
		project = x.project
	}
	return f, project
}

// Add sets flags one by one, so that a file system which lacks one still gets the others. It
// returns those that were refused.
func Add(fd int, f Flags) (refused Flags, err error) {
	for _, n := range names { // immutable is last, because it forbids further changes
		if f&n.flag == 0 {
			continue
		}
		if e := change(fd, n.flag, 0); e != nil {
			refused, err = refused|n.flag, e
		}
	}
	return refused, err
}

func change(fd int, set, unset Flags) error {
	now, err := unix.IoctlGetUint32(fd, unix.FS_IOC_GETFLAGS)
	if wanted := Flags(now)&^unset | set; err == nil && wanted != Flags(now) {
		err = unix.IoctlSetPointerInt(fd, unix.FS_IOC_SETFLAGS, int(wanted))
	}
	return err
}

// Unlock clears the Locks of an open file or directory.
func Unlock(f *os.File) error { return Remove(f, Locks) }

// Remove clears flags of an open file or directory.
func Remove(f *os.File, flags Flags) error { return change(int(f.Fd()), 0, flags) }

// WhileUnlocked clears the Locks of an open file or directory, calls do, and sets them again.
func WhileUnlocked(f *os.File, do func() error) error {
	flags, _ := Get(int(f.Fd()))
	if flags&Locks == 0 {
		return do()
	}
	if err := Unlock(f); err != nil {
		return err
	}
	return errors.Join(do(), change(int(f.Fd()), flags&Locks, 0))
}

// SetProject assigns an open file or directory to a quota project.
func SetProject(fd int, project uint32) error {
	var x fsxattr
	if err := x.ioctl(fd, getXattr); err != nil {
		return err
	}
	x.project = project
	return x.ioctl(fd, setXattr)
}

// fsxattr is the argument of FS_IOC_FSGETXATTR and FS_IOC_FSSETXATTR.
type fsxattr struct {
	_       [3]uint32
	project uint32
	_       [3]uint32
}

const getXattr, setXattr = 0x801c581f, 0x401c5820

func (x *fsxattr) ioctl(fd int, request uintptr) error {
	if _, _, errno := unix.Syscall(unix.SYS_IOCTL, uintptr(fd), request, uintptr(unsafe.Pointer(x))); errno != 0 {
		return errno
	}
	return nil
}

// RemoveAll is os.RemoveAll for a tree that may hold immutable or append-only files.
func RemoveAll(path string) error {
	err := os.RemoveAll(path)
	if errors.Is(err, fs.ErrPermission) {
		unlock(unix.AT_FDCWD, path)
		err = os.RemoveAll(path)
	}
	return err
}

// unlock clears the flags that prevent removal. If that fails, the removal reports it.
func unlock(dir int, name string) {
	var st unix.Stat_t
	if unix.Fstatat(dir, name, &st, unix.AT_SYMLINK_NOFOLLOW) != nil || st.Mode&unix.S_IFMT != unix.S_IFREG && st.Mode&unix.S_IFMT != unix.S_IFDIR {
		return
	}
	fd, err := unix.Openat(dir, name, unix.O_RDONLY|unix.O_NOFOLLOW|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
	if err != nil {
		return
	}
	f := os.NewFile(uintptr(fd), name)
	defer f.Close()
	_ = Unlock(f)
	children, _ := f.Readdirnames(0) // a regular file has none
	for _, child := range children {
		unlock(fd, child)
	}
}
