// Package replicate implements the container-specific parts of replication: it freezes the file
// systems of a running container, so that their images can be read in a consistent state.
package replicate

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"etcpve/agents/guest/job"
	"etcpve/agents/kit/host"
	"etcpve/agents/lxc/node"
	"etcpve/agents/lxc/record"
	"etcpve/agents/storage"
	"etcpve/agents/storage/subvolumes"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/layout"
)

// Requests of ioctl, from linux/fs.h.
const (
	freeze = 0xc0045877
	thaw   = 0xc0045878
)

func recordOf(j job.Job) (record.Record, error) {
	r, _, err := record.Dir(j.Guest.(node.Node).RunDir).Load(j.VMID)
	return r, err
}

// PID returns the first process of a running container.
func PID(j job.Job) int {
	r, _ := recordOf(j) // it is only logged
	return r.Init.PID
}

// Freeze flushes the file systems of volumes, and blocks writes to them while do runs. Reads go on.
// A directory has no file system of its own, so beside other volumes it needs the processes frozen.
// Alone, it needs that only while its nested subvolumes keep changing, and do is then called again.
func Freeze(ctx context.Context, j job.Job, volumes []string, do func() error) error {
	r, err := recordOf(j)
	if err != nil {
		return err
	}
	var mounts []*os.File
	processes := false
	for _, v := range guest.Volumes(layout.LXC, r.Section()) {
		if !slices.Contains(volumes, v.Volume) {
			continue
		}
		if format, _ := j.Catalog.Format(v.Volume); format == storage.Subvol { // openMount reports an unknown volume
			processes = len(volumes) > 1
			continue
		}
		mount, err := openMount(j, r.Init.PID, v)
		if err != nil {
			return fmt.Errorf("%s: %w", v.Key, err)
		}
		defer mount.Close()
		mounts = append(mounts, mount)
		_ = unix.Syncfs(int(mount.Fd())) // most of it, while the container goes on
	}
	if processes {
		if err := freezeProcesses(ctx, j); err != nil {
			return err
		}
	}
	for _, mount := range mounts {
		if err := unix.IoctlSetInt(int(mount.Fd()), freeze, 0); err != nil {
			return fmt.Errorf("cannot freeze the file system at %s: %w", mount.Name(), err)
		}
		// The descriptor also works if the container ends meanwhile. Release reports a failure.
		defer func() { _ = unix.IoctlSetInt(int(mount.Fd()), thaw, 0) }()
	}
	if err := do(); len(volumes) > 1 || !errors.Is(err, subvolumes.ErrChanging) {
		return err
	}
	if err := freezeProcesses(ctx, j); err != nil {
		return err
	}
	return do()
}

// Release thaws all file systems of a container, also those that a process has frozen which has died.
func Release(ctx context.Context, j job.Job) error {
	r, err := recordOf(j)
	if err != nil {
		return err
	}
	for _, v := range guest.Volumes(layout.LXC, r.Section()) {
		mount, e := openMount(j, r.Init.PID, v)
		if e != nil { // the container may have ended
			thawUnmounted(ctx, j, v.Volume)
			continue
		}
		if e := unix.IoctlSetInt(int(mount.Fd()), thaw, 0); e != nil && !errors.Is(e, unix.EINVAL) { // which says that it is not frozen
			err = errors.Join(err, fmt.Errorf("%s: thaw: %w", v.Key, e))
		}
		mount.Close()
	}
	if _, e := os.Stat(frozenFile(j)); e == nil && err == nil && r.Init.PID != 0 {
		err = errors.Join(j.Guest.Freeze(ctx, j.VMID, true), os.Remove(frozenFile(j)))
	}
	return err
}

// frozenFile exists while a run may have the container's processes frozen.
func frozenFile(j job.Job) string {
	return record.Dir(j.Guest.(node.Node).RunDir).File(j.VMID, "frozen")
}

func freezeProcesses(ctx context.Context, j job.Job) error {
	if status, err := j.Guest.(node.Node).Status(ctx, j.VMID); err != nil || status != "running" {
		return err
	}
	if err := os.WriteFile(frozenFile(j), nil, 0o600); err != nil {
		return err
	}
	return j.Guest.Freeze(ctx, j.VMID, false)
}

// openMount opens the mount point of a volume in a running container. The container controls its
// paths, so what is found there has to be the volume's own file system.
func openMount(j job.Job, pid int, v guest.Volume) (*os.File, error) {
	path, err := j.Catalog.Path(v.Volume)
	if err != nil {
		return nil, err
	}
	root, err := os.Open(fmt.Sprintf("/proc/%d/root", pid))
	if err != nil {
		return nil, err
	}
	defer root.Close()
	at := "/" + strings.TrimPrefix(v.Options["mp"], "/")
	fd, err := unix.Openat2(int(root.Fd()), at, &unix.OpenHow{Flags: unix.O_RDONLY | unix.O_DIRECTORY | unix.O_CLOEXEC, Resolve: unix.RESOLVE_IN_ROOT | unix.RESOLVE_NO_MAGICLINKS})
	if err != nil {
		return nil, fmt.Errorf("open %s in the container: %w", at, err)
	}
	mount := os.NewFile(uintptr(fd), at)
	var found unix.Stat_t
	if err := unix.Fstat(fd, &found); err != nil || !isDeviceOf(found.Dev, path) {
		mount.Close()
		return nil, fmt.Errorf("the container no longer has '%s' mounted at %s", v.Volume, at)
	}
	return mount, nil
}

// thawUnmounted thaws the ext4 file system of a volume if the kernel still has it. A frozen one
// outlives its last mount, and keeps its device busy until it is thawed through a new one.
func thawUnmounted(ctx context.Context, j job.Job, volume string) {
	path, err := j.Catalog.Path(volume)
	if err != nil {
		return
	}
	active, _ := os.ReadDir("/sys/fs/ext4") // missing without the module
	for _, entry := range active {
		var info unix.Stat_t
		if device := "/dev/" + entry.Name(); unix.Stat(device, &info) == nil && isDeviceOf(info.Rdev, path) {
			argv := []string{"unshare", "--mount", "sh", "-c", `mount -t ext4 "$0" "$1" && fsfreeze --unfreeze "$1"`, device, j.Guest.(node.Node).RunDir}
			_, _ = j.Catalog.Run.Run(ctx, host.Command{Argv: argv}) // it fails if the file system is not frozen
		}
	}
}

// isDeviceOf reports whether a device is the volume at a path, or a loop device for it.
func isDeviceOf(device uint64, path string) bool {
	var volume unix.Stat_t
	if unix.Stat(path, &volume) != nil {
		return false
	}
	if volume.Mode&unix.S_IFMT == unix.S_IFBLK && volume.Rdev == device {
		return true
	}
	const loopMajor = 7
	name, err := os.Readlink(fmt.Sprintf("/sys/dev/block/%d:%d", unix.Major(device), unix.Minor(device)))
	if err != nil || unix.Major(device) != loopMajor {
		return false
	}
	loop, err := os.Open("/dev" + name[strings.LastIndexByte(name, '/'):])
	if err != nil {
		return false
	}
	defer loop.Close()
	info, err := unix.IoctlLoopGetStatus64(int(loop.Fd()))
	return err == nil && info.Device == volume.Dev && info.Inode == volume.Ino
}

// Activate clears the multi-mount protection of a volume that was copied while it was mounted.
func Activate(ctx context.Context, j job.Job, volume string) error {
	return j.Guest.(node.Node).Release(ctx, volume)
}
