package hold

import (
	"errors"
	"fmt"
	"slices"
	"syscall"

	"golang.org/x/sys/unix"
)

// restricts reports whether a mount has an option that an unprivileged container must not take away.
func (m Mount) restricts() bool {
	return slices.ContainsFunc(m.Options, func(option string) bool { return attributes[option]&^unix.MOUNT_ATTR_NOATIME != 0 })
}

// cloneTree returns a handle to a copy of the mounts at a directory.
func cloneTree(dir string) (int, error) {
	return unix.OpenTree(unix.AT_FDCWD, dir, unix.OPEN_TREE_CLONE|unix.OPEN_TREE_CLOEXEC|unix.AT_RECURSIVE)
}

// cloneLockedTree is cloneTree with options that no remount can remove. The kernel locks them
// when it copies mounts for another user namespace, and not when they are moved into one.
func cloneLockedTree(dir string) (tree int, err error) {
	own, err := unix.Open("/proc/thread-self/ns/mnt", unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return -1, err
	}
	defer unix.Close(own)
	copied, err := newNamespace("mnt", &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWUSER | syscall.CLONE_NEWNS})
	if err != nil {
		return -1, fmt.Errorf("cannot protect the mount's options against changes from inside the container: %w", err)
	}
	defer copied.Close()
	if err := enter(int(copied.Fd())); err != nil {
		return -1, err
	}
	tree, err = cloneTree(dir)
	return tree, errors.Join(err, enter(own))
}
