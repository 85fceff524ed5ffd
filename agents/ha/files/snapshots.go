package files

import (
	"fmt"
	"maps"
	"slices"

	"etcpve/agents/guest/replica"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/holding"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout"
)

// WhyNoLiveMigration says which snapshot keeps a VM from moving while it runs; it is "" if none does.
// The snapshots of a local volume can follow only if a replicated copy has them already.
func WhyNoLiveMigration(tree *view.View, g layout.Guest) string {
	c, _, e1 := tree.Guest(g)
	storages, e2 := tree.Storages()
	if g.Kind != layout.QEMU || e1 != nil || e2 != nil || len(c.Snapshots) == 0 {
		return ""
	}
	r, _ := replica.Read(tree, g.VMID) // without its record, no copy is known to have a snapshot
	replicated := map[string]bool{}
	for _, own := range r.Copies {
		for _, d := range own.Disks {
			replicated[d.Source] = replicated[d.Source] || len(d.Snapshots) > 0
		}
	}
	for _, name := range slices.Sorted(maps.Keys(c.Snapshots)) {
		for _, v := range guest.Volumes(g.Kind, c.Snapshots[name]) {
			if !v.IsCDROM() && !schema.IsTrue(v.Options["shared"], false) && holding.IsLocal(v.Volume, storages) && !replicated[v.Volume] {
				return fmt.Sprintf("it cannot migrate while it runs, because its local disk %s has the snapshot '%s'; delete its snapshots, or relocate it", v.Key, name)
			}
		}
	}
	return ""
}
