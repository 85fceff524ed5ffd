package hold

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// A Place is where a thread can put things into a running container: it goes back and
// forth between the mounts of the holder and those of the container. The thread is of no
// use for anything else afterwards.
type Place struct {
	order          Order
	holder, inside int    // the namespaces
	root           string // where the container's root is in its namespace
}

// Enter finds the container of two processes: its holder, and its first one.
func (o Order) Enter(holder, first int) (p Place, err error) {
	p.order, p.root = o, "/"
	if p.holder, err = mountsOf(holder); err != nil {
		return p, err
	}
	if p.inside, err = mountsOf(first); err != nil {
		_ = unix.Close(p.holder)
		return p, err
	}
	// The kernel lets no thread change that shares its directory with others.
	if err := unix.Unshare(unix.CLONE_FS); err != nil {
		p.Close()
		return p, fmt.Errorf("cannot enter the container's namespaces: %w", err)
	}
	return p, nil
}

// Close forgets the container.
func (p Place) Close() {
	_ = unix.Close(p.holder) // nothing was written
	_ = unix.Close(p.inside)
}

func mountsOf(pid int) (int, error) {
	fd, err := unix.Open(fmt.Sprintf("/proc/%d/ns/mnt", pid), unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return -1, fmt.Errorf("process %d: open its mount namespace: %w", pid, err)
	}
	return fd, nil
}

func enter(ns int) error {
	if err := unix.Setns(ns, unix.CLONE_NEWNS); err != nil {
		return fmt.Errorf("enter the container's mount namespace: %w", err)
	}
	return nil
}

// aside is where only the holder sees what is to go into the container.
func (p Place) aside(key string) string { return filepath.Join(p.order.dir(), "aside", key) }

// Mount gives the container a mount point.
func (p Place) Mount(ctx context.Context, m Mount) error {
	if err := p.mount(ctx, m); err != nil {
		return fmt.Errorf("%s: %w", m.Key, err)
	}
	return nil
}

func (p Place) mount(ctx context.Context, m Mount) error {
	if err := enter(p.inside); err != nil {
		return err
	}
	onto, err := walkBelow(p.root, m.Target, false, p.order.Owner)
	if err != nil {
		return err
	}
	defer unix.Close(onto)
	covered, err := statOf(onto)
	if err != nil {
		return err
	}
	if !m.KeepAttrs {
		covered = nil
	}
	if err := enter(p.holder); err != nil {
		return err
	}
	_ = unix.Unmount(p.aside(m.Key), unix.MNT_DETACH) // only a change that was killed leaves it mounted
	m.follows = !m.restricts()                        // the kernel would pass a later mount on without the options
	m.locked = p.order.Owner.UID != 0 && m.restricts()
	tree, err := m.take(ctx, p.aside(m.Key), covered)
	if err != nil {
		return err
	}
	defer unix.Close(tree)
	if isMounted(tree, onto) { // by an agent that was killed before it noted that
		return nil
	}
	return p.put(tree, onto, m.Target)
}

// isMounted reports whether a place is a mount of the same directory as a tree.
func isMounted(tree, place int) bool {
	var a, b unix.Statx_t
	err := errors.Join(unix.Statx(tree, "", unix.AT_EMPTY_PATH, unix.STATX_INO, &a), unix.Statx(place, "", unix.AT_EMPTY_PATH, unix.STATX_INO, &b))
	return err == nil && b.Attributes&unix.STATX_ATTR_MOUNT_ROOT != 0 && a.Ino == b.Ino && a.Dev_major == b.Dev_major && a.Dev_minor == b.Dev_minor
}

func (p Place) put(tree, onto int, target string) error {
	if err := enter(p.inside); err != nil {
		return err
	}
	if err := put(tree, onto); err != nil {
		return fmt.Errorf("mount at %s: %w", target, err)
	}
	return nil
}

// mountAll gives the container those of its mount points that come before liblxc's mounts, or
// the others.
func (p Place) mountAll(ctx context.Context, late bool) error {
	for _, m := range p.order.Mounts {
		if m.Late != late {
			continue
		}
		if err := p.Mount(ctx, m); err != nil {
			return err
		}
	}
	return nil
}

// furnish gives the container what comes after liblxc's mounts.
func (p Place) furnish(ctx context.Context) error {
	if err := p.mountAll(ctx, true); err != nil {
		return err
	}
	for _, d := range p.order.Devices {
		if err := p.Device(d); err != nil {
			return err
		}
	}
	return nil
}

// ErrBusy says that the container uses what is to be taken away.
var ErrBusy = errors.New("it is in use in the container")

// Unmount removes the container's mount at a path; a path without one is no error. If a source is
// given and the path shows another file system, it returns ErrBusy.
func (p Place) Unmount(target, source string) (err error) {
	var wanted identity
	if source != "" {
		if wanted, err = identify(source); err != nil {
			return err
		}
	}
	if err := enter(p.inside); err != nil {
		return err
	}
	if source != "" && !wanted.isAt(target) {
		return ErrBusy
	}
	switch err := unix.Unmount(target, unix.UMOUNT_NOFOLLOW); err {
	case nil, unix.EINVAL, unix.ENOENT:
		return nil
	case unix.EBUSY:
		return ErrBusy
	default:
		return fmt.Errorf("unmount %s: %w", target, err)
	}
}

// Unplug takes a device from the container, with the empty file that it was mounted on.
func (p Place) Unplug(device string) error {
	if err := p.Unmount(device, ""); err != nil {
		return err
	}
	dir, err := openExisting(filepath.Dir(device))
	if err != nil {
		return nil // the container has removed it
	}
	defer unix.Close(dir)
	var st unix.Stat_t
	if name := filepath.Base(device); unix.Fstatat(dir, name, &st, unix.AT_SYMLINK_NOFOLLOW) == nil && st.Mode&unix.S_IFMT == unix.S_IFREG && st.Size == 0 {
		_ = unix.Unlinkat(dir, name, 0) // the device has gone in any case
	}
	return nil
}

// Device gives the container a device of the node.
func (p Place) Device(d Device) error {
	if err := p.device(d); err != nil {
		return fmt.Errorf("%s: %w", d.Key, err)
	}
	return nil
}

func (p Place) device(d Device) error {
	if err := enter(p.holder); err != nil {
		return err
	}
	var real unix.Stat_t
	if err := unix.Stat(d.Path, &real); err != nil {
		return fmt.Errorf("%s: %w", d.Path, err)
	}
	if kind := real.Mode & unix.S_IFMT; kind != unix.S_IFCHR && kind != unix.S_IFBLK {
		return fmt.Errorf("%s is not a device", d.Path)
	}
	tree, err := p.node(d, real)
	if err != nil {
		return err
	}
	defer unix.Close(tree)
	if err := enter(p.inside); err != nil {
		return err
	}
	onto, err := walk(d.Path, true, p.order.Owner)
	if err != nil {
		return err
	}
	defer unix.Close(onto)
	return p.put(tree, onto, d.Path)
}

// node makes a node like that of a device, with an owner whom the container knows, on a
// file system that goes with it.
func (p Place) node(d Device, real unix.Stat_t) (tree int, err error) {
	aside := p.aside(d.Key)
	if err := os.MkdirAll(aside, 0o755); err != nil {
		return -1, err
	}
	if err := unix.Mount("passthrough", aside, "tmpfs", unix.MS_NOSUID|unix.MS_NOEXEC, "size=8k,mode=755"); err != nil {
		return -1, err
	}
	name := filepath.Join(aside, "node")
	if err = unix.Mknod(name, real.Mode&unix.S_IFMT|d.Mode, int(real.Rdev)); err == nil {
		err = errors.Join(os.Chown(name, d.Owner.UID, d.Owner.GID), unix.Chmod(name, d.Mode))
	}
	if err == nil {
		err = private(aside)
	}
	if err == nil {
		tree, err = unix.OpenTree(unix.AT_FDCWD, name, unix.OPEN_TREE_CLONE|unix.OPEN_TREE_CLOEXEC)
	}
	return tree, errors.Join(err, unix.Unmount(aside, unix.MNT_DETACH), os.Remove(aside))
}
