// Package pvefs reads and changes the cluster file system.
//
// A Tree stands for the mount, such as /etc/pve. Names of files are relative to its root, which is
// "" or ".", and have no element "." or "..".
//
// A save replaces a file in one step, Edit does not lose the changes of other writers, and Atomically
// makes several changes one commit. A Record is a JSON file with a format number.
//
// Reads by root go through the one cache of the process, which is never stale; see package treecache.
//
// A Tree fails at once while pmxcfs restarts or has no quorum: agents try again in their next round,
// and tools tell their user. Tasks get a tree that waits; see Waiting.
package pvefs

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"etcpve/cfs/layout/treecache"

	"golang.org/x/sys/unix"
)

// A Tree is the cluster file system at a mount point, or in a transaction. It is an fs.FS, and is safe for
// concurrent use.
type Tree struct {
	dir    string
	waiter *waiter // nil if calls do not wait
}

// At returns the tree that is mounted on a directory.
func At(dir string) Tree { return Tree{dir: dir} }

// Dir returns the directory of the tree, for messages and for other programs.
func (t Tree) Dir() string { return t.dir }

// Path returns the path of a file outside the process, for messages, watches and other programs.
func (t Tree) Path(name ...string) string {
	return filepath.Join(append([]string{t.dir}, name...)...)
}

// MarshalText returns the directory, so that a Tree can be a flag or a part of a JSON message.
func (t Tree) MarshalText() ([]byte, error) { return []byte(t.dir), nil }

// UnmarshalText is At.
func (t *Tree) UnmarshalText(dir []byte) error {
	*t = At(string(dir))
	return nil
}

func isRoot(name string) bool { return name == "" || name == "." }

// resolve returns the path of a file, and refuses a name that could lead to another file than it seems to.
func (t Tree) resolve(op, name string) (string, error) {
	if isRoot(name) {
		return t.dir, nil
	}
	for element := range strings.SplitSeq(name, "/") {
		if element == "" || element == "." || element == ".." {
			return "", &fs.PathError{Op: op, Path: name, Err: fs.ErrInvalid}
		}
	}
	return filepath.Join(t.dir, name), nil
}

// read calls a function that only looks at the path of a file. The directory below an absent mount is empty,
// so a file that was found needs no check of the mount.
func (t Tree) read[T any](op, name string, read func(path string) (T, error)) (value T, err error) {
	path, err := t.resolve(op, name)
	if err != nil {
		return value, err
	}
	if !isRoot(name) {
		if value, err = read(path); err == nil || t.waiter == nil || t.isKnownMissing(name, err) {
			return value, err
		}
	}
	err = t.whileMounted(func() error {
		value, err = read(path)
		return err
	})
	return value, err
}

// change calls a function that changes the path of a file, and must be safe to repeat.
func (t Tree) change(op, name string, change func(path string) error) error {
	path, err := t.resolve(op, name)
	if err != nil {
		return err
	}
	return t.whileMounted(func() error { return change(path) })
}

// Open opens a file for reading.
func (t Tree) Open(name string) (fs.File, error) {
	f, err := t.read("open", name, os.Open)
	if err != nil {
		return nil, err
	}
	return f, nil
}

// ReadFile returns the content of a file.
func (t Tree) ReadFile(name string) ([]byte, error) {
	content, err := t.ReadString(name)
	if err != nil {
		return nil, err
	}
	return []byte(content), nil
}

// ReadString is ReadFile without a copy of what is cached.
func (t Tree) ReadString(name string) (string, error) {
	return t.readCached("open", name, (*treecache.Cache).ReadFile, func(path string) (string, error) {
		content, err := readUnpolled(path)
		return string(content), err
	})
}

// Text returns the content of a file, and "" for a missing one.
func (t Tree) Text(name string) (string, error) {
	content, err := t.ReadString(name)
	return content, IgnoreMissing(err)
}

// ReadDir returns the entries of a directory, sorted by name. It may leave out temporary files.
func (t Tree) ReadDir(name string) ([]fs.DirEntry, error) {
	return t.readCached("open", name, (*treecache.Cache).ReadDir, os.ReadDir)
}

// Stat describes a file, and follows links. Its mode does not tell whether there is quorum; see IsWritable.
func (t Tree) Stat(name string) (fs.FileInfo, error) {
	return t.readCached("stat", name, (*treecache.Cache).Stat, os.Stat)
}

// dirMode is for directories. The mount ignores it: there, each mode follows from the name.
const dirMode = 0o755

// MkdirAll creates a directory and its parents, but never the tree itself: that would begin a lost transaction anew.
func (t Tree) MkdirAll(name string) error {
	return t.change("mkdir", name, func(path string) error {
		if _, err := os.Stat(t.dir); err != nil {
			return err
		}
		return os.MkdirAll(path, dirMode)
	})
}

// Mkdir creates a directory. If pmxcfs ends before it answers, the directory may be reported as existing.
func (t Tree) Mkdir(name string) error {
	return t.change("mkdir", name, func(path string) error { return os.Mkdir(path, dirMode) })
}

// Remove removes a file or an empty directory. If pmxcfs ends before it answers, the file may be reported as missing.
func (t Tree) Remove(name string) error { return t.change("remove", name, os.Remove) }

// Rename moves a file, and replaces one that has the new name.
func (t Tree) Rename(from, to string) error { return t.move(from, to, os.Rename) }

// RenameExclusive moves a file unless the new name exists.
func (t Tree) RenameExclusive(from, to string) error { return t.move(from, to, renameExclusive) }

func (t Tree) move(from, to string, rename func(from, to string) error) error {
	target, err := t.resolve("rename", to)
	if err != nil {
		return err
	}
	wasUnanswered := false
	return t.change("rename", from, func(source string) error {
		err := rename(source, target)
		if wasUnanswered && errors.Is(err, fs.ErrNotExist) {
			_, err = os.Lstat(target) // the earlier attempt has moved it
		}
		wasUnanswered = wasUnanswered || IsUnanswered(err)
		return err
	})
}

// renameExclusive names the call and the files in its error, as os.Rename does.
func renameExclusive(from, to string) error {
	if err := unix.Renameat2(unix.AT_FDCWD, from, unix.AT_FDCWD, to, unix.RENAME_NOREPLACE); err != nil {
		return &os.LinkError{Op: "rename", Old: from, New: to, Err: err}
	}
	return nil
}

// IgnoreMissing returns nil if err says that a file does not exist, and otherwise err.
func IgnoreMissing(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}
