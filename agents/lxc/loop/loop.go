// Package loop mounts volumes, through a loop device if they are files. The kernel frees the device
// with its last mount.
package loop

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"etcpve/agents/kit/host"
)

// shares are the file systems whose files go past the page cache. The last write of ext4, which says
// that nobody has it mounted, is followed by no sync: from the cache it reaches other nodes half a
// minute late, or with CIFS never, and the next mount waits 40 s to see whether the volume is in use.
var shares = []uint32{unix.NFS_SUPER_MAGIC, unix.CIFS_SUPER_MAGIC, unix.SMB2_SUPER_MAGIC, unix.CEPH_SUPER_MAGIC}

// Mount mounts a device or a file at a directory of the calling thread's namespace.
func Mount(ctx context.Context, source, dir string, options ...string) error {
	return mount(ctx, source, dir, isOnShare(source), options)
}

// MountDirect is Mount for a caller that reads each file once. An image file bypasses the page cache,
// which would otherwise hold all data twice.
func MountDirect(ctx context.Context, source, dir string, options ...string) error {
	return mount(ctx, source, dir, true, options)
}

func isOnShare(path string) bool {
	var fs unix.Statfs_t
	return unix.Statfs(path, &fs) == nil && slices.Contains(shares, uint32(fs.Type))
}

func mount(ctx context.Context, source, dir string, direct bool, options []string) error {
	if info, err := os.Stat(source); err == nil && info.Mode().IsRegular() {
		if device, ok := uncached(source, direct, slices.Contains(options, "ro")); ok {
			defer device.Close()
			source = device.Name()
		} else {
			options = append([]string{"loop"}, options...)
		}
	}
	argv := []string{"mount"}
	if len(options) > 0 {
		argv = append(argv, "-o", strings.Join(options, ","))
	}
	_, err := host.System{}.Run(ctx, host.Command{Argv: append(argv, "--", source, dir)})
	return err
}

// uncached returns a new device with direct I/O, if that is wanted and possible. Otherwise mount(8)
// takes the device that the file has already, makes one, or says what is wrong.
func uncached(path string, wanted, readOnly bool) (device *os.File, ok bool) {
	if !wanted || Has(path) {
		return nil, false
	}
	device, err := attach(path, readOnly)
	return device, err == nil
}

// attach gives a file a device, which lasts while it is open or mounted.
func attach(path string, readOnly bool) (*os.File, error) {
	access := os.O_RDWR
	if readOnly {
		access = os.O_RDONLY
	}
	file, err := os.OpenFile(path, access|unix.O_DIRECT, 0)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	control, err := os.Open("/dev/loop-control")
	if err != nil {
		return nil, err
	}
	defer control.Close()
	config := unix.LoopConfig{Fd: uint32(file.Fd()), Size: 512, Info: unix.LoopInfo64{Flags: unix.LO_FLAGS_AUTOCLEAR | unix.LO_FLAGS_DIRECT_IO}}
	const tries = 64 // another program may take the device that was free
	for try := 1; ; try++ {
		n, err := unix.IoctlRetInt(int(control.Fd()), unix.LOOP_CTL_GET_FREE)
		if err != nil {
			return nil, err
		}
		device, err := os.OpenFile(fmt.Sprint("/dev/loop", n), access, 0)
		if err != nil {
			return nil, err
		}
		if err = unix.IoctlLoopConfigure(int(device.Fd()), &config); err == nil {
			return device, nil
		}
		if err := errors.Join(err, device.Close()); !errors.Is(err, unix.EBUSY) || try == tries {
			return nil, err
		}
	}
}

// Has reports whether a file has a loop device.
func Has(path string) bool { return len(Devices(path)) > 0 }

// Devices returns the numbers of a file's loop devices.
func Devices(path string) (numbers []uint64) {
	var file, device unix.Stat_t
	if unix.Stat(path, &file) != nil {
		return nil
	}
	devices, _ := filepath.Glob("/sys/devices/virtual/block/loop*/loop") // the pattern is well formed
	for _, dir := range devices {
		f, err := os.Open("/dev/" + filepath.Base(filepath.Dir(dir)))
		if err != nil {
			continue // it has gone
		}
		status, err := unix.IoctlLoopGetStatus64(int(f.Fd()))
		err = errors.Join(err, unix.Fstat(int(f.Fd()), &device), f.Close())
		if err == nil && status.Device == file.Dev && status.Inode == file.Ino {
			numbers = append(numbers, device.Rdev)
		}
	}
	return numbers
}
