package inside

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"strings"

	"etcpve/cfs/layout/pvefs"

	"golang.org/x/sys/unix"
)

// Write puts a regular file with this text at a path. A file that is there keeps
// its owner and its permissions; a link is replaced. Nothing is written if the
// text is there already.
func (r *Root) Write(name, text string, perm fs.FileMode) error {
	owner, group, plain := r.uid, r.gid, false
	if st, err := r.stat(name, false); err == nil && st.Mode&unix.S_IFMT == unix.S_IFREG {
		owner, group, perm, plain = int(st.Uid), int(st.Gid), fs.FileMode(st.Mode&0o777), true
	}
	if plain {
		if old, err := r.Read(name); err == nil && old == text {
			return nil
		}
	}
	dir, last, err := r.parent(name)
	if err != nil {
		return err
	}
	defer unix.Close(dir)
	fresh := "." + last + "." + rand.Text()
	fd, err := unix.Openat(dir, fresh, unix.O_WRONLY|unix.O_CREAT|unix.O_EXCL|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0o600)
	if err != nil {
		return &fs.PathError{Op: "create", Path: name, Err: err}
	}
	f := os.NewFile(uintptr(fd), name)
	_, err = f.WriteString(text)
	err = errors.Join(err, f.Chown(owner, group), f.Chmod(perm), f.Close())
	if err == nil {
		err = unix.Renameat(dir, fresh, dir, last)
	}
	if err != nil {
		return errors.Join(fmt.Errorf("write %s: %w", name, err), unix.Unlinkat(dir, fresh, 0))
	}
	return nil
}

// MakeDir makes a directory and those above it, unless a path leads to one.
func (r *Root) MakeDir(name string, perm fs.FileMode) error {
	done := ""
	for part := range strings.SplitSeq(strings.Trim(path.Clean("/"+name), "/"), "/") {
		done = path.Join(done, part)
		if r.IsDir(done) {
			continue
		}
		dir, last, err := r.parent(done)
		if err != nil {
			return err
		}
		err = unix.Mkdirat(dir, last, uint32(perm))
		if err == nil {
			err = r.give(dir, last, perm)
		}
		unix.Close(dir)
		if err != nil {
			return &fs.PathError{Op: "mkdir", Path: done, Err: err}
		}
	}
	return nil
}

// give makes a new directory that of the container's root, with its mode whatever the umask.
func (r *Root) give(dir int, name string, perm fs.FileMode) error {
	fd, err := unix.Openat(dir, name, unix.O_RDONLY|unix.O_DIRECTORY|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0)
	if err != nil {
		return err
	}
	return errors.Join(unix.Fchown(fd, r.uid, r.gid), unix.Fchmod(fd, uint32(perm)), unix.Close(fd))
}

// PutLink puts a link to target at a path, in place of a file or link there.
func (r *Root) PutLink(target, name string) error {
	if r.Link(name) == target {
		return nil
	}
	dir, last, err := r.parent(name)
	if err != nil {
		return err
	}
	defer unix.Close(dir)
	fresh := "." + last + "." + rand.Text()
	err = unix.Symlinkat(target, dir, fresh)
	if err == nil {
		err = unix.Fchownat(dir, fresh, r.uid, r.gid, unix.AT_SYMLINK_NOFOLLOW)
	}
	if err == nil {
		err = unix.Renameat(dir, fresh, dir, last)
	}
	if err != nil {
		return errors.Join(&fs.PathError{Op: "symlink", Path: name, Err: err}, pvefs.IgnoreMissing(unix.Unlinkat(dir, fresh, 0)))
	}
	return nil
}

// Remove removes the file or link at a path, if there is one.
func (r *Root) Remove(name string) error {
	dir, last, err := r.parent(name)
	if err != nil {
		return pvefs.IgnoreMissing(err)
	}
	defer unix.Close(dir)
	if err := pvefs.IgnoreMissing(unix.Unlinkat(dir, last, 0)); err != nil {
		return &fs.PathError{Op: "remove", Path: name, Err: err}
	}
	return nil
}
