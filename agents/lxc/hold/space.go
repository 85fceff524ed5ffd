package hold

import (
	"errors"
	"fmt"
	"strings"
	"unsafe"

	"golang.org/x/sys/unix"
)

// A Space is the size of a file system and the used part of it, in bytes.
type Space struct{ Size, Used uint64 }

// SpaceOf measures the root of a process.
func SpaceOf(pid int) (Space, error) {
	var fs unix.Statfs_t
	err := unix.Statfs(fmt.Sprintf("/proc/%d/root", pid), &fs)
	return Space{fs.Blocks * uint64(fs.Bsize), (fs.Blocks - fs.Bfree) * uint64(fs.Bsize)}, err
}

// A Growth is the new size of the file system at a path of a container. The zero value only asks
// whether file systems can grow.
type Growth struct {
	Path  string
	Bytes int64
}

// mayGrow refuses where the kernel would let no mounted file system grow, before the volume
// is larger than what is on it.
func mayGrow() error {
	head := unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}
	var has [2]unix.CapUserData
	if err := unix.Capget(&head, &has[0]); err != nil {
		return err
	}
	if has[0].Effective&(1<<unix.CAP_SYS_RESOURCE) == 0 {
		return errors.New("this node lacks CAP_SYS_RESOURCE, which is needed to grow a file system that is in use: shut the container down first")
	}
	return nil
}

// resizeFS is EXT4_IOC_RESIZE_FS of the kernel, which takes the number of blocks.
const resizeFS = 0x40086610

// enlarge grows the file system that a process has at a path.
func enlarge(pid int, path string, bytes int64) error {
	root, err := unix.Open(fmt.Sprintf("/proc/%d/root", pid), unix.O_PATH|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	if err != nil {
		return err
	}
	defer unix.Close(root)
	dir, err := unix.Openat2(root, "./"+path, &unix.OpenHow{Flags: unix.O_RDONLY | unix.O_DIRECTORY | unix.O_CLOEXEC, Resolve: unix.RESOLVE_IN_ROOT | unix.RESOLVE_NO_SYMLINKS})
	if err != nil {
		return fmt.Errorf("/%s in the container: %w", strings.TrimPrefix(path, "/"), err)
	}
	defer unix.Close(dir)
	var fs unix.Statfs_t
	if err := unix.Fstatfs(dir, &fs); err != nil {
		return err
	}
	blocks := uint64(bytes / fs.Bsize)
	if _, _, errno := unix.Syscall(unix.SYS_IOCTL, uintptr(dir), resizeFS, uintptr(unsafe.Pointer(&blocks))); errno != 0 {
		return fmt.Errorf("cannot grow the volume's file system: %w", errno)
	}
	return nil
}
