package treesync

import (
	"fmt"

	"etcpve/agents/guest/job"
	"etcpve/agents/kit/guests/inventory"
	"etcpve/cfs/format"
	"etcpve/cfs/format/rules/refs"
	"etcpve/cfs/format/text"
	"etcpve/cfs/layout"
)

// checkSameGuest refuses a file that is new in the source if its VMID belongs to another guest. Without
// a base, or with one that only lists paths to remove, no file is known to be new: it is then an
// edit of the guest that has the VMID.
func (c *comparison) checkSameGuest(g layout.Guest, l liveGuest, current []byte) error {
	if _, isKnown := c.guestsOfBase[g.VMID]; isKnown || !hasContent(c.base) || c.isSameGuest(g, l, current) {
		return nil
	}
	return &refs.RefusedError{Problems: []text.Error{{Message: fmt.Sprintf(
		"VMID %d is used by another guest: choose a free VMID, or add the file that 'etcpve export' writes for that guest", g.VMID)}}}
}

func hasContent(files Files) bool {
	for _, content := range files {
		if len(content) > 0 {
			return true
		}
	}
	return false
}

// checkRelocations refuses a change that asks for an empty disk in the place of one on another storage.
func (c *comparison) checkRelocations(g layout.Guest, change Change) error {
	before := inventory.Summarize(parseGuest(g, change.Old))
	var problems []text.Error
	for _, b := range job.Relocations(parseGuest(g, change.New), inventory.Record{Volumes: before.Volumes, Drives: before.Drives}) {
		if c.hasStorage(b.Storage) { // else it is a broken reference, which the commit reports
			problems = append(problems, text.Error{Key: b.Wish.Key, Message: b.Refusal(g.VMID)})
		}
	}
	if problems == nil {
		return nil
	}
	return &refs.RefusedError{Problems: problems}
}

// hasStorage reports whether the tree or the source defines a storage.
func (c *comparison) hasStorage(id string) bool {
	storage := format.Object{Kind: format.Storage, ID: id}
	inTree, _ := refs.Exists(c.tree, storage) // the commit reports a file that cannot be read
	inSource, _ := refs.Exists(c.tree.With(c.source), storage)
	return inTree || inSource
}
