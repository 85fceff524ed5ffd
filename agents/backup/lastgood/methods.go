package lastgood

import (
	"context"
	"strings"
	"time"

	"etcpve/agents/kit/guests/replica"
	"etcpve/agents/kit/method"
	"etcpve/agents/kit/reports"
	"etcpve/cfs/layout"
	"etcpve/cfs/layout/pvefs"
)

var reportLayout = reports.Layout{Name: "backups", Times: []string{"backup", "verification", "off-site", "replica"}, Columns: strings.Fields(
	`vmid name type node backup backup-state backup-storage backup-node verification verification-state verification-storage verification-node
	off-site off-site-state off-site-storage replica replica-state replica-node`)}

// Table returns the methods of the report on backups. Proxmox VE has none of them.
func Table(tree pvefs.Tree) []method.Method {
	d := &domain{tree: tree}
	return method.Table(nil, []method.Method{
		{At: "GET /etcpve/reports", Text: "List the API paths for reports.", Below: "name"},
		{At: "GET /etcpve/reports/backups", Tool: "etcpve report backups", Text: "List each guest with its last good backup, verification, off-site copy and replica.",
			Do: d.report, Keys: reports.Keys(), Columns: "vmid name node backup backup-storage verification off-site replica"},
		{At: "GET /etcpve/reports/unlisted-storages", Text: "List the storages whose backups are unknown, and why.", Do: d.unlisted, Columns: "storage node reason"},
	}...)
}

type domain struct {
	tree pvefs.Tree
}

func maySeeStorage(c *method.Call, id string) bool {
	return c.Can("/storage/"+id, "Datastore.Audit", "Datastore.AllocateSpace")
}

func (d *domain) report(_ context.Context, c *method.Call) (any, error) {
	report, err := Read(d.tree, time.Now(), func(g layout.Guest) bool { return reports.Includes(c, g.VMID) })
	if err != nil {
		return nil, err
	}
	for _, gap := range report.Gaps {
		if maySeeStorage(c, gap.Storage) {
			c.Warnf("warning: %s", gap.Reason)
		}
	}
	rows, nameOf, isVisible := []method.Record{}, reports.Names(d.tree), map[string]bool{"": true}
	for _, g := range report.Guests {
		row := method.Record{"vmid": int64(g.VMID), "type": string(g.Kind), "node": g.Node}
		row.Put("name", nameOf(g.Guest))
		for key, f := range map[string]Fact{"backup": g.Backup, "verification": g.Verification, "off-site": g.OffSite, "replica": g.Replica} {
			if _, isKnown := isVisible[f.Storage]; !isKnown {
				isVisible[f.Storage] = maySeeStorage(c, f.Storage)
			}
			putFact(row, key, f, isVisible[f.Storage])
		}
		rows = append(rows, row)
	}
	return reportLayout.Answer(c, rows)
}

func putFact(row method.Record, key string, f Fact, withPlace bool) {
	row[key+"-state"] = string(f.State())
	if f.State() != Found {
		return
	}
	row[key] = f.Time.Unix()
	if f.IsPartial {
		row[key+"-state"] = "partial"
	}
	if f.Node == replica.Remote {
		f.Node = "another cluster"
	}
	if withPlace {
		row.Put(key+"-storage", f.Storage)
		row.Put(key+"-node", f.Node)
	}
}

func (d *domain) unlisted(_ context.Context, c *method.Call) (any, error) {
	report, err := Read(d.tree, time.Now(), func(layout.Guest) bool { return false })
	rows := []method.Record{}
	for _, gap := range report.Gaps {
		if maySeeStorage(c, gap.Storage) {
			row := method.Record{"storage": gap.Storage, "reason": gap.Reason}
			row.Put("node", gap.Node)
			rows = append(rows, row)
		}
	}
	return rows, err
}
