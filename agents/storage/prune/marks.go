package prune

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"etcpve/agents/kit/host"
	"etcpve/agents/storage"
	"etcpve/agents/storage/series"
	"etcpve/cfs/layout/pvefs"
)

// Marks decides what becomes of each backup, sorted by volume ID. With kind or vmid, only backups of
// that type or guest are looked at. The rule applies to each series by itself.
func Marks(backups []storage.Candidate, keep storage.Retention, kind string, vmid uint32, zone *time.Location) []storage.Candidate {
	var decided []storage.Candidate
	for _, b := range backups {
		a, err := storage.ParseArchive(b.ID, zone)
		b.Type = cmp.Or(a.Type, "unknown")
		if kind != "" && b.Type != kind || vmid != 0 && b.VMID != vmid {
			continue
		}
		switch {
		case b.Protected:
			b.Mark = storage.Protected
		case err != nil || !a.Standard:
			b.Mark = storage.Renamed
		}
		if a.Standard {
			b.VMID, b.Created = a.VMID, a.Created.Unix()
		}
		decided = append(decided, b)
	}
	slices.SortStableFunc(decided, func(a, b storage.Candidate) int { return cmp.Compare(b.Created, a.Created) })
	groups, later := map[string][]*storage.Candidate{}, map[string][]string{}
	for i := range decided {
		b := &decided[i]
		guest := fmt.Sprint(b.Type, b.VMID)
		if b.Series == "" {
			b.Series = seriesToJoin(later[guest], b.Created)
		} else {
			later[guest] = slices.Compact(append(later[guest], b.Series))
		}
		if b.Mark == "" {
			groups[guest+" "+b.Series] = append(groups[guest+" "+b.Series], b)
		}
	}
	for _, group := range groups {
		keep.Decide(group, zone)
	}
	slices.SortFunc(decided, func(a, b storage.Candidate) int { return cmp.Compare(a.ID, b.ID) })
	return decided
}

// seriesToJoin returns the series with which a backup without one is pruned: the next whose guest
// may have existed at its time. The later series are listed newest first.
func seriesToJoin(later []string, created int64) string {
	for _, name := range slices.Backward(later) {
		if series.Start(name) <= created {
			return name
		}
	}
	return ""
}

// MarksIn is Marks with what a cluster knows: backups that are dated in the future or have failed a
// boot test displace no others, and a vmid means the guest that has it now, if there is one.
func MarksIn(tree pvefs.Tree, backups []storage.Candidate, keep storage.Retention, kind string, vmid uint32) ([]storage.Candidate, error) {
	own, _, err := MarksByOwner(tree, backups, keep, kind, vmid)
	return own, err
}

// MarksByOwner is MarksIn, and also returns the backups of the guests that had the VMID before the present one.
func MarksByOwner(tree pvefs.Tree, backups []storage.Candidate, keep storage.Retention, kind string, vmid uint32) (own, former []storage.Candidate, err error) {
	failures, err := series.ReadFailures(tree)
	if err != nil {
		return nil, nil, err
	}
	backups, guests := slices.Clone(backups), map[uint32]series.Guest{}
	for i := range backups {
		b := &backups[i]
		if _, known := guests[b.VMID]; !known && b.VMID != 0 {
			g, err := series.Present(tree, b.VMID)
			if err != nil {
				return nil, nil, err
			}
			guests[b.VMID] = g
		}
		b.Damaged = b.Damaged || IsInFuture(b.Created) || failures.Has(b.VMID, b.Created)
		if g := guests[b.VMID]; series.Start(g.Series) > 0 && g.Owns(b.Series, b.Created) {
			b.Series = g.Series // or one without a series would displace those of a former guest
		}
	}
	present := guests[vmid]
	for _, b := range Marks(backups, keep, kind, vmid, host.Location()) {
		if present.Exists && !present.Owns(b.Series, b.Created) {
			former = append(former, b)
		} else {
			own = append(own, b)
		}
	}
	return own, former, nil
}

// IsInFuture reports whether a backup is dated after the present, as one is that was made with a wrong clock.
func IsInFuture(created int64) bool { return created > time.Now().Unix() }

// ServerCanDecide reports whether a backup server would decide as Decide does. It knows nothing of
// series and boot tests, and trusts all dates.
func ServerCanDecide(ctx context.Context, c storage.Catalog, id string, vmid uint32) (bool, error) {
	all, err := c.List(ctx, id, storage.Backup, vmid)
	if err != nil {
		return false, err
	}
	if failures, err := series.ReadFailures(c.Tree); err != nil || slices.ContainsFunc(all, func(i storage.Info) bool { return failures.Has(i.VMID, i.Created) }) {
		return false, err
	}
	for _, i := range all {
		present, err := series.Present(c.Tree, i.VMID)
		if err != nil || !present.Owns(i.Series, i.Created) || IsInFuture(i.Created) {
			return false, err
		}
	}
	return true, nil
}

// MayProtect refuses one more protected backup of a guest than a storage allows. Name is that of
// the backup, "" for one that is still to be made.
func MayProtect(ctx context.Context, c storage.Catalog, id string, vmid uint32, name string, privileged bool) error {
	s, _, err := c.Find(id)
	if err != nil {
		return err
	}
	limit := s.MaxProtected(privileged)
	if limit < 0 || vmid == 0 {
		return nil
	}
	guest, err := series.Present(c.Tree, vmid)
	if err != nil {
		return err
	}
	all, err := c.List(ctx, id, storage.Backup, vmid)
	if i := slices.IndexFunc(all, func(i storage.Info) bool { return i.Name == name }); i >= 0 {
		guest.Series = cmp.Or(all[i].Series, guest.Series)
	}
	others := slices.DeleteFunc(all, func(i storage.Info) bool { return !i.Protected || i.Name == name || !guest.Owns(i.Series, i.Created) })
	if err == nil && len(others) >= limit {
		err = fmt.Errorf("the number of protected backups per guest is limited to %d on storage '%s'", limit, id)
	}
	return err
}
