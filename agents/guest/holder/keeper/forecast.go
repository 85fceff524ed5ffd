package keeper

import (
	"etcpve/agents/kit/reconcile"
	"etcpve/cfs/layout"
)

// Forecast limits a plan to migrations: the other steps only keep records.
func (k *Keeper) Forecast(d desired) desired {
	d.forecast = true
	return d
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
