// Package treecache is the cache through which root's processes read the cluster file system, and its
// protocol with pmxcfs. Programs use it through package pvefs.
//
// A read returns the state that the local pmxcfs has at some moment during the call. So whoever has seen
// a commit on this node, by any means, never reads an older state. The kernel's caches cannot promise
// that, because they learn of a commit after it is visible.
//
// A cached entry is validated against Stamps, which pmxcfs shares in memory, so a hit costs no request.
// A miss fetches the entry by its path, with one ioctl on File.
package treecache

import (
	"errors"
	"io/fs"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"

	"etcpve/cfs/layout"
)

// ErrBypass says that the cache has no answer, and that the caller has to ask the kernel: the name is a
// link, a temporary or a rare virtual file, or pmxcfs has ended.
var ErrBypass = errors.New("not served by the cache")

// A Cache holds what a process has read of one mount. It is safe for concurrent use. Its methods return
// syscall.ENOENT, ErrBypass or no error.
type Cache struct {
	port   port
	stamps *Stamps // nil if they cannot be mapped; then nothing is kept

	entries  Recent[string, cachedEntry]
	listings Recent[string, *listing]
	untilAll Recent[string, *atomic.Int64] // by directory: first reads until all its files are fetched
}

// A cachedEntry is valid unless its path has changed after the moment since.
type cachedEntry struct {
	*Entry
	since Moment
}

// A listing is what a directory held after the moment since.
type listing struct {
	since  Moment
	kind   Kind
	names  []string // sorted; with those that are not listed
	listed []fs.DirEntry
}

// readAheadAfter is how many files of a directory are fetched one by one before all are.
const readAheadAfter = 32

// overhead is about what an item of the cache takes besides its texts, in bytes.
const overhead = 200

// ReadFile returns the content of a file.
func (c *Cache) ReadFile(name string) (string, error) {
	e, err := c.lookup(name, Content)
	if err != nil {
		return "", err
	}
	if e.Kind != Regular {
		return "", ErrBypass
	}
	return e.Content, nil
}

// Stat describes a file or directory of the tree. The mode is the one that it has with quorum.
func (c *Cache) Stat(name string) (fs.FileInfo, error) {
	e, err := c.lookup(name, Attributes)
	if err != nil {
		return nil, err
	}
	if e.IsVirtual {
		return nil, ErrBypass
	}
	return fileInfo{name, e}, nil
}

// ReadDir returns the committed entries of a directory, sorted by name.
func (c *Cache) ReadDir(dir string) ([]fs.DirEntry, error) {
	l, ok := c.listings.Get(dir)
	if !ok || c.stamps.hasChanged(dir, l.since) {
		var err error
		if l, err = c.fetchDir(dir, Names); err != nil {
			return nil, err
		}
	}
	switch l.kind {
	case Missing:
		return nil, syscall.ENOENT
	case Regular:
		return nil, ErrBypass
	}
	return slices.Clone(l.listed), nil
}

func (c *Cache) lookup(name string, op Op) (*Entry, error) {
	e, err := c.find(name, op)
	if err == nil && e.Kind == Missing {
		return nil, syscall.ENOENT
	}
	return e, err
}

func (c *Cache) find(name string, op Op) (*Entry, error) {
	cached, isKnown := c.entries.Get(name)
	if isKnown && !c.stamps.hasChanged(name, cached.since) {
		return cached.Entry, nil
	}
	if c.isStillMissing(name) {
		return &Entry{Kind: Missing}, nil
	}
	since := c.stamps.now()
	answer, err := c.port.ask(op, name)
	if err != nil {
		return nil, err
	}
	e := &answer[0]
	if e.IsVolatile || c.stamps == nil {
		return e, nil
	}
	c.keep(name, e, since)
	if !isKnown {
		c.countFirstRead(name)
	}
	return e, nil
}

func (c *Cache) keep(name string, e *Entry, since Moment) {
	c.entries.Put(name, cachedEntry{e, since}, len(name)+len(e.Content)+overhead)
}

// isStillMissing reports whether the last listing of a directory lacked a name, which has not changed since.
func (c *Cache) isStillMissing(path string) bool {
	dir, name := layout.Split(path)
	l, ok := c.listings.Get(dir)
	if !ok || c.stamps.hasChanged(path, l.since) {
		return false
	}
	_, found := slices.BinarySearch(l.names, name)
	return !found && layout.IsName(name) && !layout.IsTemporary(name)
}

// countFirstRead fetches all files of a directory when many of them have been asked for. The next time
// takes a number of reads that grows with the directory, so that each read causes a bounded amount of work.
func (c *Cache) countFirstRead(name string) {
	dir, _ := layout.Split(name)
	left, ok := c.untilAll.Get(dir)
	if !ok {
		left = new(atomic.Int64)
		left.Store(readAheadAfter)
		c.untilAll.Put(dir, left, len(dir)+overhead)
	}
	if left.Add(-1) != 0 {
		return
	}
	if l, err := c.fetchDir(dir, NamesAndContents); err == nil { // the root cannot be fetched
		left.Store(int64(max(readAheadAfter, len(l.names)/4)))
	}
}

func (c *Cache) fetchDir(dir string, op Op) (*listing, error) {
	since := c.stamps.now()
	answer, err := c.port.ask(op, dir)
	if err != nil {
		return nil, err
	}
	children := answer[1:]
	l := &listing{since: since, kind: answer[0].Kind, names: make([]string, len(children)), listed: make([]fs.DirEntry, 0, len(children))}
	shown, size := make([]dirEntry, len(children)), overhead
	for i, e := range children {
		l.names[i], shown[i] = e.Name, dirEntry{c, dir, e.Name, e.Kind == Directory}
		size += len(e.Name) + overhead/2
		if !e.IsUnlisted {
			l.listed = append(l.listed, &shown[i])
		}
		if op == NamesAndContents && len(e.Content) == e.Size {
			c.keep(layout.Join(dir, e.Name), new(e), since)
		}
	}
	if c.stamps != nil {
		c.listings.Put(strings.Clone(dir), l, size)
	}
	return l, nil
}
