package subvolumes

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"unsafe"

	"golang.org/x/sys/unix"

	"etcpve/agents/kit/fileflags"
)

// Requests of ioctl, and the flag of a read-only subvolume, from linux/btrfs.h.
const (
	createSnapshot  = 0x50009401 // BTRFS_IOC_SNAP_CREATE
	createSubvolume = 0x5000940e // BTRFS_IOC_SUBVOL_CREATE
	deleteSubvolume = 0x5000940f // BTRFS_IOC_SNAP_DESTROY
	getFlags        = 0x80089419 // BTRFS_IOC_SUBVOL_GETFLAGS
	setFlags        = 0x4008941a // BTRFS_IOC_SUBVOL_SETFLAGS
	getChildren     = 0xd000943d // BTRFS_IOC_GET_SUBVOL_ROOTREF
	readOnlyFlag    = 2
)

// Ioctl sends a request with a pointer to a file.
func Ioctl[T any](f *os.File, request uintptr, argument *T) error {
	if _, _, errno := unix.Syscall(unix.SYS_IOCTL, f.Fd(), request, uintptr(unsafe.Pointer(argument))); errno != 0 {
		return fmt.Errorf("%s: %w", f.Name(), errno)
	}
	return nil
}

func withOpen(path string, do func(*os.File) error) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	return do(f)
}

// changeEntry creates or deletes the subvolume at a path. Source is the descriptor that a snapshot is taken of.
func changeEntry(request uintptr, path string, source uintptr) error {
	args := struct { // struct btrfs_ioctl_vol_args
		Source int64
		Name   [4088]byte
	}{Source: int64(source)}
	copy(args.Name[:], filepath.Base(path))
	if err := withOpen(filepath.Dir(path), func(dir *os.File) error { return Ioctl(dir, request, &args) }); err != nil {
		return fmt.Errorf("subvolume '%s': %w", filepath.Base(path), err)
	}
	return nil
}

// SetReadOnly forbids or allows writes to a subvolume. Unlike "btrfs property set", it leaves the
// subvolume its Received UUID, by which it is the base for a stream.
func SetReadOnly(subvolume *os.File, readOnly bool) error {
	var flags uint64
	if readOnly {
		flags = readOnlyFlag
	}
	return Ioctl(subvolume, setFlags, &flags)
}

func setReadOnlyAt(path string, readOnly bool) error {
	return withOpen(path, func(f *os.File) error { return SetReadOnly(f, readOnly) })
}

// MayHaveNested is false if the kernel knows of no subvolume inside a subvolume. It reads no directories.
//
// The kernel does not list a subvolume while that is being renamed. A snapshot waits for the rename,
// so whoever takes one has to ask before and after it.
func MayHaveNested(path string) bool {
	f, err := os.Open(path)
	if err != nil {
		return !errors.Is(err, os.ErrNotExist)
	}
	defer f.Close()
	return mayHaveNested(f)
}

func mayHaveNested(subvolume *os.File) bool {
	var children struct { // struct btrfs_ioctl_get_subvol_rootref_args
		_     [1 + 255*2]uint64
		Count uint8
		_     [7]uint8
	}
	return Ioctl(subvolume, getChildren, &children) != nil || children.Count > 0
}

// Delete deletes a subvolume that no container uses, and those inside it.
func Delete(ctx context.Context, path string) error {
	if err := changeEntry(deleteSubvolume, path, 0); !errors.Is(err, unix.ENOTEMPTY) && !isLocked(path) {
		return err
	}
	nested, err := Nested(ctx, path)
	if err != nil {
		return err
	}
	all := append([]string{path}, nested...)
	for _, subvolume := range all {
		if err := errors.Join(setReadOnlyAt(subvolume, false), withOpen(subvolume, fileflags.Unlock)); err != nil {
			return err
		}
	}
	for _, subvolume := range nested {
		if err := withOpen(filepath.Dir(subvolume), fileflags.Unlock); err != nil {
			return err
		}
	}
	for _, subvolume := range slices.Backward(all) {
		if err := changeEntry(deleteSubvolume, subvolume, 0); err != nil {
			return err
		}
	}
	return nil
}

// Sync writes the file system of a directory to its disks. On Btrfs, that commits the transaction.
func Sync(dir string) error {
	return withOpen(dir, func(f *os.File) error { return unix.Syncfs(int(f.Fd())) })
}
