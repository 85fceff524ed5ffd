package storage

import (
	"maps"
	"slices"

	"etcpve/cfs/layout/statefile"
)

// activeFormat is the number of the format of the record.
const activeFormat = 2

// An activeRecord lists the storages that the agent has activated since the node booted.
type activeRecord struct {
	Storages []*Config `json:"storages"`
}

// readActive returns the storages that an earlier agent has activated since the node booted.
// Without a readable record all storages are activated again, which is harmless.
func readActive(path string) map[string]*Config {
	record, _, _ := statefile.LoadOrZero[activeRecord](path, activeFormat)
	active := map[string]*Config{}
	for _, c := range record.Storages {
		if c != nil {
			active[c.ID] = c
		}
	}
	return active
}

// saveActive writes the record. The caller holds mu.
func (a *Agent) saveActive() {
	if a.Record == "" {
		return
	}
	if err := statefile.Save(a.Record, activeFormat, activeRecord{slices.Collect(maps.Values(a.active))}); err != nil {
		a.Log.Warn("cannot record the active storages", "path", a.Record, "err", err)
	}
}
