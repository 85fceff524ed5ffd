package hold

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"etcpve/agents/lxc/loop"
	"etcpve/cfs/layout/mounttable"
)

// attributes are the options that any mount can have.
var attributes = map[string]uint64{
	"ro": unix.MOUNT_ATTR_RDONLY, "nodev": unix.MOUNT_ATTR_NODEV, "noexec": unix.MOUNT_ATTR_NOEXEC,
	"nosuid": unix.MOUNT_ATTR_NOSUID, "noatime": unix.MOUNT_ATTR_NOATIME,
}

// at mounts it at a directory of the calling thread's namespace.
func (m Mount) at(ctx context.Context, dir string) error {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	if !m.Directory {
		mount := loop.Mount
		if m.ReadOnce {
			mount = loop.MountDirect
		}
		err := mount(ctx, m.Source, dir, m.Options...)
		if err != nil && slices.Contains(m.Options, "ro") && m.replay(ctx, dir) == nil {
			err = mount(ctx, m.Source, dir, m.Options...)
		}
		if err != nil {
			return err
		}
		return private(dir)
	}
	source, err := openSource(m.Source, m.NoLinks)
	if err != nil {
		return err
	}
	defer unix.Close(source)
	if err := unix.Mount(fmt.Sprintf("/proc/self/fd/%d", source), dir, "", unix.MS_BIND|unix.MS_REC, ""); err != nil {
		return fmt.Errorf("mount %s: %w", m.Source, err)
	}
	if err := m.isolate(dir); err != nil {
		return err
	}
	attr := unix.MountAttr{}
	for _, option := range m.Options {
		attr.Attr_set |= attributes[option]
	}
	if attr.Attr_set&unix.MOUNT_ATTR_NOATIME != 0 {
		attr.Attr_clr = unix.MOUNT_ATTR__ATIME
	}
	if attr.Attr_set == 0 {
		return nil
	}
	if err := unix.MountSetattr(unix.AT_FDCWD, dir, unix.AT_RECURSIVE, &attr); err != nil {
		return fmt.Errorf("mount %s: options %s: %w", m.Source, strings.Join(m.Options, ","), err)
	}
	return nil
}

// replay has the kernel complete what was being written when the node ended: it does so where
// it may write, and refuses to show a file system without.
func (m Mount) replay(ctx context.Context, dir string) error {
	if err := loop.Mount(ctx, m.Source, dir, "noatime"); err != nil {
		return err
	}
	return unix.Unmount(dir, 0)
}

// isolate keeps what is mounted below a bind mount from the node. One that follows the node
// still receives the node's mounts.
func (m Mount) isolate(dir string) error {
	if !m.follows {
		if err := private(dir); err != nil {
			return err
		}
		return detachZFSSnapshots(dir)
	}
	if err := unix.Mount("", dir, "", unix.MS_REC|unix.MS_SLAVE, ""); err != nil {
		return fmt.Errorf("mount %s: set slave propagation: %w", dir, err)
	}
	return nil
}

// detachZFSSnapshots unmounts the snapshots that have come along with a private bind mount. ZFS mounts
// one when somebody looks into it, and cannot destroy it while a copy of that mount exists.
func detachZFSSnapshots(dir string) error {
	if _, err := os.Lstat(dir + "/.zfs"); err != nil {
		return nil
	}
	dir, e1 := filepath.EvalSymlinks(dir)
	table, e2 := mounttable.Read("/proc/thread-self/mountinfo")
	if err := errors.Join(e1, e2); err != nil {
		return err
	}
	for _, m := range slices.Backward(table) {
		if filepath.Dir(m.Mountpoint) == dir+"/.zfs/snapshot" {
			_ = unix.Unmount(m.Mountpoint, unix.MNT_DETACH|unix.UMOUNT_NOFOLLOW) // the container also works with it
		}
	}
	return nil
}

// private keeps what is mounted below from the rest of the node.
func private(dir string) error {
	if err := unix.Mount("", dir, "", unix.MS_REC|unix.MS_PRIVATE, ""); err != nil {
		return fmt.Errorf("mount %s: set private propagation: %w", dir, err)
	}
	return nil
}

// take mounts it aside and returns a handle to it, which is all that holds it then. If
// like is given, what is mounted takes owner and mode from there.
func (m Mount) take(ctx context.Context, aside string, like *unix.Stat_t) (tree int, err error) {
	if err := m.at(ctx, aside); err != nil {
		return -1, err
	}
	if like != nil {
		err = errors.Join(os.Chown(aside, int(like.Uid), int(like.Gid)), unix.Chmod(aside, like.Mode&0o7777))
	}
	if err == nil && m.locked {
		tree, err = cloneLockedTree(aside)
	} else if err == nil {
		tree, err = cloneTree(aside)
	}
	if err == nil && len(m.Owners) > 0 {
		err = m.own(tree)
	}
	if err != nil {
		err = fmt.Errorf("mount %s: open the mount: %w", m.Source, err)
	}
	return tree, errors.Join(err, unix.Unmount(aside, unix.MNT_DETACH), os.Remove(aside))
}

// mountRoot mounts the container's root at a directory.
func (o Order) mountRoot(ctx context.Context, dir string) error {
	if len(o.Root.Owners) == 0 {
		return o.Root.at(ctx, dir)
	}
	tree, err := o.Root.take(ctx, filepath.Join(o.dir(), "aside", "rootfs"), nil)
	if err != nil {
		return err
	}
	defer unix.Close(tree)
	return unix.MoveMount(tree, "", unix.AT_FDCWD, dir, unix.MOVE_MOUNT_F_EMPTY_PATH)
}

// put moves a tree onto a directory or file of the calling thread's root.
func put(tree, onto int) error {
	return unix.MoveMount(tree, "", onto, "", unix.MOVE_MOUNT_F_EMPTY_PATH|unix.MOVE_MOUNT_T_EMPTY_PATH)
}

// walk opens a path below the calling thread's root without following a link, which the
// container may have changed at any moment. What is missing is made, as owner's: directories,
// and at the end a file if one is asked for.
func walk(path string, file bool, owner Owner) (fd int, err error) {
	return walkBelow("/", path, file, owner)
}

// walkBelow is walk for a container whose root is at a directory.
func walkBelow(root, path string, file bool, owner Owner) (fd int, err error) {
	fd, err = unix.Open(root, unix.O_PATH|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	if err != nil {
		return -1, err
	}
	parts := slices.DeleteFunc(strings.Split(path, "/"), func(p string) bool { return p == "" || p == "." })
	for i, part := range parts {
		if part == ".." {
			_ = unix.Close(fd)
			return -1, fmt.Errorf("'%s' is a link that points outside of its directory, which is not allowed", path)
		}
		next, err := step(fd, part, file && i == len(parts)-1, owner)
		_ = unix.Close(fd) // only a place was open
		if errors.Is(err, unix.ELOOP) || errors.Is(err, unix.ENOTDIR) {
			err = fmt.Errorf("'/%s' is not a directory in the container, or is a symbolic link: specify the link's target instead", strings.Join(parts[:i+1], "/"))
		}
		if err != nil {
			return -1, err
		}
		fd = next
	}
	return fd, nil
}

func step(dir int, name string, file bool, owner Owner) (int, error) {
	flags := unix.O_PATH | unix.O_NOFOLLOW | unix.O_CLOEXEC
	if !file {
		flags |= unix.O_DIRECTORY
	}
	fd, err := unix.Openat(dir, name, flags, 0)
	if !errors.Is(err, unix.ENOENT) {
		return fd, err
	}
	err = owner.does(func() error { return add(dir, name, file) })
	if errors.Is(err, unix.EACCES) { // in a directory of somebody else's
		err = add(dir, name, file)
		if err == nil {
			err = unix.Fchownat(dir, name, owner.UID, owner.GID, unix.AT_SYMLINK_NOFOLLOW)
		}
	}
	if err != nil {
		return -1, err
	}
	return unix.Openat(dir, name, flags, 0)
}

// add makes an empty directory or file.
func add(dir int, name string, file bool) error {
	if !file {
		return unix.Mkdirat(dir, name, 0o755)
	}
	made, err := unix.Openat(dir, name, unix.O_CREAT|unix.O_EXCL|unix.O_NOFOLLOW|unix.O_WRONLY|unix.O_CLOEXEC, 0o644)
	if err != nil {
		return err
	}
	return unix.Close(made)
}

// does has the calling thread do something as an owner: a file system that a container has
// mounted itself knows no user of the node.
func (o Owner) does(what func() error) error {
	if err := errors.Join(unix.Setfsgid(o.GID), unix.Setfsuid(o.UID)); err != nil {
		return err
	}
	return errors.Join(what(), unix.Setfsuid(0), unix.Setfsgid(0))
}

func statOf(fd int) (*unix.Stat_t, error) {
	var s unix.Stat_t
	err := unix.Fstat(fd, &s)
	return &s, err
}
