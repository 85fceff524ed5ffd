package zfspool

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"etcpve/agents/storage"
	"etcpve/plugins/storage/block"
)

var _ storage.Holdable = Plugin{}

// CheckVolumeNotHeld refuses a zvol that is in use: ZFS would roll it back below its users.
func (p Plugin) CheckVolumeNotHeld(ctx context.Context, c *storage.Config, v storage.Volume, guestRuns bool) error {
	if v.Format == storage.Subvol {
		return nil
	}
	return block.CheckUnused(ctx, p.run, zvolDevice(set(c, v.File)), guestRuns)
}

// CheckSnapshotNotHeld refuses a snapshot that has a hold or a clone, or whose device is in use.
func (p Plugin) CheckSnapshotNotHeld(ctx context.Context, c *storage.Config, v storage.Volume, name string) error {
	all, err := p.history(ctx, set(c, v.File))
	if err != nil {
		return err
	}
	i := slices.IndexFunc(all, func(m mark) bool { return m.name == set(c, v.File)+"@"+name })
	if i < 0 {
		return nil
	}
	if err := all[i].checkDestroyable(); err != nil {
		return err
	}
	if v.Format == storage.Subvol {
		return nil
	}
	return block.CheckUnused(ctx, p.run, zvolDevice(all[i].name), false)
}

// A mark is a snapshot or a bookmark of a dataset.
type mark struct {
	name   string // with the dataset, and "@" or "#"
	txg    int64  // the transaction group in which its snapshot was taken
	holds  int64
	clones string // separated by commas
}

// history returns the snapshots and bookmarks of a dataset.
func (p Plugin) history(ctx context.Context, dataset string) (all []mark, _ error) {
	rows, err := p.ask(ctx, "zfs", "list", "-Hp", "-d", "1", "-t", "snapshot,bookmark", "-o", "name,createtxg,userrefs,clones", dataset)
	for _, row := range rows {
		if len(row) != 4 {
			return nil, fmt.Errorf("cannot understand this output of 'zfs list': %q", row)
		}
		all = append(all, mark{name: row[0], txg: number(row[1]), holds: number(row[2]), clones: strings.TrimPrefix(row[3], "-")})
	}
	return all, err
}

func (m mark) checkDestroyable() error {
	switch {
	case m.holds > 0:
		return fmt.Errorf("the snapshot '%s' has a hold; see 'zfs holds %[1]s', and remove it with 'zfs release'", m.name)
	case m.clones != "":
		return fmt.Errorf("the snapshot '%s' has the clone %s; destroy that first", m.name, m.clones)
	}
	return nil
}

// checkNewerMarks refuses a rollback past a bookmark, or past a replication job's snapshot that cannot be deleted.
func (p Plugin) checkNewerMarks(ctx context.Context, dataset, snapshot string) error {
	all, err := p.history(ctx, dataset)
	target := slices.IndexFunc(all, func(m mark) bool { return m.name == dataset+"@"+snapshot })
	if target < 0 {
		return err
	}
	for _, m := range all {
		if m.txg <= all[target].txg {
			continue
		}
		if strings.HasPrefix(m.name, dataset+"#") {
			return fmt.Errorf("can't rollback, the bookmark '%s' is newer than '%s'; destroy it first", m.name, snapshot)
		}
		if err := m.checkDestroyable(); err != nil {
			return fmt.Errorf("can't rollback, %w", err)
		}
	}
	return nil
}
