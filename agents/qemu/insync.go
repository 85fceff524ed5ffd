package qemu

import (
	"context"
	"slices"

	"etcpve/agents/guest/power"
	"etcpve/agents/kit/guests/replica"
	"etcpve/agents/kit/host"
	"etcpve/cfs/format/guest"
)

// keepLastCopyInSync is replica.KeepLastCopyInSync for a start, and for the clean-up after a crash.
func (a *Agent) keepLastCopyInSync(ctx context.Context, vmid uint32, action Action) (restore func()) {
	if action.Verb != power.DoStart && action.Verb != power.DoCleanUp {
		return func() {}
	}
	return replica.KeepLastCopyInSync(ctx, a.Tree, vmid, a.Node, func(c replica.Copy) bool {
		if r, _, err := a.records().Load(vmid); err != nil || r.Process.PID != 0 && host.Proc.Alive(r.Process) {
			return false
		}
		ctx, end := a.useVolumes(ctx, vmid)
		defer end()
		return slices.ContainsFunc(action.Desired.Config.Volumes(), func(v guest.Volume) bool {
			if c.DiskOf(v.Volume).Volume == "" {
				return false
			}
			_, err := a.Volumes.Resolve(ctx, v.Volume)
			return err != nil
		})
	})
}
