package cluster

import (
	"errors"
	"maps"
	"slices"

	"etcpve/agents/guest/guestkit"
	"etcpve/agents/plan"
	"etcpve/cfs/format/holding"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout"
)

// objectOf names a guest as its agent does.
func objectOf(g layout.Guest) string { return guestkit.Label(g.Kind, g.VMID) }

// leavingGuests returns the guests whose files a change removes: those that it deletes, and those
// that it moves to another node.
func leavingGuests(files plan.Files) (deleted, moved []layout.Guest) {
	arrives := map[layout.Guest]bool{}
	for path, content := range files {
		if g, ok := layout.GuestOf(path); ok && content != nil {
			arrives[layout.Guest{VMID: g.VMID, Kind: g.Kind}] = true
		}
	}
	for _, path := range slices.Sorted(maps.Keys(files)) {
		switch g, ok := layout.GuestOf(path); {
		case !ok || files[path] != nil:
		case arrives[layout.Guest{VMID: g.VMID, Kind: g.Kind}]:
			moved = append(moved, g)
		default:
			deleted = append(deleted, g)
		}
	}
	return deleted, moved
}

// addRemovedGuests adds the steps that the file system takes when a guest's file is deleted.
func addRemovedGuests(r *plan.Result, tree *view.View, files plan.Files) error {
	deleted, _ := leavingGuests(files)
	for _, g := range deleted {
		holder, err := holding.Read(tree, g.VMID)
		if err != nil {
			return err
		}
		at := plan.Source{Node: g.Node, Agent: "trash", Path: g.Path()}
		r.Steps = append(r.Steps, plan.Step{Source: at, Object: objectOf(g), Verb: "trash", Text: "move to the trash",
			Reason: "its file is removed; its volumes are kept until the trash entry is emptied"})
		if holder.Runs() {
			r.Warnings = append(r.Warnings, plan.Note{Source: at, Text: "the guest keeps running without a configuration until it is stopped"})
		}
	}
	return nil
}

// withHolders adds the records that the file system writes when a stopped guest's file is moved
// away from its local volumes.
func withHolders(tree *view.View, self string, files plan.Files) (plan.Files, error) {
	_, moved := leavingGuests(files)
	if len(moved) == 0 {
		return files, nil
	}
	online, e1 := Members(tree, self)
	storages, e2 := tree.Storages()
	if err := errors.Join(e1, e2); err != nil {
		return nil, err
	}
	files = maps.Clone(files)
	for _, g := range moved {
		holder, e1 := holding.Read(tree, g.VMID)
		c, _, e2 := tree.Guest(g)
		keepsRecords, e3 := tree.Exists(holding.MarkerPath(g.Node, g.Kind))
		if err := errors.Join(e1, e2, e3); err != nil {
			return nil, err
		}
		if holder.Node == "" && keepsRecords && online[g.Node] && holding.IsBound(c, storages) {
			files[holding.Path(g.VMID)] = holding.Record{Node: g.Node, Kind: g.Kind, State: holding.Stopped}.Format(nil)
		}
	}
	return files, nil
}
