package history

import (
	"cmp"
	"errors"
	"io/fs"
	"math"
	"path/filepath"
	"slices"

	"etcpve/cfs/format/inventoryfile"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout"
	"etcpve/cfs/layout/pvefs"
)

// A Lifetime tells the latest guest with a VMID from earlier ones.
type Lifetime struct {
	Created   Version // its first version; zero if the history knows no earlier guest
	Destroyed uint64  // index of the commit that removed it; 0 while it exists
}

// GuestLifetime returns the lifetime of the latest guest with a VMID, whatever its node and kind. It goes
// on across a removal of the guest's file only if the guest's ID is the same afterwards.
func GuestLifetime(tree pvefs.Tree, vmid uint32) (l Lifetime, err error) {
	all, err := guestVersions(tree, vmid)
	if err != nil {
		return l, err
	}
	saved := map[uint64]bool{}
	for _, v := range all {
		saved[v.Index] = saved[v.Index] || !v.Removed
	}
	// A migration is one commit that removes a file and creates another.
	all = slices.DeleteFunc(all, func(v Version) bool { return v.Removed && saved[v.Index] })
	latest, err := GuestID(tree, vmid, math.MaxUint64, false)
	for i, v := range slices.Backward(all) {
		if err != nil || !v.Removed {
			continue
		}
		var removed string
		removed, err = GuestID(tree, vmid, v.Index-1, false)
		if i == len(all)-1 {
			l.Destroyed, latest = v.Index, removed
		} else if removed == "" || removed != latest {
			l.Created = all[i+1]
			break
		}
	}
	return l, err
}

// GuestID returns the identity of the guest that had a VMID at a commit, or "" if there was none or it had
// none. isNew says that the commit created the guest, whose record is written a moment later.
func GuestID(tree pvefs.Tree, vmid uint32, commit uint64, isNew bool) (string, error) {
	all, err := Log(tree, inventoryfile.Path(vmid))
	if isUnchanged := err == nil && len(all) == 0; isUnchanged { // for as long as the history goes back
		record, err := view.Of(tree).Text(inventoryfile.Path(vmid))
		return inventoryfile.ID([]byte(record)), err
	}
	later := slices.IndexFunc(all, func(v Version) bool { return v.Index > commit })
	if later < 0 {
		later = len(all)
	}
	candidates := all[max(0, later-1):later]
	if isNew {
		candidates = all[max(0, later-1):min(later+1, len(all))]
	}
	for _, v := range candidates {
		if v.Removed {
			continue
		}
		record, _ := Content(tree, v) // it may have been trimmed meanwhile
		if id := inventoryfile.ID([]byte(record)); id != "" {
			return id, nil
		}
	}
	return "", err
}

// guestVersions returns the versions of all configurations with a VMID, oldest first.
func guestVersions(tree pvefs.Tree, vmid uint32) (all []Version, err error) {
	nodes, err := tree.ReadDir(filepath.Join(Dir, "nodes"))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	for _, node := range nodes {
		for _, kind := range []layout.Kind{layout.QEMU, layout.LXC} {
			log, err := Log(tree, layout.Guest{VMID: vmid, Node: node.Name(), Kind: kind}.Path())
			if err != nil {
				return nil, err
			}
			all = append(all, log...)
		}
	}
	slices.SortStableFunc(all, func(a, b Version) int { return cmp.Compare(a.Index, b.Index) })
	return all, nil
}
