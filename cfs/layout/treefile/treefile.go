// Package treefile accesses the files of the cluster file system in a way that survives a restart of pmxcfs.
//
// Its functions are those of package os. In the process of a long task, which has called OutlastRestarts,
// they wait while pmxcfs is away, because a file that is missing then is not really gone. In agents
// and tools they do not wait: those try again, or tell their user.
package treefile

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// ReadFile is os.ReadFile for a regular file.
func ReadFile(path string) ([]byte, error) { return get(path, readUnpolled) }

// ReadDir is os.ReadDir.
func ReadDir(path string) ([]fs.DirEntry, error) { return get(path, os.ReadDir) }

// Stat is os.Stat.
func Stat(path string) (fs.FileInfo, error) { return get(path, os.Stat) }

// Glob is filepath.Glob.
func Glob(pattern string) ([]string, error) { return get(pattern, filepath.Glob) }

func get[T any](path string, read func(string) (T, error)) (value T, err error) {
	err = Do(path, func() error {
		value, err = read(path)
		return err
	})
	return value, err
}

// MkdirAll is os.MkdirAll.
func MkdirAll(path string, mode fs.FileMode) error {
	return Do(path, func() error { return os.MkdirAll(path, mode) })
}

// Mkdir is os.Mkdir. If pmxcfs ends before it answers, the directory may be reported as existing.
func Mkdir(path string, mode fs.FileMode) error {
	return Do(path, func() error { return os.Mkdir(path, mode) })
}

// Remove is os.Remove. If pmxcfs ends before it answers, the file may be reported as missing.
func Remove(path string) error { return Do(path, func() error { return os.Remove(path) }) }

// Rename is os.Rename.
func Rename(from, to string) error {
	wasUnanswered := false
	return Do(from, func() error {
		err := os.Rename(from, to)
		if wasUnanswered && errors.Is(err, fs.ErrNotExist) {
			_, err = os.Lstat(to) // the earlier attempt has moved it
		}
		wasUnanswered = wasUnanswered || IsUnanswered(err)
		return err
	})
}

// DirFS is os.DirFS.
func DirFS(root string) fs.FS { return dirFS{root, os.DirFS(root)} }

type dirFS struct {
	root  string
	files fs.FS
}

func (d dirFS) Open(name string) (fs.File, error) { return getIn(d, name, fs.FS.Open) }

func (d dirFS) ReadFile(name string) ([]byte, error) {
	if _, err := filepath.Localize(name); err != nil || d.root == "" {
		return fs.ReadFile(d.files, name) // which refuses it
	}
	content, err := ReadFile(d.root + "/" + name)
	if failure, ok := err.(*fs.PathError); ok {
		return nil, &fs.PathError{Op: failure.Op, Path: name, Err: failure.Err}
	}
	return content, err
}

func (d dirFS) ReadDir(name string) ([]fs.DirEntry, error) { return getIn(d, name, fs.ReadDir) }

func (d dirFS) Stat(name string) (fs.FileInfo, error) { return getIn(d, name, fs.Stat) }

func getIn[T any](d dirFS, name string, read func(fs.FS, string) (T, error)) (T, error) {
	return get(d.root, func(string) (T, error) { return read(d.files, name) })
}

// RenameExclusive renames a file unless the new name exists. Its error names the call and the files, as that of os.Rename does.
func RenameExclusive(from, to string) error {
	if err := unix.Renameat2(unix.AT_FDCWD, from, unix.AT_FDCWD, to, unix.RENAME_NOREPLACE); err != nil {
		return &os.LinkError{Op: "rename", Old: from, New: to, Err: err}
	}
	return nil
}
