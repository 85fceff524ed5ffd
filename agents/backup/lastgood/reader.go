package lastgood

import (
	"errors"
	"io/fs"
	"maps"
	"slices"
	"time"

	"etcpve/agents/kit/guests/inventory"
	"etcpve/agents/kit/guests/replica"
	"etcpve/agents/storage/series"
	"etcpve/cfs/format/members"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout"
	"etcpve/cfs/layout/pvefs"
)

// Read reports on the guests of the whole cluster for which wanted is true, or on all if it is nil.
// It reads nothing but the local mount, and needs root.
func Read(tree pvefs.Tree, now time.Time, wanted func(layout.Guest) bool) (Report, error) {
	v := view.Of(tree)
	m, e1 := v.Members()
	guests, e2 := v.Guests()
	records, e3 := v.List(replica.Dir)
	if err := errors.Join(e1, e2, e3); err != nil {
		return Report{}, err
	}
	s, e1 := takeSurvey(tree, m, now)
	inDumpdirs, e2 := s.guestsInDumpdirs()
	if err := errors.Join(e1, e2); err != nil {
		return Report{}, err
	}
	isReplicated := map[uint32]bool{}
	for _, name := range records {
		if vmid, ok := layout.ParseVMID(name); ok {
			isReplicated[vmid] = true
		}
	}
	report, blank := Report{Gaps: s.gaps}, beforeAnyBackup(s.gaps)
	for _, g := range guests {
		if wanted != nil && !wanted(g) {
			continue
		}
		facts := blank
		facts.Guest, facts.Backup.IsPartial = g, blank.Backup.IsPartial || inDumpdirs[g.VMID]
		if err := addBackups(v, &facts, s.entries[g.VMID]); err != nil {
			return Report{}, err
		}
		if isReplicated[g.VMID] {
			facts.Replica = newestReplica(v, m, g.VMID)
		}
		report.Guests = append(report.Guests, facts)
	}
	return report, nil
}

// beforeAnyBackup returns the facts of a guest that has no backup in the places that were listed.
func beforeAnyBackup(gaps []Gap) (g Guest) {
	g.Backup.IsPartial = len(gaps) > 0
	g.Verification.IsPartial = slices.ContainsFunc(gaps, func(gap Gap) bool { return gap.canVerify })
	g.OffSite.IsPartial = slices.ContainsFunc(gaps, func(gap Gap) bool { return gap.isOffSite })
	return g
}

// A seriesName is the series of backups that a guest's record names.
type seriesName string

func seriesOf(record string) seriesName {
	return seriesName(series.OfRecord(inventory.Parse([]byte(record))))
}

// addBackups takes those entries of a VMID that belong to its present guest.
func addBackups(v *view.View, g *Guest, entries []placedEntry) error {
	if len(entries) == 0 {
		return nil
	}
	name, err := view.ParsedFile(v, inventory.Path(g.VMID), seriesOf)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	present := series.Guest{Exists: true, Series: string(name)}
	for _, e := range entries {
		if e.kind != g.Kind || !present.Owns(e.series, e.created) {
			continue
		}
		g.newest = append(g.newest, Fact{Time: time.Unix(e.created, 0), Storage: e.place.Storage, Node: e.place.Node})
		g.Backup.offer(e.created, e.place)
		if e.isOffSite {
			g.OffSite.offer(e.created, e.place)
		}
		if present.Owns(e.series, e.verifiedCreated) {
			g.Verification.offer(e.verified, e.place)
		}
	}
	return nil
}

// newestReplica looks at a guest's record of copies. Nobody watches over the copy on a node that is offline.
func newestReplica(v *view.View, m members.Members, vmid uint32) (newest Fact) {
	record, err := replica.Read(v, vmid) // which also refuses that of an earlier guest
	if err != nil {
		return Fact{IsPartial: true}
	}
	for _, node := range slices.Sorted(maps.Keys(record.Copies)) {
		c := record.Copies[node]
		_, isMember := m.Nodes[node]
		switch {
		case node == record.Node, !c.IsComplete(), c.Fault() != "", c.Diverged:
		case node == replica.Remote || isOnline(m, node):
			newest.offer(c.DataTime(), Place{Node: node})
		case isMember:
			newest.IsPartial = true
		}
	}
	return newest
}
