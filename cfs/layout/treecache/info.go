package treecache

import (
	"io/fs"
	"syscall"
	"time"

	"etcpve/cfs/layout"
)

// A fileInfo is an entry as an fs.FileInfo.
type fileInfo struct {
	path  string
	entry *Entry
}

func (i fileInfo) Size() int64        { return int64(i.entry.Size) }
func (i fileInfo) ModTime() time.Time { return time.Unix(i.entry.Mtime, 0) }
func (i fileInfo) IsDir() bool        { return i.entry.Kind == Directory }
func (i fileInfo) Mode() fs.FileMode {
	return typeOf(i.IsDir()) | fs.FileMode(layout.Mode(i.path, i.IsDir()))
}

func (i fileInfo) Name() string {
	_, name := layout.Split(i.path)
	return name
}

// Sys has the size and the times of stat(2). As there, the fraction of the ctime changes with each save.
func (i fileInfo) Sys() any {
	e := i.entry
	return &syscall.Stat_t{Size: i.Size(), Mtim: syscall.Timespec{Sec: e.Mtime}, Ctim: syscall.Timespec{Sec: e.Mtime, Nsec: int64(e.Version % 1e9)}}
}

// A dirEntry is a name in a listing.
type dirEntry struct {
	cache     *Cache
	dir, name string
	isDir     bool
}

func (e *dirEntry) Name() string      { return e.name }
func (e *dirEntry) IsDir() bool       { return e.isDir }
func (e *dirEntry) Type() fs.FileMode { return typeOf(e.isDir) }

// Info describes the file as it is now.
func (e *dirEntry) Info() (info fs.FileInfo, err error) {
	path := layout.Join(e.dir, e.name)
	if !e.cache.stamps.isAbandoned() {
		info, err = e.cache.Stat(path)
	}
	if info != nil {
		return info, nil
	}
	if err != syscall.ENOENT {
		err = syscall.ENOTCONN
	}
	return nil, &fs.PathError{Op: "lstat", Path: path, Err: err}
}

func typeOf(isDir bool) fs.FileMode {
	if isDir {
		return fs.ModeDir
	}
	return 0
}
