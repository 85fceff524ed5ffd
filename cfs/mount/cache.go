package mount

import (
	"errors"
	"slices"
	"strings"

	"etcpve/cfs/format/vmlist"
	"etcpve/cfs/layout"
	"etcpve/cfs/layout/treecache"
	"etcpve/cfs/mount/virtual"
	"etcpve/cfs/tree"

	"github.com/hanwen/go-fuse/v2/fuse"
)

// guestLists are the virtual files that follow from the guests' files alone, so that clients can cache them.
var guestLists = []string{vmlist.File, virtual.LabelsName}

// volatileViews are the other virtual files and directories that agents read often.
var volatileViews = []string{".members", ".rrd", ".version", virtual.StatusName, virtual.HistoryName, layout.ClaimedDir}

// Limits of the contents in one answer about a directory, in bytes.
const (
	maxReadAheadFile = 16 << 10
	maxReadAhead     = 8 << 20
)

// A stamper outdates what clients have cached.
type stamper struct{ *treecache.Stamps }

// Change also stamps the lists of guests if a guest's file is among the paths.
func (s stamper) Change(paths []string) {
	if slices.ContainsFunc(paths, func(path string) bool { _, ok := layout.GuestOf(path); return ok }) {
		paths = append(paths, guestLists...)
	}
	s.Stamps.Change(paths)
}

// Ioctl answers the cache of a client. For a name that is better left to the kernel it returns ENOTSUP.
func (m *Mount) Ioctl(_ <-chan struct{}, in *fuse.IoctlIn, question []byte, _ *fuse.IoctlOut, out []byte) fuse.Status {
	h, ok := m.handles.get(in.Fh)
	if !ok || h.answers == nil || in.Cmd != treecache.Command {
		return fuse.ENOSYS
	}
	if in.Uid != 0 {
		return fuse.EACCES
	}
	op, name, ok := treecache.ParseQuestion(question)
	if !ok {
		return fuse.EINVAL
	}
	answer := m.answerCache(op, name)
	if answer == nil {
		return fuse.ENOTSUP
	}
	h.answers.Put(out, answer)
	return fuse.OK
}

func (m *Mount) answerCache(op treecache.Op, name string) []byte {
	if op == treecache.FindStamps {
		return m.stamps.Location()
	}
	elements := strings.Split(name, "/")
	if slices.ContainsFunc(elements, func(e string) bool { return !layout.IsName(e) }) || layout.IsTemporary(elements[len(elements)-1]) {
		return nil
	}
	if m.views.Has(elements[0]) {
		if op != treecache.Content {
			return nil
		}
		return m.answerVirtual(elements)
	}
	e, ok := m.cfg.Tree.Lookup(name)
	if !ok {
		return treecache.AppendEntry(nil, treecache.Entry{Kind: treecache.Missing}, nil)
	}
	answer := treecache.AppendEntry(nil, cacheEntry(e), e.Data)
	if !e.Dir || op != treecache.Names && op != treecache.NamesAndContents {
		return answer
	}
	children := m.cfg.Tree.List(e.Inode)
	if now, _ := m.cfg.Tree.Lookup(name); !now.Dir || now.Inode != e.Inode { // the list may be that of a directory with another name
		return m.answerCache(op, name)
	}
	for _, child := range children {
		described, content := cacheEntry(child), child.Data
		described.IsUnlisted = m.isUnlisted(child)
		if op == treecache.Names || len(content) > maxReadAheadFile || len(answer) > maxReadAhead {
			content = nil
		}
		answer = treecache.AppendEntry(answer, described, content)
	}
	return answer
}

func cacheEntry(e tree.Entry) treecache.Entry {
	described := treecache.Entry{Name: e.Name, Kind: treecache.Regular, Version: e.Version, Mtime: e.Mtime, Size: len(e.Data)}
	if e.Dir {
		described.Kind = treecache.Directory
	}
	return described
}

func (m *Mount) answerVirtual(elements []string) []byte {
	e := treecache.Entry{Kind: treecache.Regular, IsVirtual: true, IsVolatile: slices.Contains(volatileViews, elements[0])}
	isThroughLink := len(elements) > 1 && slices.ContainsFunc(layout.Links(m.cfg.Node), func(l layout.Link) bool { return l.Name == elements[1] })
	if isThroughLink || !e.IsVolatile && !slices.Contains(guestLists, elements[0]) {
		return nil
	}
	view, path, _ := m.views.Find(strings.Join(elements, "/"))
	content, err := view.Read(path, 0)
	if err != nil || len(content) == 0 { // only Stat tells a directory or an empty file from a missing one
		if _, err := view.Stat(path); !errors.Is(err, virtual.ErrNotExist) {
			return nil
		}
		e.Kind = treecache.Missing
	}
	return treecache.AppendEntry(nil, e, content)
}
