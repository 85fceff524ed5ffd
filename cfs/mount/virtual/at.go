package virtual

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"etcpve/cfs/format/holding"
	"etcpve/cfs/format/journal"
	"etcpve/cfs/format/kept"
	"etcpve/cfs/layout"
	"etcpve/cfs/tree"
)

// A name such as -1h means another index from second to second, and a program that walks the
// directory must see one tree. So a name keeps its tree until it was unused for momentIdle,
// but no longer than momentLife.
const (
	momentIdle = 2 * time.Second
	momentLife = time.Minute
	maxMoments = 8
)

// At is .at: the whole tree, read-only, at each moment that the journal reaches.
type At struct {
	Node    string
	Journal Journal
	Now     func() time.Time

	mu      sync.Mutex // guards what follows, and the nodes of the moments
	moments []*moment  // the one used last is last
}

// A moment is the tree at an index.
type moment struct {
	name       string
	made, used time.Time
	nodes      map[string]*pastNode
}

// A pastNode is a file or directory of a moment.
type pastNode struct {
	dir     bool
	mtime   int64
	items   []Item
	data    []byte
	changed *journal.Edit // the edit whose earlier content has yet to be read into data
}

// Stat describes .at, its list of what it reaches, or a path of a moment.
func (a *At) Stat(path string) (Info, error) {
	name, rest, _ := strings.Cut(path, "/")
	switch {
	case path == "":
		return Info{Mode: 0o550, Dir: true}, nil
	case path == journal.SpanName:
		return Info{Mode: 0o440}, nil
	}
	n, err := a.find(name, rest)
	if link, ok := linkAt(a.Node, rest); ok && err == nil {
		return link, nil
	}
	return Info{Mode: layout.Mode(rest, n.dir) &^ 0o222, Dir: n.dir, Size: len(n.data), Time: n.mtime}, err
}

// List returns a directory of a moment. Moments themselves are found by name.
func (a *At) List(path string) ([]Item, error) {
	if path == "" {
		return []Item{{Name: journal.SpanName}}, nil
	}
	name, rest, _ := strings.Cut(path, "/")
	n, err := a.find(name, rest)
	return n.items, err
}

// Read returns a file as it was.
func (a *At) Read(path string, _ uint32) ([]byte, error) {
	if path == journal.SpanName {
		span, err := a.Journal.Span()
		if err != nil {
			return nil, err
		}
		text, err := json.Marshal(span)
		return append(text, '\n'), err
	}
	name, rest, _ := strings.Cut(path, "/")
	n, err := a.find(name, rest)
	return n.data, err
}

// find returns a path of a moment, with its content.
func (a *At) find(name, path string) (pastNode, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	m, err := a.moment(name)
	if err != nil {
		return pastNode{}, err
	}
	n := m.nodes[path]
	if n == nil {
		return pastNode{}, ErrNotExist
	}
	if e := n.changed; e != nil {
		if n.data, err = a.Journal.EditContent(e.Index, e.Seq, false); err != nil {
			return pastNode{}, err
		}
		n.changed = nil
	}
	return *n, nil
}

// moment returns the tree that a name stands for.
func (a *At) moment(name string) (*moment, error) {
	now := a.Now()
	a.moments = slices.DeleteFunc(a.moments, func(m *moment) bool {
		return now.Sub(m.used).Abs() > momentIdle || now.Sub(m.made) > momentLife
	})
	var m *moment
	if i := slices.IndexFunc(a.moments, func(m *moment) bool { return m.name == name }); i >= 0 {
		m = a.moments[i]
		a.moments = slices.Delete(a.moments, i, i+1)
	} else {
		index, err := a.indexOf(name, now)
		if err != nil {
			return nil, err
		}
		if m, err = a.build(index); err != nil {
			return nil, err
		}
		m.name, m.made = name, now
		a.moments = a.moments[max(0, len(a.moments)-maxMoments+1):]
	}
	m.used, a.moments = a.Now(), append(a.moments, m)
	return m, nil
}

func (a *At) indexOf(name string, now time.Time) (uint64, error) {
	when, err := journal.ParseMoment(name, now)
	switch {
	case err != nil:
		return 0, ErrNotExist
	case when.Time.IsZero():
		return when.Index, nil
	case when.Time.After(now):
		return 0, ErrOutOfReach
	}
	return a.Journal.IndexAt(when.Time.Unix())
}

// build takes the present tree back to an index.
func (a *At) build(index uint64) (*moment, error) {
	now, edits, err := a.Journal.Since(index)
	if err != nil {
		return nil, err
	}
	nodes := nodesOf(now)
	for i, e := range edits {
		switch {
		case e.Kind == journal.Created:
			delete(nodes, e.Path)
		case e.Dir:
			nodes[e.Path] = &pastNode{dir: true, mtime: e.Mtime}
		default:
			nodes[e.Path] = &pastNode{mtime: e.Mtime, changed: &edits[i]}
		}
	}
	for path, n := range nodes {
		dir, name := layout.Split(path)
		if parent := nodes[dir]; parent != nil && path != "" && !IsUnlisted(path) {
			parent.items = append(parent.items, Item{Name: name, Dir: n.dir})
		}
	}
	for _, l := range layout.Links(a.Node) {
		nodes[""].items = append(nodes[""].items, Item{Name: l.Name, Link: true})
		nodes[l.Name] = &pastNode{}
	}
	for _, n := range nodes {
		n.items = sorted(n.items)
	}
	nodes[journal.IndexName] = &pastNode{data: fmt.Appendln(nil, index)}
	return &moment{nodes: nodes}, nil
}

// IsUnlisted reports whether a directory is left out of listings, now and in the past.
func IsUnlisted(path string) bool {
	return path == kept.Dir || path == layout.TrashDir || path == holding.Dir
}

// nodesOf returns the files and directories of a tree by their paths.
func nodesOf(s tree.State) map[string]*pastNode {
	entries := make(map[uint64]*tree.Entry, len(s.Entries))
	for i := range s.Entries {
		entries[s.Entries[i].Inode] = &s.Entries[i]
	}
	var pathOf func(inode uint64) string
	pathOf = func(inode uint64) string {
		if inode == tree.Root {
			return ""
		}
		return layout.Join(pathOf(entries[inode].Parent), entries[inode].Name)
	}
	nodes := map[string]*pastNode{"": {dir: true, mtime: s.Root.Mtime}}
	for _, e := range s.Entries {
		if e.Mtime != tree.Claimed {
			nodes[pathOf(e.Inode)] = &pastNode{dir: e.Dir, mtime: e.Mtime, data: e.Data}
		}
	}
	return nodes
}
