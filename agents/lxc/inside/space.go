package inside

import (
	"cmp"
	"fmt"
	"math"
	"os"
	"strconv"
	"unsafe"

	"golang.org/x/sys/unix"
)

// Space describes the file system that a path leads to.
func (r *Root) Space(name string) (fs unix.Statfs_t, err error) {
	fd, err := r.at(name, unix.O_DIRECTORY)
	if err != nil {
		return fs, err
	}
	defer unix.Close(fd)
	return fs, unix.Fstatfs(fd, &fs)
}

// trim is FITRIM of the kernel.
const trim = 0xc0185879

// Trim tells what is below the file system of a path which parts of it are free, and
// returns how many bytes those have.
func (r *Root) Trim(name string) (uint64, error) {
	dir, err := r.Directory(name)
	if err != nil {
		return 0, err
	}
	defer dir.Close()
	part := struct{ start, length, least uint64 }{length: math.MaxUint64}
	if _, _, errno := unix.Syscall(unix.SYS_IOCTL, dir.Fd(), trim, uintptr(unsafe.Pointer(&part))); errno != 0 {
		return 0, fmt.Errorf("%s: trim: %w", name, errno)
	}
	return part.length, nil
}

// Flush writes the file system at a path to its disk.
func (r *Root) Flush(name string) error {
	dir, err := r.Directory(name)
	if err != nil {
		return err
	}
	defer dir.Close()
	return Flush(dir)
}

// Flush writes the file system of an open directory to its disk: only now does a storage say
// that there is no room for what was written. If the journal has met that before, the kernel
// has made the file system read-only.
func Flush(dir *os.File) error {
	var fs unix.Statfs_t
	err := cmp.Or(unix.Syncfs(int(dir.Fd())), unix.Fstatfs(int(dir.Fd()), &fs))
	if err == nil && fs.Type == unix.EXT4_SUPER_MAGIC && fs.Flags&unix.ST_RDONLY != 0 {
		err = unix.EROFS
	}
	if err != nil {
		return fmt.Errorf("not all data could be written to the storage, which may be full: %w", err)
	}
	return nil
}

// Directory opens one for more than to look further below it.
func (r *Root) Directory(name string) (*os.File, error) {
	fd, err := r.at(name, unix.O_DIRECTORY)
	if err != nil {
		return nil, err
	}
	defer unix.Close(fd)
	return os.Open("/proc/self/fd/" + strconv.Itoa(fd))
}
