package job

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"etcpve/agents/guest/conf"
	"etcpve/agents/kit/guests/replica"
	"etcpve/agents/storage"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/format/view"
)

// PauseReplication is that of conf.Files, but leaves the last copy of a lost volume in sync.
func (j Job) PauseReplication(ctx context.Context, vmid uint32) (resume func(), err error) {
	restore := j.keepLastCopyInSync(ctx, vmid)
	release, err := j.Files.PauseReplication(ctx, vmid)
	return func() { restore(); release() }, err
}

// TakeVolumes prepares work on the guest's volumes, once the task has its lock. It fails if another node
// has them, waits for a start that is under way, and pauses their replication until release is called.
func (j Job) TakeVolumes(ctx context.Context) (release func(), err error) {
	if err := j.RefuseHeldElsewhere(ctx, j.VMID); err != nil {
		return nil, err
	}
	release, err = j.PauseReplication(ctx, j.VMID)
	if err == nil {
		err = j.WithLock(ctx, j.VMID, func(conf.Files) error { return nil }) // the agent has it during a start
	}
	if err == nil {
		err = j.RecordVolumeFaults(ctx, j.FindVolumeFaults(ctx)) // before a resize or a move hides them
	}
	if err != nil {
		release()
	}
	return release, err
}

func (j Job) keepLastCopyInSync(ctx context.Context, vmid uint32) (restore func()) {
	digest := ""
	return replica.KeepLastCopyInSync(ctx, j.Tree, vmid, j.Node, func(own replica.Copy) bool {
		c, e1 := j.Load(ctx, vmid)
		running, e2 := j.Guest.Running(ctx, vmid)
		if e1 != nil || e2 != nil || running {
			return false
		}
		if digest = cmp.Or(digest, c.Digest); digest != c.Digest { // the work has had an effect after all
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

// FindVolumeFaults returns, by volume, the replicated volumes of a stopped and unlocked guest that are gone
// or have shrunk, unless the record says so already. It reads no data.
func (j Job) FindVolumeFaults(ctx context.Context) map[string]replica.SourceFault {
	r, err := replica.Read(view.Of(j.Tree), j.VMID)
	if err != nil || len(r.Copies) == 0 || !r.IsLiveOn(j.Node) { // no run begins while the record cannot be read
		return nil
	}
	c, e1 := j.Load(ctx, j.VMID)
	running, e2 := j.Guest.Running(ctx, j.VMID)
	if e1 != nil || e2 != nil || running || c.Main.Has("lock") {
		return nil
	}
	faults := map[string]replica.SourceFault{}
	for _, copied := range r.Copies {
		for key, d := range copied.Disks {
			if fault := j.findVolumeFault(ctx, c, key, d); fault != "" && fault != d.SourceFault && !d.SourceFault.IsFinal() {
				faults[d.Source] = fault
			}
		}
	}
	return faults
}

func (j Job) findVolumeFault(ctx context.Context, c *guest.Config, key string, d replica.Disk) replica.SourceFault {
	if d.Source == "" || !VolumesIn(c.Kind, c.Main)[d.Source] || (guest.Volume{Volume: d.Source}).IsCloudInit() {
		return ""
	}
	size, err := j.Catalog.LookUp(ctx, d.Source)
	format, _ := j.Catalog.Format(d.Source)
	drive, _ := guest.ParseVolume(c.Kind, key, c.Main.Get(key)) // then nothing explains a smaller size
	listed, isListed := schema.ParseSize(drive.Options["size"])
	isExplained := isListed && drive.Volume == d.Source && listed <= size // as after a rollback
	switch {
	case errors.Is(err, storage.ErrNoVolume):
		return replica.Lost
	case err == nil && format == "raw" && size < d.Size && !isExplained:
		return replica.Truncated
	}
	return ""
}

// RecordVolumeFaults is replica.RecordSourceFaults for this guest.
func (j Job) RecordVolumeFaults(ctx context.Context, faults map[string]replica.SourceFault) error {
	if len(faults) == 0 {
		return nil
	}
	return replica.RecordSourceFaults(ctx, j.Tree, j.VMID, j.Node, faults)
}
