package transaction

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"etcpve/cfs/command"
	"etcpve/cfs/format/kept"
	"etcpve/cfs/format/rules/owned"
	"etcpve/cfs/format/text"
	"etcpve/cfs/format/user"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout"
	"etcpve/cfs/layout/txdir"
	"etcpve/cfs/tree"

	"github.com/aymanbagabas/go-udiff"
)

// An edit is a difference between the tree and a transaction. Its fields are stored in the record of
// a pending transaction.
type edit struct {
	Path string `json:"path"`
	From string `json:"from,omitempty"` // the file is renamed from there, where it had the content Old
	Old  []byte `json:"old"`            // nil: there was no file
	New  []byte `json:"new"`            // nil: there is no file

	Mkdir bool `json:"mkdir,omitempty"`
	Rmdir bool `json:"rmdir,omitempty"`

	isExact bool         // a tool or task has written it over the text that it has read, so no facts are kept
	written []byte       // what the transaction has, if New differs from it by facts that belong to the product
	kept    []owned.Kept // those facts
}

func contentOf(e tree.Entry, exists bool) []byte {
	if !exists || e.Dir {
		return nil
	}
	if e.Data == nil {
		return []byte{}
	}
	return e.Data
}

func isSame(a, b []byte) bool { return (a == nil) == (b == nil) && bytes.Equal(a, b) }

// compare returns how the transaction differs from a tree, without editors' temporary files, and the
// files that somebody else has changed since the transaction read them.
func (t *Transaction) compare(with *tree.Tree) (edits []edit, conflicts []text.Error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, path := range slices.Sorted(maps.Keys(t.changes)) {
		c := t.changes[path]
		if _, name := layout.Split(path); !c.dir && c.base == absent && layout.IsTemporary(name) {
			continue
		}
		entry, exists := with.Lookup(path)
		now := t.fingerprintOf(entry, exists)
		if isAboutDirs := c.file == nil && c.base <= directory && now <= directory && (c.dir || c.base == directory); now != c.base && !isAboutDirs {
			conflicts = append(conflicts, text.Error{File: path, Message: conflictOf(c.base, now)})
		}
		e := edit{Path: path, Old: contentOf(entry, exists), Mkdir: c.dir && !entry.Dir, Rmdir: !c.dir && entry.Dir}
		if c.file != nil {
			e.New, e.From = c.file.share(), c.file.from
		}
		if e.Mkdir || e.Rmdir || !isSame(e.Old, e.New) {
			edits = append(edits, e)
		}
	}
	edits = pairRenames(edits)
	for i, e := range edits {
		_, isGuest := layout.GuestOf(e.Path)
		edits[i].isExact = isGuest && t.settings[txdir.Method] != ""
	}
	return withOwnedFacts(with, edits), conflicts
}

// withOwnedFacts gives edits the content that the rules of a save will make of them, so that the
// diff, the checks and the policies see what is committed.
func withOwnedFacts(t *tree.Tree, edits []edit) []edit {
	facts := owned.Tree{View: view.New(t.FS())}
	for i, e := range edits {
		if !owned.Covers(e.Path) || e.isExact {
			continue
		}
		if content, kept := facts.Keep(e.Path, string(e.Old), string(e.New)); kept != nil || content != string(e.New) {
			edits[i].written, edits[i].New, edits[i].kept = e.New, []byte(content), kept
		}
	}
	return edits
}

func conflictOf(base, now fingerprint) string {
	verb := "changed"
	if base == absent {
		verb = "created"
	} else if now == absent {
		verb = "removed"
	}
	return "conflict: somebody else has " + verb + " this file meanwhile"
}

// pairRenames joins the removal of a file and the creation of another into a rename: if a guest keeps
// its VMID, as when git moves it to another node, or else if the file was renamed in the transaction.
func pairRenames(edits []edit) []edit {
	removed, paired := map[string]edit{}, map[string]bool{}
	leaving, arriving := map[layout.Guest]string{}, map[layout.Guest]bool{} // without their nodes
	for _, e := range edits {
		g, isGuest := layout.GuestOf(e.Path)
		if g.Node = ""; e.Old != nil && e.New == nil && !e.Mkdir {
			removed[e.Path], leaving[g] = e, e.Path
		} else if e.Old == nil && isGuest {
			arriving[g] = true
		}
	}
	for i, e := range edits {
		g, isGuest := layout.GuestOf(e.Path)
		source, wasGuest := layout.GuestOf(e.From)
		if g.Node, source.Node = "", ""; isGuest && leaving[g] != "" {
			e.From = leaving[g]
		} else if isGuest != wasGuest || arriving[source] || strings.HasPrefix(e.From, layout.PowerDir+"/") {
			e.From = ""
		}
		if old, ok := removed[e.From]; ok && e.Old == nil && e.New != nil && !paired[e.From] {
			e.Old, paired[e.From] = old.Old, true
		} else {
			e.From = ""
		}
		edits[i] = e
	}
	return slices.DeleteFunc(edits, func(e edit) bool { return paired[e.Path] })
}

// filesOf returns the new content of each file that edits change, nil for one that they remove.
func filesOf(edits []edit) map[string][]byte {
	files := make(map[string][]byte, len(edits))
	for _, e := range edits {
		if e.From != "" {
			files[e.From] = nil
		}
		if e.Old != nil || e.New != nil {
			files[e.Path] = e.New
		}
	}
	return files
}

// listOf returns a line "A|M|D PATH" for each file.
func listOf(edits []edit) (b []byte) {
	for _, e := range edits {
		switch {
		case e.From != "":
			b = fmt.Appendf(b, "D %s\nA %s\n", e.From, e.Path)
		case e.Old != nil && e.New != nil:
			b = fmt.Appendf(b, "M %s\n", e.Path)
		case e.Old != nil:
			b = fmt.Appendf(b, "D %s\n", e.Path)
		case e.New != nil:
			b = fmt.Appendf(b, "A %s\n", e.Path)
		}
	}
	return b
}

// diffOf returns a unified diff that patch -p1 applies.
func diffOf(edits []edit) (b []byte) {
	add := func(path string, before, after []byte) {
		from, to := "a/"+path, "b/"+path
		if before == nil {
			from = "/dev/null"
		} else if after == nil {
			to = "/dev/null"
		}
		switch {
		case before == nil && after == nil:
		case len(before)+len(after) == 0:
			b = fmt.Appendf(b, "Empty files %s and %s differ\n", from, to)
		case bytes.IndexByte(before, 0) >= 0 || bytes.IndexByte(after, 0) >= 0:
			b = fmt.Appendf(b, "Binary files %s and %s differ\n", from, to)
		default:
			b = append(b, udiff.Unified(from, to, string(before), string(after))...)
		}
	}
	for _, e := range edits {
		if e.From != "" {
			add(e.From, e.Old, nil)
			e.Old = nil
		}
		add(e.Path, e.Old, e.New)
	}
	return b
}

// Diff returns the changes as a unified diff against the present tree.
func (t *Transaction) Diff() []byte {
	edits, _ := t.compare(t.store.Tree)
	return diffOf(edits)
}

// Changes returns a line "A|M|D PATH" for each file that differs from the present tree.
func (t *Transaction) Changes() []byte {
	edits, _ := t.compare(t.store.Tree)
	return listOf(edits)
}

// commandsOf returns the commands for edits. Their order lets the rules of a save see what a careful
// operator would do: a file that a rule edits as a side effect has its new content before the rule runs.
func commandsOf(edits []edit) (all []command.Command) {
	for _, e := range edits {
		if e.Old != nil && e.New == nil {
			all = append(all, command.Command{Op: command.Remove, Path: e.Path})
		}
		if e.Mkdir {
			all = append(all, command.Command{Op: command.Mkdir, Path: e.Path})
		}
		if e.From != "" {
			all = append(all, command.Command{Op: command.Rename, Path: e.From, To: e.Path, Exclusive: true})
		}
		if e.Rmdir && e.New == nil {
			all = append(all, command.Command{Op: command.Rmdir, Path: e.Path})
		}
		if e.written != nil { // the rules report what they keep
			e.New = e.written
		}
		if e.New != nil && (e.From == "" || !isSame(e.Old, e.New)) { // an exact edit changes the file instead of replacing it
			all = append(all, command.Command{Op: command.Write, Path: e.Path, Data: e.New, Replace: !e.isExact})
		}
	}
	slices.SortStableFunc(all, func(a, b command.Command) int {
		if a.Op == command.Rmdir && b.Op == command.Rmdir {
			return cmp.Compare(b.Path, a.Path) // from the leaves up
		}
		return cmp.Compare(phaseOf(a), phaseOf(b))
	})
	return all
}

// The phases of a commit, in order.
const (
	removeGuests = iota // the trash lists their firewall files and memberships
	removeFiles
	makeDirs
	renameFiles
	writeSecrets
	writeFiles
	writeUsers // takes the secrets of deleted users away
	renameGuests
	writeGuests // takes what an earlier guest has left out of user.cfg and others
	writePower  // needs its guest
	removeDirs
)

func phaseOf(c command.Command) int {
	isGuest := strings.HasSuffix(c.Path, ".conf")
	if isGuest {
		_, isGuest = layout.GuestOf(c.Path)
	}
	switch {
	case c.Op == command.Remove && isGuest:
		return removeGuests
	case c.Op == command.Remove:
		return removeFiles
	case c.Op == command.Mkdir:
		return makeDirs
	case c.Op == command.Rmdir:
		return removeDirs
	case c.Op == command.Rename && isGuest:
		return renameGuests
	case c.Op == command.Rename:
		return renameFiles
	case isGuest:
		return writeGuests
	case strings.HasPrefix(c.Path, layout.PowerDir+"/"):
		return writePower
	case c.Path == user.File, c.Path == kept.RealmFile:
		return writeUsers
	case layout.IsPrivate(c.Path):
		return writeSecrets
	}
	return writeFiles
}
