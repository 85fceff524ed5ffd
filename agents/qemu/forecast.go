package qemu

import (
	"etcpve/agents/guest/guestkit"
	"etcpve/agents/guest/tracker"
	"etcpve/cfs/format/view"
)

// Forecast takes the volumes and addresses that a file asks for as created, so that a plan shows
// the start or hot-plug that follows.
func (a *Agent) Forecast(d Desired) Desired {
	if d.file != nil && !d.Standing.Elsewhere {
		d.inputs.Config, d.inputs.Planned = tracker.Forecast(view.Of(a.Tree), d.file), true
		d.file = tracker.WithPlaceholders(d.inputs.Config)
		d.Config = Settings(guestkit.AsStarted(d.file))
	}
	return d
}
