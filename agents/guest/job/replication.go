package job

import (
	"context"
	"slices"

	"etcpve/agents/guest/replica"
	"etcpve/cfs/format/guest"
)

// PauseReplication is that of conf.Files, but leaves the last copy of a lost volume in sync.
func (j Job) PauseReplication(ctx context.Context, vmid uint32) (resume func(), err error) {
	restore := j.keepLastCopyInSync(ctx, vmid)
	release, err := j.Files.PauseReplication(ctx, vmid)
	return func() { restore(); release() }, err
}

// DeferStart is that of conf.Files, but leaves the last copy of a lost volume in sync.
func (j Job) DeferStart(ctx context.Context, vmid uint32) (allow func(), err error) {
	restore := j.keepLastCopyInSync(ctx, vmid)
	release, err := j.Files.DeferStart(ctx, vmid)
	if err != nil {
		return nil, err
	}
	return func() { restore(); release() }, nil
}

func (j Job) keepLastCopyInSync(ctx context.Context, vmid uint32) (restore func()) {
	return replica.KeepLastCopyInSync(ctx, j.Tree, vmid, j.Node, func(own replica.Copy) bool {
		c, e1 := j.Load(ctx, vmid)
		running, e2 := j.Guest.Running(ctx, vmid)
		if e1 != nil || e2 != nil || running {
			return false
		}
		return slices.ContainsFunc(guest.Volumes(c.Kind, c.Main), func(v guest.Volume) bool {
			if own.DiskOf(v.Volume).Volume == "" || v.Bus == "unused" || v.IsCloudInit() { // it can run without these
				return false
			}
			_, err := j.Catalog.LookUp(ctx, v.Volume)
			return err != nil
		})
	})
}
