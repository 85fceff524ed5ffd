package hold

import (
	"errors"
	"fmt"
	"os"
	"path"
	"strings"

	"golang.org/x/sys/unix"

	"etcpve/agents/kit/fileflags"
	"etcpve/cfs/format/guest"
)

// openMountPoint opens the directory of a mount point in a stage. If the volume above lacks it,
// it is added in a cover, because that volume is read-only.
func (s Stage) openMountPoint(target string) (fd int, err error) {
	target = path.Clean("/" + target)
	dir := target
	for fd, err = s.openDir(dir); err == unix.ENOENT && dir != "/"; fd, err = s.openDir(dir) {
		dir = path.Dir(dir)
	}
	if err != nil {
		return -1, fmt.Errorf("'%s' is not a directory in the container: %w", target, err)
	}
	if dir == target {
		return fd, nil
	}
	original := os.NewFile(uintptr(fd), dir)
	defer original.Close()
	if err := cover(original, strings.Trim(target[len(dir):], "/"), int(guest.HostID(s.Maps, "u")), int(guest.HostID(s.Maps, "g"))); err != nil {
		return -1, fmt.Errorf("add the directory '%s': %w", target, err)
	}
	return s.openDir(target)
}

func (s Stage) openDir(name string) (int, error) {
	root, err := unix.Open(s.Dir, unix.O_PATH|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	if err != nil {
		return -1, err
	}
	defer unix.Close(root)
	return unix.Openat2(root, "."+name, &unix.OpenHow{
		Flags: unix.O_RDONLY | unix.O_DIRECTORY | unix.O_CLOEXEC, Resolve: unix.RESOLVE_BENEATH | unix.RESOLVE_NO_SYMLINKS})
}

// cover mounts a tmpfs over a directory. It looks the same, has a bind mount for each entry, and
// has a path of new directories besides.
func cover(dir *os.File, missing string, uid, gid int) error {
	names, err := dir.Readdirnames(0)
	if err != nil {
		return err
	}
	top, err := newTmpfs()
	if err != nil {
		return err
	}
	defer unix.Close(top)
	if err := put(top, int(dir.Fd())); err != nil {
		return err
	}
	for _, name := range names {
		if err := bindEntry(int(dir.Fd()), top, name); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
	}
	made := ""
	for part := range strings.SplitSeq(missing, "/") {
		made = path.Join(made, part)
		if err := errors.Join(unix.Mkdirat(top, made, 0o755), unix.Fchownat(top, made, uid, gid, 0)); err != nil {
			return err
		}
	}
	return copyAttributes(int(dir.Fd()), top)
}

func newTmpfs() (int, error) {
	fs, err := unix.Fsopen("tmpfs", unix.FSOPEN_CLOEXEC)
	if err != nil {
		return -1, err
	}
	defer unix.Close(fs)
	if err := unix.FsconfigCreate(fs); err != nil {
		return -1, err
	}
	return unix.Fsmount(fs, unix.FSMOUNT_CLOEXEC, 0)
}

// bindEntry shows an entry of one directory in another, without following it if it is a link.
func bindEntry(from, to int, name string) error {
	tree, err := unix.OpenTree(from, name, unix.OPEN_TREE_CLONE|unix.OPEN_TREE_CLOEXEC|unix.AT_RECURSIVE|unix.AT_SYMLINK_NOFOLLOW)
	if err != nil {
		return err
	}
	defer unix.Close(tree)
	st, err := statOf(tree)
	if err == nil {
		err = add(to, name, st.Mode&unix.S_IFMT != unix.S_IFDIR)
	}
	if err != nil {
		return err
	}
	return unix.MoveMount(tree, "", to, name, unix.MOVE_MOUNT_F_EMPTY_PATH)
}

// copyAttributes gives a cover the owner, mode, times, extended attributes and flags of its directory.
func copyAttributes(from, top int) error {
	st, err := statOf(from)
	if err != nil {
		return err
	}
	to, err := unix.Openat(top, ".", unix.O_RDONLY|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	if err != nil {
		return err
	}
	defer unix.Close(to)
	err = errors.Join(unix.Fchown(to, int(st.Uid), int(st.Gid)), unix.Fchmod(to, st.Mode&0o7777), unix.UtimesNanoAt(to, ".", []unix.Timespec{st.Atim, st.Mtim}, 0))
	names, value := make([]byte, 64<<10), make([]byte, 64<<10) // the kernel's limits
	n, _ := unix.Flistxattr(from, names)                       // not every file system has them
	for name := range strings.FieldsFuncSeq(string(names[:max(n, 0)]), func(r rune) bool { return r == 0 }) {
		size, e := unix.Fgetxattr(from, name, value)
		if e == nil {
			e = unix.Fsetxattr(to, name, value[:size], 0)
		}
		if e != unix.ENOTSUP { // tmpfs has user.* since Linux 6.6
			err = errors.Join(err, e)
		}
	}
	flags, _ := fileflags.Get(from)
	_, _ = fileflags.Add(to, flags) // as far as tmpfs has them
	return err
}
