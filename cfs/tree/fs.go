package tree

import (
	"errors"
	"io/fs"
	"time"
)

// FS returns the tree for the functions ReadFile, ReadDir and Stat of package fs. Each call sees the
// tree as it is then. The content that ReadFile returns must not be modified.
func (t *Tree) FS() fs.FS { return files{t} }

type files struct{ tree *Tree }

func (f files) find(op, path string) (Entry, error) {
	if path == "." {
		path = ""
	}
	e, ok := f.tree.Lookup(path)
	if !ok {
		return e, &fs.PathError{Op: op, Path: path, Err: fs.ErrNotExist}
	}
	return e, nil
}

// Open is not supported: the other methods need no open file.
func (f files) Open(path string) (fs.File, error) {
	return nil, &fs.PathError{Op: "open", Path: path, Err: errors.ErrUnsupported}
}

// ReadFile returns the content of a file, which is never nil.
func (f files) ReadFile(path string) ([]byte, error) {
	e, err := f.find("open", path)
	switch {
	case err != nil:
		return nil, err
	case e.Dir:
		return nil, &fs.PathError{Op: "read", Path: path, Err: ErrIsDir}
	case e.Data == nil:
		return []byte{}, nil
	}
	return e.Data, nil
}

// ReadDir lists a directory in the order of its names.
func (f files) ReadDir(path string) (all []fs.DirEntry, err error) {
	dir, err := f.find("open", path)
	if err != nil {
		return nil, err
	}
	for _, e := range f.tree.List(dir.Inode) {
		all = append(all, fs.FileInfoToDirEntry(info{e}))
	}
	return all, nil
}

// Stat describes a file or directory.
func (f files) Stat(path string) (fs.FileInfo, error) {
	e, err := f.find("stat", path)
	return info{e}, err
}

type info struct{ entry Entry }

func (i info) Name() string       { return i.entry.Name }
func (i info) Size() int64        { return int64(len(i.entry.Data)) }
func (i info) ModTime() time.Time { return time.Unix(i.entry.Mtime, 0) }
func (i info) IsDir() bool        { return i.entry.Dir }
func (i info) Sys() any           { return nil }

func (i info) Mode() fs.FileMode {
	if i.entry.Dir {
		return fs.ModeDir
	}
	return 0
}
