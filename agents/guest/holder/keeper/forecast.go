package keeper

import (
	"fmt"
	"slices"
	"strings"

	"etcpve/agents/kit/reconcile"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/holding"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout"
)

// Forecast limits a plan to migrations: the other steps only keep records.
func (k *Keeper) Forecast(d desired) desired {
	d.forecast = true
	if d.displaced && d.obstacle == "" && d.record.Runs() && d.file.Kind == layout.QEMU {
		d.obstacle = replacedDisk(view.Of(k.files.Tree), d.vmid, d.record)
	}
	return d
}

// replacedDisk names a local disk that a VM still uses although its saved file has another in its
// place, which keeps it from migrating live. It returns "" if there is none, or if that is unknown.
func replacedDisk(saved *view.View, vmid uint32, r holding.Record) string {
	c, _, e1 := saved.Guest(layout.Guest{VMID: vmid, Node: r.Node, Kind: layout.QEMU})
	storages, e2 := saved.Storages()
	if e1 != nil || e2 != nil {
		return ""
	}
	for _, volume := range r.Volumes {
		isDrive := func(v guest.Volume) bool { return v.Volume == volume && !strings.HasPrefix(v.Key, "unused") }
		if holding.IsLocal(volume, storages) && !slices.ContainsFunc(guest.Volumes(layout.QEMU, c.Main), isDrive) {
			return fmt.Sprintf("it still uses the local disk '%s', which its file no longer has as a drive; restart it first", volume)
		}
	}
	return ""
}

// forecastReport names the guest of a planned migration, and why that cannot begin.
func forecastReport(d desired) reconcile.Report {
	r := reconcile.Report{Path: d.file.Path()}
	if d.displaced && d.obstacle != "" {
		r.Errors = []string{"the guest cannot be migrated: " + d.obstacle}
	}
	return r
}

// migration returns the text of the step that has a guest follow its file, and whether it
// interrupts the guest.
func (d desired) migration() (text string, interrupts bool) {
	switch target := d.file.Node; {
	case !d.record.Runs():
		return "migrate its local volumes to " + target, false
	case d.file.Kind == layout.LXC:
		return "shut down, migrate to " + target + " and start there", true
	default:
		return "migrate live to " + target, false
	}
}
