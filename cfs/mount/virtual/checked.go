package virtual

import (
	"bytes"
	"math"
	"slices"
	"sync"

	"etcpve/cfs/format"
	"etcpve/cfs/format/report"
	"etcpve/cfs/format/rules/refs"
	"etcpve/cfs/format/text"
	"etcpve/cfs/layout"
	"etcpve/cfs/tree"
)

// Checked is .status with the problems that follow from the tree itself: broken references,
// changed fixed options and the warnings of a file's format. They are computed when a status is
// read, so they are never out of date, and a save only notes its path.
type Checked struct {
	Documents

	changes sync.Mutex      // guards dirty; never held for long, as the log waits for it
	dirty   map[string]bool // files changed since the index was updated; nil if it must be rebuilt

	mu         sync.Mutex // guards what follows
	index      *refs.Index
	scanned    map[string]scannedFile
	restricted map[string]restrictions
}

// A scannedFile is the result of reading one version of a file.
type scannedFile struct {
	inode, version uint64
	contents       format.Contents
	warnings       []text.Error
}

// restrictions are the last known fixed options and protected disks of a file, and the forbidden changes to them.
type restrictions struct {
	version uint64
	values  format.Contents
	changed []text.Error
}

const (
	keptScans     = 16      // enough for stat and read of the files that are being watched
	mostDirty     = 1 << 16 // beyond this, rebuilding the index costs no more
	versionsAsked = 64      // how far the history is searched for forbidden changes
)

// Changed notes applied changes.
func (c *Checked) Changed(changes []tree.Change) {
	c.changes.Lock()
	defer c.changes.Unlock()
	for _, change := range changes {
		if change.Dir && change.Kind == tree.Renamed || len(c.dirty) > mostDirty {
			c.dirty = nil
		}
		if c.dirty == nil {
			return
		}
		for _, path := range []string{change.Path, change.From} {
			if path != "" && !c.dirty[path] && hasRow(path) {
				c.dirty[path] = true
			}
		}
	}
}

// Replaced notes that the whole tree is another.
func (c *Checked) Replaced() {
	c.changes.Lock()
	defer c.changes.Unlock()
	c.dirty = nil
}

func hasRow(path string) bool {
	_, ok := format.FileOf(path)
	return ok
}

// updateIndex reads the files that have changed.
func (c *Checked) updateIndex() {
	c.changes.Lock()
	dirty := c.dirty
	if dirty == nil || len(dirty) > 0 {
		c.dirty = map[string]bool{}
	} else {
		c.changes.Unlock()
		return
	}
	c.changes.Unlock()
	if dirty == nil {
		c.index = refs.NewIndex(c.Node, c.readFile)
		c.scanned, c.restricted = map[string]scannedFile{}, map[string]restrictions{}
		c.indexDirectory("", tree.Root)
	}
	for path := range dirty {
		c.index.Update(path)
		if _, exists := c.Tree.Lookup(path); !exists {
			delete(c.restricted, path)
		}
	}
}

func (c *Checked) readFile(path string) (content string, exists bool) {
	e, ok := c.Tree.Lookup(path)
	return string(e.Data), ok && !e.Dir
}

func (c *Checked) indexDirectory(dir string, inode uint64) {
	for _, e := range c.Tree.List(inode) {
		if path := layout.Join(dir, e.Name); e.Dir {
			c.indexDirectory(path, e.Inode)
		} else if hasRow(path) {
			c.index.Update(path)
		}
	}
}

// findings returns the problems of a file. One that does not exist can still be missed by others.
func (c *Checked) findings(path string, e tree.Entry, exists bool) (f refs.Findings, formatWarnings []text.Error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.updateIndex()
	if !exists {
		return c.index.Findings(path, format.Contents{}), nil
	}
	s, ok := c.scanned[path]
	if !ok || s.inode != e.Inode || s.version != e.Version {
		s = scannedFile{inode: e.Inode, version: e.Version, contents: format.Scan(path, string(e.Data))}
		if _, isGuest := layout.GuestOf(path); !isGuest { // a guest's agent reports its warnings
			refused, warnings := format.Check(path, e.Data) // an older release may have saved what is refused now
			s.warnings = append(refused, warnings...)
		}
		if len(c.scanned) >= keptScans {
			clear(c.scanned)
		}
		c.scanned[path] = s
	}
	f = c.index.Findings(path, s.contents)
	f.Warnings = append(f.Warnings, c.forbiddenChanges(path, e.Version, format.Contents{Fixed: s.contents.Fixed, Protected: s.contents.Protected})...)
	return f, s.warnings
}

// forbiddenChanges searches the history unless the restrictions are those that had no problem last time.
func (c *Checked) forbiddenChanges(path string, version uint64, now format.Contents) []text.Error {
	if len(now.Fixed)+len(now.Protected) == 0 || c.History == nil {
		return nil
	}
	known, ok := c.restricted[path]
	if ok && (known.version == version || known.changed == nil && refs.SameRestrictions(known.values, now)) {
		return known.changed
	}
	changed := refs.ForbiddenChanges(path, now, func(yield func(string) bool) {
		upTo := uint64(math.MaxUint64)
		for range versionsAsked {
			v, ok, err := c.History.Last(path, upTo)
			if err != nil || !ok || v.Removed {
				return
			}
			// An editor may empty the file before it writes.
			if content, err := c.History.Content(path, v.Index); err != nil || len(content) > 0 && !yield(string(content)) || v.Index == 0 {
				return
			}
			upTo = v.Index - 1
		}
	})
	c.restricted[path] = restrictions{version, now, changed}
	return changed
}

// document returns the status of a file in the table of files.
func (c *Checked) document(path string) (document []byte, time int64, ok bool) {
	row, listed := format.FileOf(path)
	e, exists := c.Tree.Lookup(path)
	if !listed || e.Dir || layout.IsTask(path) { // the status of a task is its log
		return nil, 0, false
	}
	document, time, published := c.published(path)
	f, formatWarnings := c.findings(path, e, exists)
	if staged, isSDN := c.sdnStatus(path, e, exists); isSDN {
		document, time = staged, e.Mtime
	} else if !published {
		// Tasks take the first status of a guest as a sign that its agent runs.
		_, isGuest := layout.GuestOf(path)
		if len(f.Blocking)+len(f.Warnings) == 0 && (isGuest || !exists) {
			return nil, 0, false
		}
		document, time = c.unreported(row, path, e), e.Mtime
	} else if exists {
		document = report.OfContent(document, e.Data)
	}
	f.Warnings = append(f.Warnings, c.leftovers(path, e.Data)...)
	return report.Amend(document, statusLines(document, f, formatWarnings)...), time, true
}

// unreported returns the status of a file about which no agent has published anything.
func (c *Checked) unreported(row *format.File, path string, e tree.Entry) []byte {
	digest := "digest: " + layout.Digest(e.Data) + "\n"
	if vmid, ok := layout.PowerOf(path); ok {
		g, exists := c.Tree.Guest(vmid)
		if ofGuest, _, published := c.published(g.Path()); exists && published {
			return report.OfPower(ofGuest, format.PowerState(string(e.Data)), layout.Digest(e.Data))
		}
	}
	if row.HasAgent {
		return []byte("state: " + string(report.Unknown) + "\n" + digest + "reason: no agent has reported on this file\n")
	}
	return c.withVersion(path, []byte("state: "+string(report.Applied)+"\n"+digest))
}

// mostWarnings bounds the warnings of a file's format in its status.
const mostWarnings = 50

func statusLines(document []byte, f refs.Findings, formatWarnings []text.Error) (lines []report.Line) {
	for _, e := range f.Blocking {
		lines = append(lines, report.Line{Key: "missing", Value: e.Error()})
	}
	for _, e := range f.Warnings {
		lines = append(lines, report.Line{Key: "warning", Value: e.Error()})
	}
	for _, e := range formatWarnings[:min(len(formatWarnings), mostWarnings)] {
		if e.IsUnknown() {
			lines = append(lines, unknownLine(e.AsKept()))
			continue
		}
		sameLine := func(other text.Error) bool { return other.File == e.File && other.Line == e.Line }
		if !bytes.Contains(document, []byte(e.Message)) && !slices.ContainsFunc(f.Blocking, sameLine) && !slices.ContainsFunc(f.Warnings, sameLine) {
			lines = append(lines, report.Line{Key: "warning", Value: e.Error()})
		}
	}
	return lines
}

// unknownLine returns the line for an unknown part or value. A file with a stopped section is not applied.
func unknownLine(e text.Error) report.Line {
	if e.Unknown.Stops {
		return report.Line{Key: "pending", Value: e.Error()}
	}
	return report.Line{Key: "warning", Value: e.Error()}
}

// Stat finds the status at path, or the directory of the tree.
func (c *Checked) Stat(path string) (Info, error) {
	if document, time, ok := c.document(path); ok {
		return Info{Mode: layout.Mode(path, false), Size: len(document), Time: time}, nil
	}
	return c.Documents.Stat(path)
}

// Read returns the status of the file at path.
func (c *Checked) Read(path string, uid uint32) ([]byte, error) {
	if document, _, ok := c.document(path); ok {
		return document, nil
	}
	return c.Documents.Read(path, uid)
}

// List returns the documents and directories below path.
func (c *Checked) List(path string) ([]Item, error) {
	items, err := c.Documents.List(path)
	dir, exists := c.Tree.Lookup(path)
	if err != nil || !exists {
		return items, err
	}
	listed := make(map[string]bool, len(items))
	for _, item := range items {
		listed[item.Name] = true
	}
	for _, e := range c.Tree.List(dir.Inode) {
		if listed[e.Name] {
			continue
		}
		if _, _, ok := c.document(layout.Join(path, e.Name)); ok {
			items = append(items, Item{Name: e.Name})
		}
	}
	return sorted(items), nil
}
