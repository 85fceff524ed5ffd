package tracker

import (
	"context"
	"slices"

	"etcpve/agents/kit/inventory"
	"etcpve/agents/storage"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/inventoryfile"
)

// hasRemovals reports whether a save has lacked the section of a snapshot whose data nobody has looked for yet.
func hasRemovals(r inventory.Record) bool {
	return slices.ContainsFunc(r.Kept, func(k inventoryfile.Kept) bool { return k.Removal != "" })
}

// removeEmptySnapshots removes the sections that a save has lacked, if their snapshots have no data
// any more. The file system has kept them, because it cannot ask a storage.
func (t Tracker) removeEmptySnapshots(ctx context.Context, c *guest.Config, r *inventory.Record) {
	var left []inventoryfile.Kept
	for _, k := range r.Kept {
		if c.Snapshots[k.Removal] != nil && t.isDataGone(ctx, c, k.Removal) {
			c.RemoveSnapshot(k.Removal)
			continue
		}
		k.Removal = ""
		left = append(left, k)
	}
	r.Kept = left
}

// isDataGone reports whether a snapshot has had volumes, and each of them is known to be gone or to lack the snapshot.
func (t Tracker) isDataGone(ctx context.Context, c *guest.Config, name string) (isGone bool) {
	for _, m := range inventory.Mentions(c) {
		if m.Snapshot != name || m.Shares || (guest.Volume{Volume: m.Volume}).IsCloudInit() {
			continue
		}
		_, found, err := t.lookUp(ctx, m.Volume, sizeWait)
		if err != nil || found && (m.Key == "vmstate" || t.mayHaveSnapshot(ctx, m.Volume, name)) {
			return false
		}
		isGone = true
	}
	return isGone
}

// mayHaveSnapshot is false only for a qcow2 file, whose snapshots can be listed.
func (t Tracker) mayHaveSnapshot(ctx context.Context, volume, name string) bool {
	ctx, cancel := context.WithTimeout(ctx, sizeWait)
	defer cancel()
	names, err := storage.Inspect(ctx, t.Catalog, volume, func(context.Context) ([]string, error) {
		return t.Catalog.InternalSnapshots(volume)
	})
	return err != nil || slices.Contains(names, name)
}
