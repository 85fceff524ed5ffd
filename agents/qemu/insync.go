package qemu

import (
	"context"
	"slices"

	"etcpve/agents/guest/power"
	"etcpve/agents/guest/replica"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/view"
)

// keepLastCopyInSync covers a start, or the clean-up after a crash, of a VM that has lost a replicated volume.
// Both mark a synchronous copy stale, although the VM cannot write, and no run could bring it in sync again.
// restore takes that mark back if the volume is still lost, so that HA may use the copy.
func (a *Agent) keepLastCopyInSync(ctx context.Context, vmid uint32, action Action) (restore func()) {
	r, _ := replica.Read(view.Dir(a.Tree), vmid) // the start reports a record that cannot be read
	target := r.InSync()
	hasLostVolume := func() bool {
		ctx, end := a.useVolumes(ctx, vmid)
		defer end()
		return slices.ContainsFunc(action.Desired.Config.Volumes(), func(v guest.Volume) bool {
			if r.Copies[target].DiskOf(v.Volume).Volume == "" {
				return false
			}
			_, err := a.Volumes.Resolve(ctx, v.Volume)
			return err != nil
		})
	}
	isStopped := action.Verb == power.DoStart || action.Verb == power.DoCleanUp
	if !isStopped || target == "" || !r.IsLiveOn(a.Node) || !hasLostVolume() {
		return func() {}
	}
	return func() {
		if len(a.volumes(vmid)) > 0 || !hasLostVolume() { // a hookscript may have provided it
			return
		}
		if err := replica.RestoreInSync(ctx, a.Tree, vmid, a.Node, target, r.Copies[target].State); err != nil {
			a.Log.Warn("cannot record that the copy is still in sync", "vmid", vmid, "err", err)
		}
	}
}
