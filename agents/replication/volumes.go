package replication

import (
	"slices"

	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/layout"
)

// Chosen returns the volumes of a guest that are replicated, by their names: those on
// storages that can, unless the guest says otherwise.
func Chosen(kind layout.Kind, c *guest.Section, can func(storage string) bool) (ids []string) {
	for _, v := range guest.Volumes(kind, c) {
		id, _, ok := v.Storage()
		if ok && !v.IsCDROM() && v.Bus != "unused" && can(id) && schema.IsTrue(v.Options["replicate"], true) {
			ids = append(ids, v.Volume)
		}
	}
	slices.Sort(ids)
	return slices.Compact(ids)
}
