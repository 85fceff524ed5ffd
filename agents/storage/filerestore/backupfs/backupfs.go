// Package backupfs shows backups as a read-only directory tree, by FUSE.
//
// It owns the mount and the copies of the files that are open. Only the user who mounts can enter,
// and has all files. It never shows a guest's permissions or devices to the node's kernel.
package backupfs

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/hanwen/go-fuse/v2/fs"
	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"

	"etcpve/agents/kit/spill"
	"etcpve/agents/storage/filerestore"
)

// Serve mounts backups at dir, each at its path below; "" is dir itself. It returns when the tree
// is unmounted, and unmounts it when ctx ends. Warn gets the cause of each I/O error.
func Serve(ctx context.Context, dir string, backups map[string]filerestore.Backup, warn func(error)) error {
	top := func(b filerestore.Backup) *node {
		return &node{source: &source{ctx, b, warn}, entry: filerestore.Entry{Path: "/", Kind: 'd'}}
	}
	keep := time.Hour // backups do not change
	options := &fs.Options{EntryTimeout: &keep, AttrTimeout: &keep, MountOptions: fuse.MountOptions{
		FsName: "backups", Name: "backupfs", DirectMount: true, Options: []string{"ro", "nosuid", "nodev", "noexec"}, DisableXAttrs: true, DisableReadDirPlus: true,
	}}
	var root fs.InodeEmbedder = new(fs.Inode)
	if only := backups[""]; only != nil {
		root = top(only)
	} else {
		options.OnAdd = func(ctx context.Context) {
			for _, name := range slices.Sorted(maps.Keys(backups)) {
				attach(ctx, root.EmbeddedInode(), name, top(backups[name]))
			}
		}
	}
	server, err := fs.Mount(dir, root, options)
	if err != nil {
		return fmt.Errorf("mount %s: %w", dir, err)
	}
	unmounted := make(chan struct{})
	go func() { server.Wait(); close(unmounted) }()
	select {
	case <-unmounted:
		return nil
	case <-ctx.Done(): // the server ends with its last open file, or with the process
		return unix.Unmount(dir, unix.MNT_DETACH)
	}
}

// attach puts a backup below a directory, and makes the directories between.
func attach(ctx context.Context, dir *fs.Inode, name string, backup fs.InodeEmbedder) {
	first, rest, deeper := strings.Cut(name, "/")
	child := backup
	if deeper {
		child = new(fs.Inode)
	}
	if dir.GetChild(first) == nil {
		dir.AddChild(first, dir.NewPersistentInode(ctx, child, fs.StableAttr{Mode: fuse.S_IFDIR}), false)
	}
	if deeper {
		attach(ctx, dir.GetChild(first), rest, backup)
	}
}

// A source is one mounted backup.
type source struct {
	ctx    context.Context // of the mount: that of a request ends with any signal to its caller
	backup filerestore.Backup
	warn   func(error)
}

// A node is a file or directory of a backup.
type node struct {
	fs.Inode
	*source
	entry filerestore.Entry
}

var _ interface {
	fs.NodeGetattrer
	fs.NodeLookuper
	fs.NodeOpener
	fs.NodeReaddirer
	fs.NodeReadlinker
} = (*node)(nil)

// modes has the kinds of entries that are shown.
var modes = map[byte]uint32{'d': fuse.S_IFDIR | 0o700, 'f': fuse.S_IFREG | 0o600, 'h': fuse.S_IFREG | 0o600, 'l': fuse.S_IFLNK | 0o777}

var errAbsent = errors.New("not in the backup")

func (n *node) errno(err error) syscall.Errno {
	switch {
	case err == nil:
		return 0
	case errors.Is(err, errAbsent):
		return syscall.ENOENT
	}
	n.warn(fmt.Errorf("%s: %w", n.entry.Path, err))
	if errors.Is(err, syscall.ENOSPC) {
		return syscall.ENOSPC
	}
	return syscall.EIO
}

func (s *source) find(name string) (filerestore.Entry, error) {
	entries, err := s.backup.List(s.ctx, path.Dir(name))
	at, found := slices.BinarySearchFunc(entries, name, func(e filerestore.Entry, name string) int { return cmp.Compare(e.Path, name) })
	if err != nil || !found || modes[entries[at].Kind] == 0 {
		return filerestore.Entry{}, cmp.Or(err, errAbsent)
	}
	return entries[at], nil
}

func (n *node) attributes() fuse.Attr {
	e, changed := n.entry, uint64(n.entry.Modified)
	return fuse.Attr{Mode: modes[e.Kind], Nlink: 1, Size: uint64(e.Size), Atime: changed, Mtime: changed, Ctime: changed}
}

func (n *node) Getattr(_ context.Context, _ fs.FileHandle, out *fuse.AttrOut) syscall.Errno {
	out.Attr = n.attributes()
	return 0
}

func (n *node) Lookup(ctx context.Context, name string, out *fuse.EntryOut) (*fs.Inode, syscall.Errno) {
	if known := n.GetChild(name); known != nil { // keeps its inode number
		out.Attr = known.Operations().(*node).attributes()
		return known, 0
	}
	e, err := n.find(path.Join(n.entry.Path, name))
	if e.Kind == 'h' { // has its size and content under another name
		if name, err = e.Target(n.ctx, n.backup); err == nil {
			e, err = n.find(path.Clean("/" + name))
		}
	}
	if err != nil {
		return nil, n.errno(err)
	}
	child := &node{source: n.source, entry: e}
	out.Attr = child.attributes()
	return n.NewInode(ctx, child, fs.StableAttr{Mode: out.Mode}), 0
}

func (n *node) Readdir(context.Context) (fs.DirStream, syscall.Errno) {
	entries, err := n.backup.List(n.ctx, n.entry.Path)
	var shown []fuse.DirEntry
	for _, e := range entries {
		if mode := modes[e.Kind]; mode != 0 {
			shown = append(shown, fuse.DirEntry{Name: path.Base(e.Path), Mode: mode})
		}
	}
	return fs.NewListDirStream(shown), n.errno(err)
}

func (n *node) Readlink(context.Context) ([]byte, syscall.Errno) {
	target, err := n.entry.Target(n.ctx, n.backup)
	return []byte(target), n.errno(err)
}

func (n *node) Open(context.Context, uint32) (fs.FileHandle, uint32, syscall.Errno) {
	f, err := spill.File(spill.Dir)
	if err != nil {
		return nil, 0, n.errno(err)
	}
	to := io.NewOffsetWriter(spill.Sparing{File: f}, 0)
	if err := filerestore.Extract(n.ctx, n.backup, n.entry.Path, false, func(string) io.Writer { return to }); err != nil {
		return nil, 0, n.errno(errors.Join(err, f.Close()))
	}
	return spool{f}, fuse.FOPEN_KEEP_CACHE, 0
}

// A spool is the copy of an open file. Backups give a file from its beginning only, and one at a time.
type spool struct{ file *os.File }

func (s spool) Read(_ context.Context, p []byte, offset int64) (fuse.ReadResult, syscall.Errno) {
	return fuse.ReadResultFd(s.file.Fd(), offset, len(p)), 0
}

func (s spool) Release(context.Context) syscall.Errno { return fs.ToErrno(s.file.Close()) }
