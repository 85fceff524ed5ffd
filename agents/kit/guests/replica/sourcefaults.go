package replica

import (
	"context"
	"slices"

	"etcpve/cfs/format/view"
	"etcpve/cfs/layout/pvefs"
)

// A SourceFault is what the node of a guest has found wrong with one of its volumes.
type SourceFault string

// The faults.
const (
	Lost      SourceFault = "lost"
	Truncated SourceFault = "truncated"
	Differs   SourceFault = "differs" // from the copy, where the guest has written nothing
)

// IsFinal reports whether a fault stays until the copy is replaced. Only a lost volume can come back.
func (f SourceFault) IsFinal() bool { return f != "" && f != Lost }

// MarkDiffering notes that a comparison has found damage in some volumes of the copy, or in their sources.
func (c Copy) MarkDiffering(volumes []string) {
	for key, d := range c.Disks {
		if slices.Contains(volumes, d.Volume) {
			d.SourceFault = Differs
			c.Disks[key] = d
		}
	}
}

// RecordSourceFaults notes faults of a guest's volumes on a node with each of their copies. The fault ""
// says that a lost volume is back.
func RecordSourceFaults(ctx context.Context, tree pvefs.Tree, vmid uint32, node string, faults map[string]SourceFault) error {
	change := func(r *Record) error {
		result := ErrUnchanged
		for _, c := range r.Copies {
			for key, d := range c.Disks {
				if fault, isKnown := faults[d.Source]; isKnown && r.Node == node && d.SourceFault != fault && !d.SourceFault.IsFinal() {
					d.SourceFault, result = fault, nil
					c.Disks[key] = d
				}
			}
		}
		return result
	}
	if r, err := Read(view.Of(tree), vmid); err != nil || change(&r) != nil {
		return nil // a record that cannot be read stops all runs
	}
	_, err := Update(ctx, tree, vmid, change)
	return err
}

// NoteNewVolume is called before a node creates a volume. If the guest still uses that name, its volume was
// lost, and the next run must not overwrite the copies. A restore, which locks the guest, may reuse names.
func NoteNewVolume(ctx context.Context, tree pvefs.Tree, vmid uint32, node, volume string) error {
	v := view.Of(tree)
	if r, err := Read(v, vmid); err != nil || r.Node != node || len(r.Copies) == 0 {
		return nil // no run begins while the record cannot be read
	}
	g, found, err := v.Locate(vmid)
	if err != nil || !found {
		return err
	}
	c, _, err := v.Guest(g)
	if err != nil || c.Main.Has("lock") {
		return pvefs.IgnoreMissing(err)
	}
	if _, isInUse := driveOf(c, c.Main, volume); !isInUse {
		return nil
	}
	return RecordSourceFaults(ctx, tree, vmid, node, map[string]SourceFault{volume: Lost})
}
