package gitops

import (
	"slices"

	"etcpve/agents/treesync"
	"etcpve/cfs/format/rules/merge"
	"etcpve/cfs/format/rules/owned"
	"etcpve/cfs/format/rules/trash"
	"etcpve/cfs/format/view"
)

// withoutLeavingGuests gives no file, permission or job back to a followed guest that is being destroyed or
// renumbered. The tree is read file by file, so it looks at the guests again after the changes were computed.
func (r *round) withoutLeavingGuests(changes []treesync.Change) (rest []treesync.Change) {
	for _, c := range changes {
		if r.isLeaving(treesync.VMIDOf(c.Path)) {
			continue
		}
		wanted := string(c.New)
		for _, vmid := range trash.ChangedMembers(c.Path, string(c.Old), wanted) {
			if r.isLeaving(vmid) {
				wanted = trash.WithoutNewMemberships(c.Path, string(c.Old), wanted, vmid)
			}
		}
		if wanted == string(c.New) {
			rest = append(rest, c)
		} else if !merge.IsSame(c.Path, wanted, string(c.Old)) {
			c.New = append([]byte{}, wanted...)
			rest = append(rest, c)
		}
	}
	return rest
}

// isLeaving reports whether a followed guest is gone or about to lose its VMID. One whose file was only deleted is not.
func (r *round) isLeaving(vmid uint32) bool {
	if r.identities.Guests[vmid].ID == "" {
		return false
	}
	tree := view.Of(r.Tree)
	g, found, err := tree.Locate(vmid)
	if err != nil {
		return true
	}
	if found {
		config, _, err := tree.Guest(g)
		return err != nil || slices.Contains([]string{"destroyed", "migrate"}, config.Main.Get("lock"))
	}
	// A destroy has an entry for a moment, and removes it before its task ends.
	entries, _ := trash.Bin{View: tree}.Entries(vmid) // a guest that cannot be read does not return
	return !slices.ContainsFunc(entries, func(e trash.Entry) bool {
		if e.Reason != trash.Removed || (owned.Tree{View: tree}).MayBeInUse(e.Node, vmid) {
			return false
		}
		isStillThere, _ := tree.Exists(e.ConfigPath())
		return isStillThere
	})
}
