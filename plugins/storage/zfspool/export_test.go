package zfspool

import (
	"etcpve/agents/storage"
	"etcpve/cfs/layout/mounttable"
)

// WithMounts returns the type for a simulated list of mounts.
func WithMounts(run storage.Runner, mounts func() (mounttable.Table, error)) Plugin {
	return Plugin{run, mounts}
}
