// Package transaction collects changes to many files and commits them as one batch.
//
// It owns the open transactions of a node, their conflicts and limits, the order in which their files
// pass the rules of a save, and the rollback of a commit that is not confirmed. It has no rules of
// its own about content, and never talks to the kernel.
package transaction

import (
	"bytes"
	"hash/maphash"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"etcpve/cfs/format/text"
	"etcpve/cfs/layout"
	"etcpve/cfs/mount/virtual"
	"etcpve/cfs/tree"
)

// Limits of what a node keeps in memory. Beyond them the error is ENOSPC.
const (
	MaxOpen       = 256      // transactions on a node
	MaxPaths      = 20000    // changed files and directories in a transaction
	MaxBytes      = 8 << 20  // of changed files in a transaction
	MaxTotalBytes = 32 << 20 // of changed files in all transactions of a node
)

// A Transaction is the live tree with changes on top. It is safe for concurrent use.
type Transaction struct {
	Name  string
	store *Store

	mu       sync.Mutex // guards what follows, and the transaction's files
	changes  map[string]*change
	seen     map[uint64]fingerprint // the content of unchanged files when they were last read, by hash of the path
	bytes    int
	edits    uint64 // counts writes
	settings settings
	refusal  []text.Error // of the last commit or setting
	used     time.Time
	state    state
}

type state uint8

const (
	open state = iota
	committing
	ended
)

// A change is what a transaction has at a path: a file, a directory, or with neither, nothing.
type change struct {
	file *File
	dir  bool
	base fingerprint // what the tree had when the path was last read before its first change
}

// A fingerprint stands for what is at a path. A file that is only touched keeps its fingerprint.
type fingerprint uint64

const (
	absent fingerprint = iota
	directory
)

func (t *Transaction) fingerprintOf(e tree.Entry, exists bool) fingerprint {
	switch {
	case !exists:
		return absent
	case e.Dir:
		return directory
	}
	return fingerprint(maphash.Bytes(t.store.seed, e.Data) | 2)
}

func (t *Transaction) keyOf(path string) uint64 { return maphash.String(t.store.seed, path) }

// Info describes a file or directory.
type Info struct {
	Dir     bool
	Size    int
	Mtime   int64
	Version uint64 // differs after each change
}

// Stat describes a path; "" is the root.
func (t *Transaction) Stat(path string) (Info, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.stat(path)
}

func (t *Transaction) stat(path string) (Info, error) {
	if t.state == ended {
		return Info{}, syscall.ENOENT
	}
	t.used = t.store.Now()
	switch c, isChanged := t.changes[path]; {
	case !isChanged:
		if e, ok := t.store.Tree.Lookup(path); ok {
			return Info{Dir: e.Dir, Size: len(e.Data), Mtime: e.Mtime, Version: e.Version}, nil
		}
	case c.dir:
		return Info{Dir: true, Mtime: t.used.Unix()}, nil
	case c.file != nil:
		return c.file.info(), nil
	}
	return Info{}, syscall.ENOENT
}

// List returns the names in a directory, without those that the tree's own listings leave out.
func (t *Transaction) List(dir string) ([]virtual.Item, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if _, err := t.stat(dir); err != nil {
		return nil, err
	}
	return slices.DeleteFunc(t.list(dir), func(item virtual.Item) bool { return virtual.IsUnlisted(layout.Join(dir, item.Name)) }), nil
}

func (t *Transaction) list(dir string) (items []virtual.Item) {
	if parent, ok := t.store.Tree.Lookup(dir); ok {
		for _, e := range t.store.Tree.List(parent.Inode) {
			if t.changes[layout.Join(dir, e.Name)] == nil {
				items = append(items, virtual.Item{Name: e.Name, Dir: e.Dir})
			}
		}
	}
	for path, c := range t.changes {
		if parent, name := layout.Split(path); parent == dir && (c.dir || c.file != nil) {
			items = append(items, virtual.Item{Name: name, Dir: c.dir})
		}
	}
	slices.SortFunc(items, func(a, b virtual.Item) int { return strings.Compare(a.Name, b.Name) })
	return items
}

// Read returns the content of a file, which the caller must not change. With isEditor, a later change
// of the file counts as based on this content.
func (t *Transaction) Read(path string, isEditor bool) ([]byte, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if _, err := t.statFile(path); err != nil {
		return nil, err
	}
	if c := t.changes[path]; c != nil {
		return c.file.share(), nil
	}
	e, exists := t.store.Tree.Lookup(path)
	if isEditor {
		t.seen[t.keyOf(path)] = t.fingerprintOf(e, exists)
	}
	return e.Data, nil
}

func (t *Transaction) statFile(path string) (Info, error) {
	info, err := t.stat(path)
	if err == nil && info.Dir {
		err = syscall.EISDIR
	}
	return info, err
}

// mayChange returns why nothing can be put at a path now.
func (t *Transaction) mayChange(path string) error {
	first, _, _ := strings.Cut(path, "/")
	switch {
	case t.state == ended:
		return syscall.ENOENT
	case t.state == committing:
		return syscall.EBUSY
	case layout.IsBelowLocks(path), t.store.IsVirtual(first):
		return syscall.EPERM
	case strings.Contains(path, "\n"): // .changes has a path on each line
		return syscall.EINVAL
	case len(t.changes) >= MaxPaths && t.changes[path] == nil:
		return syscall.ENOSPC
	}
	return nil
}

// put replaces what the transaction has at a path. The size of f is already counted.
func (t *Transaction) put(path string, f *File, dir bool) {
	c := t.changes[path]
	if c == nil {
		base, wasRead := t.seen[t.keyOf(path)]
		if !wasRead {
			base = t.fingerprintOf(t.store.Tree.Lookup(path))
		}
		c = &change{base: base}
		t.changes[path] = c
	}
	if c.file != nil {
		c.file.unlink()
	}
	c.file, c.dir = f, dir
	if _, name := layout.Split(path); f == nil && !dir && c.base == absent && layout.IsTemporary(name) {
		delete(t.changes, path)
	}
}

// grow counts more bytes, or fewer.
func (t *Transaction) grow(by int) error {
	if total := t.store.bytes.Add(int64(by)); by > 0 && (t.bytes+by > MaxBytes || total > MaxTotalBytes) {
		t.store.bytes.Add(int64(-by))
		return syscall.ENOSPC
	}
	t.bytes += by
	return nil
}

// How Edit treats a file.
const (
	Create    = 1 << iota // one that is missing is created
	Exclusive             // it must be missing
	Truncate
)

// Edit returns a file for writing.
func (t *Transaction) Edit(path string, how int) (*File, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.edit(path, how)
}

func (t *Transaction) edit(path string, how int) (*File, error) {
	if err := t.mayChange(path); err != nil {
		return nil, err
	}
	info, err := t.statFile(path)
	switch {
	case err == nil && how&Exclusive != 0:
		return nil, syscall.EEXIST
	case err != nil && (err != syscall.ENOENT || how&Create == 0):
		return nil, err
	}
	c := t.changes[path]
	if c != nil && c.file != nil {
		if how&Truncate != 0 {
			return c.file, c.file.set(nil)
		}
		return c.file, nil
	}
	f := &File{of: t, isLinked: true, mtime: t.store.Now().Unix()}
	if err == nil && how&Truncate == 0 {
		e, exists := t.store.Tree.Lookup(path)
		if _, wasRead := t.seen[t.keyOf(path)]; !wasRead {
			t.seen[t.keyOf(path)] = t.fingerprintOf(e, exists)
		}
		if err := f.set(e.Data); err != nil {
			return nil, err
		}
		f.isShared, f.mtime = true, info.Mtime
	}
	t.put(path, f, false)
	return f, nil
}

// Mkdir creates a directory.
func (t *Transaction) Mkdir(path string) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if err := t.mayChange(path); err != nil {
		return err
	}
	if _, err := t.stat(path); err == nil {
		return syscall.EEXIST
	}
	t.put(path, nil, true)
	return nil
}

// Remove removes a file or an empty directory.
func (t *Transaction) Remove(path string) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if err := t.mayChange(path); err != nil {
		return err
	}
	if info, err := t.stat(path); err != nil {
		return err
	} else if info.Dir && len(t.list(path)) > 0 {
		return syscall.ENOTEMPTY
	}
	t.put(path, nil, false)
	return nil
}

// Rename moves a file or an empty directory. For any other directory the error is EXDEV, so that mv
// copies it.
func (t *Transaction) Rename(from, to string, exclusive bool) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, path := range []string{from, to} {
		if err := t.mayChange(path); err != nil {
			return err
		}
	}
	source, err := t.stat(from)
	target, missing := t.stat(to)
	switch {
	case err != nil || from == to:
		return err
	case missing == nil && exclusive:
		return syscall.EEXIST
	case missing == nil && target.Dir && len(t.list(to)) > 0:
		return syscall.ENOTEMPTY
	case source.Dir && len(t.list(from)) > 0:
		return syscall.EXDEV
	case source.Dir:
		t.put(from, nil, false)
		t.put(to, nil, true)
		return nil
	}
	f, err := t.edit(from, 0)
	if err != nil {
		return err
	}
	if f.from == "" && t.changes[from].base != absent {
		f.from = from
	}
	if old := t.changes[to]; f.from == "" && old != nil && old.file != nil { // an editor saves a file that was moved
		f.from = old.file.from
	}
	t.changes[from].file = nil
	t.put(from, nil, false)
	t.put(to, f, false)
	return nil
}

// Reset drops the change of each path in a list, one on each line, so that the tree shows there again.
func (t *Transaction) Reset(list []byte) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	for line := range bytes.Lines(list) {
		path := string(bytes.TrimSpace(line))
		for _, link := range layout.Links(t.store.Node) {
			if rest, ok := strings.CutPrefix(path, link.Name+"/"); ok {
				path = layout.Join(link.Target, rest)
			}
		}
		if err := t.mayChange(path); err != nil {
			return err
		}
		c := t.changes[path]
		if c == nil {
			return syscall.ENOENT
		}
		if c.file != nil {
			c.file.unlink()
		}
		delete(t.changes, path)
		delete(t.seen, t.keyOf(path))
	}
	return nil
}
