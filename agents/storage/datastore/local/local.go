// Package local keeps a datastore in a directory, as Proxmox Backup Server does: the
// same files, names and locks, so that a server can be pointed at it.
//
//	.chunks/ab12/ab12…                  each chunk once, in its container
//	[ns/NAME/]vm/100/owner              who may add to the group
//	vm/100/2026-01-02T03:04:05Z/        a snapshot: indexes and blobs; what has no
//	                                    index.json.blob is unfinished, and not listed
//
// It owns that directory, and never reads what is in a guest. Several processes and
// nodes may work with it at a time.
package local

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"etcpve/agents/storage/datastore"
	"etcpve/agents/storage/datastore/backend"
)

// A Store is a datastore in a directory.
type Store struct {
	dir  string
	user string // who makes snapshots: a user or a token
}

var _ interface {
	datastore.Store
	datastore.Repairer
	datastore.Scrubber
} = Store{}

// The user "backup" of Debian has all files, for a backup server works as that one.
const owner = 34

const (
	dirMode  = 0o750 // backups are for nobody else
	fileMode = 0o640
)

const chunks = backend.ChunkDir

// Open returns the datastore in a directory, for a user.
func Open(dir, user string) (Store, error) {
	_, err := os.Stat(filepath.Join(dir, chunks))
	if errors.Is(err, fs.ErrNotExist) {
		err = fmt.Errorf("%s is %w: it has no directory %s", dir, ErrNoDatastore, chunks)
	}
	return Store{dir, user}, err
}

// Create makes a datastore in a directory, unless there is one.
func Create(dir string) error {
	if _, err := os.Stat(filepath.Join(dir, chunks)); !errors.Is(err, fs.ErrNotExist) {
		return err // whoever owns the directory now has a reason
	}
	if err := os.MkdirAll(dir, dirMode); err != nil {
		return err
	}
	return errors.Join(give(dir), makeDir(filepath.Join(dir, chunks)))
}

// give makes a file the backup server's. Where the file system has no owners, or does not
// let root decide, it stays as it is.
func give(path string) error {
	err := os.Lchown(path, owner, owner)
	if errors.Is(err, fs.ErrPermission) || errors.Is(err, errors.ErrUnsupported) {
		return nil
	}
	return err
}

func makeDir(path string) error {
	if err := os.Mkdir(path, dirMode); err != nil {
		if errors.Is(err, fs.ErrExist) {
			return nil
		}
		return err
	}
	return give(path)
}

// write makes a file that is there completely or not at all. With keep, the disk has it
// when write returns.
func write(path string, data []byte, keep ...func(*os.File) error) error {
	return writeFrom(path, bytes.NewReader(data), keep...)
}

func writeFrom(path string, from io.Reader, keep ...func(*os.File) error) error {
	return publish(path, func(f *os.File) error {
		_, err := io.Copy(f, from)
		for _, k := range keep {
			err = errors.Join(err, k(f))
		}
		return err
	})
}

// publish gives a file its name once it is filled.
func publish(path string, fill func(*os.File) error) error {
	f, err := os.CreateTemp(filepath.Dir(path), filepath.Base(path)+temporary)
	if err != nil {
		return err
	}
	err = errors.Join(fill(f), f.Chmod(fileMode), f.Close(), give(f.Name()))
	if err == nil {
		err = os.Rename(f.Name(), path)
	}
	if err != nil {
		return errors.Join(err, os.Remove(f.Name()))
	}
	return nil
}

// temporary is in the names of files that are being written.
const temporary = ".tmp_"

// flush has the disk keep a directory: all of its file system, or just its names.
func flush(dir string, how func(fd int) error) error {
	d, err := os.Open(dir)
	if err != nil {
		return err
	}
	defer d.Close()
	if err := how(int(d.Fd())); err != nil {
		return fmt.Errorf("%s: sync: %w", dir, err)
	}
	return nil
}

// Space returns how large the file system is, and how full.
func (s Store) Space(context.Context) (total, used, available int64, err error) {
	var f unix.Statfs_t
	err = unix.Statfs(s.dir, &f)
	return int64(f.Blocks) * f.Bsize, int64(f.Blocks-f.Bfree) * f.Bsize, int64(f.Bavail) * f.Bsize, err
}

// chunk returns the path of a chunk.
func (s Store) chunk(d datastore.Digest) string {
	return filepath.Join(s.dir, backend.ChunkPath(d))
}

// namespace returns the directory of a namespace.
func (s Store) namespace(name string) (string, error) {
	dir, err := backend.NamespacePath(name)
	if err != nil {
		return "", err
	}
	return filepath.Join(s.dir, dir), nil
}

// Path returns the directory of a snapshot in the datastore at dir.
func Path(dir string, n datastore.Snapshot) (string, error) { return Store{dir: dir}.path(n) }

// path returns the directory of a snapshot. Its parent is that of the group.
func (s Store) path(n datastore.Snapshot) (string, error) {
	if err := n.Check(); err != nil {
		return "", err
	}
	dir, err := s.namespace(n.Namespace)
	return filepath.Join(dir, filepath.FromSlash(n.String())), err
}
