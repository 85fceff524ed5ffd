package transaction

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/holding"
	"etcpve/cfs/format/inventoryfile"
	"etcpve/cfs/format/rules/merge"
	"etcpve/cfs/format/rules/owned"
	"etcpve/cfs/format/rules/trash"
	"etcpve/cfs/format/text"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout"
	"etcpve/cfs/tree"
)

// reverse returns the edits that take committed ones back in the present tree, and what must stay
// because it was changed again. Later changes to other keys of a file are kept.
func (s *Store) reverse(t *tree.Tree, committed []edit) (edits []edit, left []text.Error) {
	for _, e := range committed {
		path := e.Path
		g, isGuest := layout.GuestOf(path)
		if now, ok := t.Guest(g.VMID); isGuest && ok && now.Kind == g.Kind && e.New != nil {
			path = now.Path() // it may have migrated
		}
		back := edit{Path: path, Old: contentOf(t.Lookup(path)), New: e.Old, Mkdir: e.Rmdir, Rmdir: e.Mkdir}
		_, belongsToGuest := vmidOf(path)
		isWhole, conflicts := true, []merge.Conflict(nil)
		switch {
		case isSame(back.Old, e.New), e.Old == nil && (belongsToGuest || back.Old == nil):
		case e.Old == nil:
			back.New, conflicts = merge.Without(path, string(e.New), string(back.Old), merge.Current)
		case back.Old == nil || e.New == nil:
			back.New, isWhole = back.Old, isSame(back.Old, e.Old)
		default:
			back.New, conflicts = revertFile(t, path, e, back.Old)
		}
		for _, c := range conflicts {
			left = append(left, text.Error{File: path, Message: describeConflict(c)})
		}
		if isMerged := !isSame(back.New, e.Old); isMerged && s.syntaxOf(back) != nil {
			back.New, isWhole = back.Old, false
		}
		switch isMoved := e.From != "" && path == e.Path && back.Old != nil; {
		case isMoved && s.isTakeover(t, path, e.From):
			left = append(left, text.Error{File: path, Message: fmt.Sprintf("guest %d stays on node %s, which is offline and may still run it", g.VMID, g.Node)})
		case isMoved:
			back.Path, back.From = e.From, path
		}
		if isGuest && e.Old == nil && back.Old != nil {
			edits = append(edits, s.stopRequest(t, g)...)
		}
		if !isWhole {
			left = append(left, text.Error{File: path, Message: "a later change of the file was kept"})
		}
		if back.Mkdir || back.Rmdir || back.From != "" || !isSame(back.Old, back.New) {
			edits = append(edits, back)
		}
	}
	slices.SortStableFunc(edits, func(a, b edit) int { return cmp.Compare(a.Path, b.Path) })
	return edits, left
}

// isTakeover reports whether a move of a guest's file takes it from an offline node. Its new node would
// start it, perhaps a second time and from an older copy of its disks. A guest that never left is no such case.
func (s *Store) isTakeover(t *tree.Tree, from, to string) bool {
	source, isGuest := layout.GuestOf(from)
	target, _ := layout.GuestOf(to)
	return isGuest && source.Node != target.Node && s.IsOffline(source.Node) && holderOf(t, source.VMID).Node != target.Node
}

// revertFile takes a committed edit out of a file that has been changed since.
func revertFile(t *tree.Tree, path string, e edit, now []byte) ([]byte, []merge.Conflict) {
	if g, isGuest := layout.GuestOf(path); isGuest {
		merged, conflicts := revertGuest(t, g, string(e.Old), string(e.New), string(now))
		return []byte(merged), conflicts
	}
	merged, conflicts := merge.File(path, string(e.New), string(now), string(e.Old), merge.Current)
	return []byte(merged), conflicts
}

// brokenReferencesOfGuests returns the settings of guests that name a storage or another object which edits remove.
func brokenReferencesOfGuests(t *tree.Tree, edits []edit) []text.Error {
	found, _ := checkReferences(t, edits) // a file that cannot be read must not stop a rollback
	return slices.DeleteFunc(slices.Concat(found.Refused, found.Warnings), func(problem text.Error) bool {
		_, isGuest := layout.GuestOf(problem.File)
		return !isGuest
	})
}

func describeConflict(c merge.Conflict) string {
	if c.Winner == merge.Wanted {
		return "a later change of " + c.String() + " was rolled back too, because it granted more"
	}
	return "a later change of " + c.String() + " was kept"
}

// holderOf returns the record of the node that runs a guest.
func holderOf(t *tree.Tree, vmid uint32) holding.Record {
	return holding.Parse(contentOf(t.Lookup(holding.Path(vmid))))
}

// withPowerBefore returns edits in which a stopped guest that gets its first power file had one
// that says so. The removal of the file would leave the guest running.
func withPowerBefore(before *tree.Tree, edits []edit) []edit {
	edits = slices.Clone(edits)
	for i, e := range edits {
		vmid, isPower := layout.PowerOf(e.Path)
		if _, exists := before.Guest(vmid); isPower && exists && e.Old == nil && e.New != nil && !holderOf(before, vmid).Runs() {
			edits[i].Old = []byte("stopped\n")
		}
	}
	return edits
}

// stopRequest returns the task that stops a guest whose file a rollback removes, if the guest runs.
// Its name is of the kind that agents remove when they take the request.
func (s *Store) stopRequest(t *tree.Tree, g layout.Guest) []edit {
	holder := holderOf(t, g.VMID)
	if !holder.Runs() {
		return nil
	}
	kind := map[layout.Kind]string{layout.QEMU: "qmstop", layout.LXC: "vzstop"}[g.Kind]
	return []edit{{
		Path: fmt.Sprintf("nodes/%s/tasks/request-rollback-%d-%d", holder.Node, g.VMID, s.Now().UnixNano()),
		New:  fmt.Appendf(nil, "type: %s\nid: %d\n", kind, g.VMID),
	}}
}

// revertGuest takes a change out of a guest's file. What agents have filled in since is no later
// change, and the facts that belong to the product stay as they are now.
func revertGuest(t *tree.Tree, g layout.Guest, before, after, now string) (string, []merge.Conflict) {
	old, _ := guest.Parse(g.Kind, g.VMID, before)
	committed, _ := guest.Parse(g.Kind, g.VMID, after)
	current, _ := guest.Parse(g.Kind, g.VMID, now)
	for _, key := range committed.Main.Keys() {
		isChanged := old.Main.Get(key) != committed.Main.Get(key)
		if isChanged && current.Main.Has(key) && isFilledIn(key, old, committed, current) {
			committed.Main.Set(key, current.Main.Get(key))
		}
	}
	if completed, err := guest.Update(after, committed); err == nil { // else these keys are conflicts
		after = completed
	}
	merged, conflicts := merge.File(g.Path(), after, now, before, merge.Current)
	merged = owned.Tree{View: view.New(t.FS())}.KeepAll(g.Path(), now, merged)
	merged, reattached := withoutSecondAttachments(t, current, merged)
	return merged, append(conflicts, reattached...)
}

// withoutSecondAttachments leaves out a line that returns if its volume, or the successor of that, has
// been attached under another key since.
func withoutSecondAttachments(t *tree.Tree, current *guest.Config, content string) (_ string, conflicts []merge.Conflict) {
	c, _ := guest.Parse(current.Kind, current.VMID, content)
	volumes := guest.Volumes(c.Kind, c.Main)
	for _, v := range volumes {
		if current.Main.Has(v.Key) || trash.OwnerOf(v.Volume) != c.VMID {
			continue
		}
		successor := owned.Successor(inventoryfile.ParseFacts(contentOf(t.Lookup(inventoryfile.Path(c.VMID)))), c.VMID, v)
		if slices.ContainsFunc(volumes, func(other guest.Volume) bool {
			return current.Main.Has(other.Key) && (other.Volume == v.Volume || other.Volume == successor)
		}) {
			c.Main.Delete(v.Key)
			conflicts = append(conflicts, merge.Conflict{Key: v.Key, Winner: merge.Current})
		}
	}
	if conflicts == nil {
		return content, nil
	}
	updated, err := guest.Update(content, c)
	if err != nil { // the file stays as it is now
		return current.Text(), conflicts
	}
	return updated, conflicts
}

// generatedOptions are those that agents add to a line that lacks them.
var generatedOptions = []string{"hwaddr", "macaddr", "type", "uuid"}

// isFilledIn reports whether the current value of a key is what agents have made of the committed one.
func isFilledIn(key string, old, committed, current *guest.Config) bool {
	if guest.IsVolume(old.Kind, key) { // a disk that was moved or resized since keeps its line
		was, err := guest.ParseVolume(old.Kind, key, old.Main.Get(key))
		asked, _ := guest.ParseVolume(old.Kind, key, committed.Main.Get(key))
		_, _, isRequest := guest.NewVolume(asked.Volume)
		return !old.Main.Has(key) || (isRequest || asked.IsCloudInit()) && (err != nil || was.IsCDROM())
	}
	asked, _ := committed.Main.Values(old.Kind, key) // nil unless it is a valid property string
	got, _ := current.Main.Values(old.Kind, key)
	maps.DeleteFunc(got, func(option, _ string) bool { return asked[option] == "" && slices.Contains(generatedOptions, option) })
	return asked != nil && maps.Equal(asked, got) || key == "vmgenid" && committed.Main.Get(key) == "1"
}
