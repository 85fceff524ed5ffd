package files

import (
	"cmp"
	"os"
	"path/filepath"
	"slices"

	"etcpve/cfs/layout"
)

// timeline returns the versions of a file, oldest first. Those of a guest's configuration
// include the ones from the nodes that it has migrated from.
func (d domain) timeline(name string) ([]version, error) {
	all, err := d.log(name)
	g, isGuest := layout.GuestOf(name)
	if err != nil || !isGuest || len(all) == 0 || all[len(all)-1].removed() {
		return all, err
	}
	nodes, err := os.ReadDir(filepath.Join(d.Tree, past, "nodes"))
	if err != nil {
		return nil, err
	}
	for _, node := range nodes {
		if g.Node = node.Name(); g.Path() == name {
			continue
		}
		there, err := d.log(g.Path())
		if err != nil {
			return nil, err
		}
		all = append(all, there...)
	}
	return acrossMigrations(name, all), nil
}

// acrossMigrations orders the versions that one VMID had on all nodes. A migration is one
// commit that removes a file and makes another. Any other removal ended an earlier guest,
// whose versions on other nodes are left out.
func acrossMigrations(name string, all []version) (kept []version) {
	slices.SortStableFunc(all, func(a, b version) int {
		return cmp.Or(cmp.Compare(len(a.number), len(b.number)), cmp.Compare(a.number, b.number))
	})
	made := map[string]bool{}
	for _, v := range all {
		made[v.number] = made[v.number] || !v.removed()
	}
	earlier := false
	for _, v := range slices.Backward(all) {
		if v.removed() && made[v.number] && !earlier {
			continue
		}
		if earlier = earlier || v.removed(); !earlier || v.file == name {
			kept = append(kept, v)
		}
	}
	slices.Reverse(kept)
	return kept
}
