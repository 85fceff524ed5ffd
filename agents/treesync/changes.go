package treesync

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"etcpve/cfs/format"
	"etcpve/cfs/format/datacenter"
	"etcpve/cfs/format/firewall"
	"etcpve/cfs/format/maintenance"
	"etcpve/cfs/format/redact"
	"etcpve/cfs/format/rules/merge"
	"etcpve/cfs/format/rules/owned"
	"etcpve/cfs/format/user"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout"
)

// A Change creates, replaces, moves or removes one file of the tree.
type Change struct {
	Path string
	Old  []byte // nil if the file is created
	New  []byte // nil if the file is removed
	From string // the current path of a guest that moves to Path
	// Conflicts lists what was changed in both the tree and the source. It needs Options.Base. The
	// source wins, except where it would grant more in user.cfg; so Old and New may be equal.
	Conflicts []merge.Conflict

	namesakes []string // in user.cfg; see Identities
}

// Options say what happens to the parts of the tree that the source does not have.
type Options struct {
	// Base is the version of the source that was applied before. If it is not nil, only the
	// differences between it and the source are applied, so local edits of other keys stay. A file
	// that has left the source is removed, and a guest that the source has moved is moved.
	Base Files
	// Prune removes all configuration files that the source lacks, except for power files of guests that stay.
	Prune bool
	// Skip is for a source that may be out of date. If it is set, a file is left alone whose guest has
	// gone or is another one now, or that was removed in the tree, and Skip is told why.
	Skip func(path, reason string)
	// Identities says whom the files of such a source describe.
	Identities Identities
	// ByUser says that the source is not root's. Its files then take no guest out of the trash.
	ByUser bool
	// Earlier are changes that count as made, for a plan of two transactions.
	Earlier []Change
}

// Batch returns the new content of each changed path, which is nil for a removed file.
func Batch(changes []Change) map[string][]byte {
	files := map[string][]byte{}
	for _, c := range changes {
		if c.From != "" {
			files[c.From] = nil
		}
		files[c.Path] = c.New
	}
	return files
}

// A comparison holds the three versions of the files.
type comparison struct {
	tree                           *view.View
	source, base                   Files
	inTree, inSource, guestsOfBase map[uint32]layout.Guest
	skip                           func(path, reason string) // may be nil
	identities                     Identities
	isByUser                       bool
}

func newComparison(tree *view.View, source, base Files) (*comparison, error) {
	c := &comparison{tree: tree, source: source, base: base, inTree: map[uint32]layout.Guest{}, inSource: GuestsOf(source), guestsOfBase: GuestsOf(base)}
	guests, err := c.tree.Guests()
	for _, g := range guests {
		c.inTree[g.VMID] = g
	}
	return c, err
}

// current returns the content of a file of the tree, and nil if there is none.
func (c *comparison) current(path string) ([]byte, error) {
	content, err := c.tree.Read(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	return append([]byte{}, content...), err
}

// Changes returns the changes that bring a tree to the state of a source, sorted by path. Files
// with syntax errors give a *refs.RefusedError. References between files are not checked.
func Changes(tree fs.FS, source Files, o Options) (changes []Change, err error) {
	if source, o.Base, err = withPresentNodeNames(tree, source, o.Base); err != nil {
		return nil, err
	}
	paths := slices.DeleteFunc(source.Paths(), func(path string) bool {
		return !IsConfig(path) || o.Base[path] != nil && bytes.Equal(o.Base[path], source[path])
	})
	c, err := newComparison(view.New(tree).With(Batch(o.Earlier)), source, o.Base)
	if err == nil {
		err = c.check(paths)
	}
	if err != nil {
		return nil, err
	}
	c.skip, c.identities, c.isByUser = o.Skip, o.Identities, o.ByUser
	if err := c.followMemberships(); err != nil {
		return nil, err
	}
	for _, path := range paths {
		if isSkipped, err := c.skipsUpdate(path); err != nil {
			return nil, fmt.Errorf("%s: %w", path, err)
		} else if isSkipped {
			continue
		}
		change, err := c.update(path)
		if err == nil {
			err = c.checkNode(change)
		}
		if err != nil {
			return nil, fmt.Errorf("%s: %w", path, err)
		}
		if change.From != "" || change.Old == nil || !bytes.Equal(change.Old, change.New) || change.Conflicts != nil {
			changes = append(changes, change)
		}
	}
	if changes, err = withoutEarlyStarts(tree, changes); err != nil {
		return nil, err
	}
	removable := o.Base
	if o.Prune {
		if removable, _, err = Read(tree); err != nil {
			return nil, err
		}
	}
	removals, err := c.removals(removable, o.Prune)
	changes = append(changes, removals...)
	slices.SortFunc(changes, func(a, b Change) int { return cmp.Compare(a.Path, b.Path) })
	return changes, err
}

// removals removes those of some files that the source lacks.
func (c *comparison) removals(files Files, prune bool) (changes []Change, err error) {
	for _, path := range files.Paths() {
		if c.source[path] != nil || !IsConfig(path) {
			continue
		}
		if vmid, isPower := layout.PowerOf(path); isPower && prune && c.inSource[vmid].VMID != 0 && c.base[path] == nil {
			continue
		}
		if g, isGuest := layout.GuestOf(path); isGuest {
			if c.inSource[g.VMID].VMID != 0 || c.inTree[g.VMID].Kind != g.Kind {
				continue
			}
			path = c.inTree[g.VMID].Path()
		}
		old, err := c.current(path)
		if err != nil {
			return nil, err
		}
		if old == nil {
			continue
		}
		if reason, err := c.whyNotRemoved(path); err != nil {
			return nil, fmt.Errorf("%s: %w", path, err)
		} else if reason != "" {
			c.skip(path, reason)
			continue
		}
		change := c.removal(path, old)
		if change.New, err = keepOperations(change, len(c.base[path]) > 0); err != nil {
			return nil, fmt.Errorf("%s: %w", path, err)
		}
		if change.New == nil || !bytes.Equal(old, change.New) {
			changes = append(changes, change)
		}
	}
	return changes, nil
}

// removal returns the change for a file that has left the source. Objects that only the tree has added stay.
func (c *comparison) removal(path string, old []byte) Change {
	change := Change{Path: path, Old: old}
	base := c.base[path]
	if _, leavesWithGuest := c.guestsOfBase[VMIDOf(path)]; leavesWithGuest && c.inSource[VMIDOf(path)].VMID == 0 {
		return change
	}
	if len(base) > 0 && isMergedWithNothing(path) && !c.isSame(path, old, base) {
		change.New, change.Conflicts = merge.Without(path, c.completed(path, old, base), string(old), merge.Wanted)
	}
	return change
}

// hasNamedObjects reports whether a file is a set of objects, so that a missing file equals an empty one.
func hasNamedObjects(path string) bool {
	_, isSectioned := format.Sectioned(path)
	return isSectioned || path == user.File
}

// isMergedWithNothing reports whether adding or removing a file leaves the keys and rules that only the tree has.
func isMergedWithNothing(path string) bool {
	_, isFirewall := firewall.ScopeOf(path)
	f, _ := format.FileOf(path)
	return hasNamedObjects(path) || isFirewall || path == datacenter.File || f != nil && f.Pattern == "nodes/{node}/config"
}

// skipsUpdate tells Options.Skip of a file that must not be applied.
func (c *comparison) skipsUpdate(path string) (isSkipped bool, err error) {
	if c.skip == nil {
		return false, nil
	}
	reason := ""
	if g, hasGuest := c.inSource[VMIDOf(path)]; hasGuest {
		reason, err = c.whyNotUpdated(g)
	}
	_, isGuest := layout.GuestOf(path)
	_, isPower := layout.PowerOf(path)
	if err == nil && reason == "" && len(c.base[path]) > 0 && !isGuest && !isPower && !hasNamedObjects(path) {
		var exists bool
		if exists, err = c.tree.Exists(path); !exists {
			reason = "the file was removed in the cluster"
		}
	}
	if err != nil || reason == "" {
		return false, err
	}
	c.skip(path, reason)
	return true, nil
}

// update returns the change for one file of the source. Old and New are equal if there is none.
func (c *comparison) update(path string) (change Change, err error) {
	if g, isGuest := layout.GuestOf(path); isGuest {
		if change, err = c.updateGuest(g); err == nil && change.Old != nil && !bytes.Equal(change.Old, change.New) {
			err = c.checkRelocations(g, change)
		}
		return change, err
	}
	change = Change{Path: path, New: c.source[path]}
	if change.Old, err = c.current(path); err != nil {
		return change, err
	}
	base := c.base[path]
	isAdded := base == nil && hasContent(c.base) // the tree may have it already
	if isAdded && isMergedWithNothing(path) {
		base = []byte{}
	}
	if path == user.File {
		base = c.separateNamesakes(&change, base)
	}
	if change.Old == nil && (len(base) == 0 || !hasNamedObjects(path)) {
		return change, nil
	}
	if change.Old != nil && c.isSame(path, change.Old, change.New) {
		change.New = change.Old
		return change, nil
	}
	wanted := c.completed(path, change.Old, change.New)
	if base != nil && !c.isSame(path, change.Old, base) {
		wanted, change.Conflicts = merge.File(path, c.completed(path, change.Old, base), string(change.Old), wanted, merge.Wanted)
	}
	if _, isPower := layout.PowerOf(path); isAdded && base == nil && !isPower {
		change.Conflicts = []merge.Conflict{{Object: "the whole file", Winner: merge.Wanted}}
	}
	change.New = []byte(wanted)
	change.New, err = keepOperations(change, base != nil)
	return change, err
}

// separateNamesakes keeps the tree's users apart from those of the source who only have their names, and
// returns the base for the merge. In that base such users are missing, so each merge sees that both sides have added them.
// Without a base the tree's user is removed, so that the next comparison adds the other one without that password.
func (c *comparison) separateNamesakes(change *Change, base []byte) []byte {
	if base == nil {
		change.New = []byte(merge.WithoutUsers(string(change.New), c.identities.Namesakes))
		return nil
	}
	rest := merge.WithoutUsers(string(base), c.identities.Namesakes)
	change.namesakes = merge.Namesakes(rest, string(change.Old), string(change.New))
	return []byte(rest)
}

// completed returns the copy of a file that is not a guest's with what only the tree has: its
// secrets, and the facts that belong to the product.
func (c *comparison) completed(path string, current, copied []byte) string {
	content, _ := owned.Tree{View: c.tree}.Keep(path, string(current), redact.RestoreSince(path, string(copied), string(current), string(c.base[path])))
	return content
}

// isSame reports whether a file of the tree that is not a guest's says what its copy says.
func (c *comparison) isSame(path string, current, copied []byte) bool {
	if _, isPower := layout.PowerOf(path); isPower {
		return format.PowerState(string(current)) == format.PowerState(string(copied))
	}
	if bytes.Equal(current, copied) {
		return true
	}
	baseHasSecrets := redact.Remove(path, string(c.base[path])) != string(c.base[path])
	if lacksOnlySecrets := !baseHasSecrets && redact.Remove(path, string(current)) == string(copied); lacksOnlySecrets {
		return true
	}
	completed := c.completed(path, current, copied)
	return completed == string(current) || completed != string(copied) && merge.IsSame(path, completed, string(current))
}

// LocalChanges returns the changes that bring a source to the state of a tree, sorted by path: the
// reverse of Changes. Paths and Old are those of the source. A guest's file keeps its lines where
// the tree only has what agents have filled in. Power files that the source lacks are left out.
func LocalChanges(tree fs.FS, source Files) (changes []Change, err error) {
	files, err := readUndrained(tree)
	if err != nil {
		return nil, err
	}
	withOperations := source[maintenance.File]
	files, source = WithoutOperations(files), WithoutOperations(source)
	c := &comparison{tree: view.New(tree), source: source, inTree: GuestsOf(files), inSource: GuestsOf(source)}
	for path, old := range source {
		change := Change{Path: path, Old: old}
		if g, isGuest := layout.GuestOf(path); isGuest && c.inTree[g.VMID].Kind == g.Kind {
			if change.New, err = c.adoptGuest(g, files[c.inTree[g.VMID].Path()]); err != nil {
				return nil, fmt.Errorf("%s: %w", path, err)
			}
		} else if current := files[path]; current != nil && c.isSame(path, current, old) {
			continue
		} else if current != nil {
			change.New = []byte(redact.Restore(path, redact.Remove(path, string(current)), string(old)))
		}
		if change.New == nil || !bytes.Equal(old, change.New) {
			changes = append(changes, change)
		}
	}
	for path, content := range files {
		g, isGuest := layout.GuestOf(path)
		if _, isPower := layout.PowerOf(path); source[path] == nil && !isPower && !(isGuest && c.inSource[g.VMID].Kind == g.Kind) {
			changes = append(changes, Change{Path: path, New: exported(path, content)})
		}
	}
	if i := slices.IndexFunc(changes, func(c Change) bool { return c.Path == maintenance.File }); i >= 0 {
		changes[i].Old = withOperations // the source keeps those that were committed to it
		if changes[i].New, err = keepOperations(changes[i], false); err != nil {
			return nil, fmt.Errorf("%s: %w", maintenance.File, err)
		}
	}
	slices.SortFunc(changes, func(a, b Change) int { return cmp.Compare(a.Path, b.Path) })
	return changes, nil
}
