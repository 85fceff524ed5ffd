package job

import (
	"context"
	"errors"
	"fmt"

	"etcpve/agents/kit/guests/inventory"
	"etcpve/agents/storage"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/tasks"
	"etcpve/cfs/layout"
)

// A LiveCopier has a running guest copy one of its disks. The job is about that guest.
type LiveCopier interface {
	// Copy fills a volume with what the drive holds now. The limit is in KiB/s.
	Copy(ctx context.Context, source Job, key, to string, limit int64) error
	// Cancel ends the copy that a dead agent began.
	Cancel(ctx context.Context, source Job) error
}

// copyingGuestKey is where a task notes the guest that copies for it, which Discard stops after a crash.
const copyingGuestKey = "copying-guest"

// aboutSource returns this task as one about the guest that it imports from. Its parameters name the
// guest's copy jobs, so they differ from those of other tasks, and are the same in the repair.
func (j Job) aboutSource(vmid uint32) Job {
	params := map[string]string{"task": j.Log.UPID()}
	if vmid == j.VMID {
		params["skiplock"] = j.Text("skiplock")
	}
	j.VMID, j.Params, j.Catalog = vmid, params, j.Catalog.For(vmid)
	return j
}

// openDrive returns the key under which the running guest has a volume ID or path, or "".
func (j Job) openDrive(ctx context.Context, volume string) (string, error) {
	if key, isOpen, err := j.Open(ctx, volume); err != nil || isOpen {
		return key, err
	}
	if running, err := j.Guest.Running(ctx, j.VMID); err != nil || !running {
		return "", err
	}
	users, err := j.Catalog.For(j.VMID).Users(ctx, volume)
	for _, spelling := range users.Own {
		if key, isOpen, err := j.Open(ctx, spelling.Volume); err != nil || isOpen {
			return key, err
		}
	}
	return "", err
}

// findWriter returns the running guest of this node that has to copy a volume, because no other copy
// would be of one moment. It is 0 if the volume can be read directly.
func (j Job) findWriter(ctx context.Context, volume string) (uint32, error) {
	if key, err := j.openDrive(ctx, volume); err != nil || key != "" {
		return j.VMID, err
	}
	refusal := j.CheckOwner(ctx, volume, storage.Read)
	if !errors.Is(refusal, storage.ErrNotOwner) {
		return 0, refusal
	}
	all, err := inventory.Current(j.Tree)
	if err != nil {
		return 0, err
	}
	for _, g := range all.Guests {
		if g.Node != j.Node || g.Kind != j.Kind {
			continue
		}
		if key, _ := j.aboutSource(g.VMID).openDrive(ctx, volume); key != "" { // else the refusal stands
			return g.VMID, nil
		}
	}
	return 0, fmt.Errorf("can't import '%s': %w; stop that guest, or clone it and take the disk from the clone", volume, refusal)
}

// importLive is FillFrom for a volume that a running guest has open. That guest is treated like the source of a clone.
func (j Job) importLive(ctx context.Context, source Job, vmid uint32, w *Wish, storageID string) error {
	if j.LiveCopier == nil {
		return errors.New("it has the volume open; stop it first")
	}
	work := func() error {
		release, err := source.TakeVolumes(ctx)
		if err != nil {
			return err
		}
		defer release()
		key, bytes, err := source.liveDrive(ctx, w.From)
		if err != nil {
			return err
		}
		j.Log.Printf("importing '%s'", w.From)
		made, err := j.Alloc(ctx, storageID, j.importRequest(ctx, vmid, w, storageID, bytes))
		if err == nil {
			err = j.Keep(copyingGuestKey, fmt.Sprint(source.VMID))
		}
		if err != nil {
			return err
		}
		w.Put(made, bytes)
		return j.LiveCopier.Copy(ctx, source, key, made, j.Limit(ctx, "clone", storageID))
	}
	if source.VMID == j.VMID { // the caller may hold this lock
		return work()
	}
	return j.Log.WithGuestLock(ctx, source.VMID, tasks.Shared, work)
}

// liveDrive returns the key of a volume in a running, unlocked guest, and how many bytes of it the guest sees.
func (j Job) liveDrive(ctx context.Context, volume string) (key string, bytes int64, err error) {
	c, err := j.Live(ctx)
	if err != nil {
		return "", 0, err
	}
	key, e1 := j.openDrive(ctx, volume)
	b, bytes, e2 := j.Catalog.Source(ctx, volume)
	if err := errors.Join(e1, e2, j.CheckOwner(ctx, volume, storage.Read)); err != nil {
		return "", 0, err
	}
	if key == "" {
		return "", 0, errors.New("the disk was detached or moved meanwhile")
	}
	v, _ := guest.ParseVolume(j.Kind, key, c.Main.Get(key)) // a drive without a line counts in full
	if p, ok := j.Guest.(Padder); ok && b.Format == "raw" && p.ContentSize(v) > 0 {
		bytes = min(bytes, p.ContentSize(v))
	}
	return key, bytes, nil
}

func (j Job) cancelLiveImport(ctx context.Context) error {
	vmid, isNoted := layout.ParseVMID(j.Text(copyingGuestKey))
	if !isNoted || j.LiveCopier == nil {
		return nil
	}
	if running, err := j.Guest.Running(ctx, vmid); err != nil || !running { // it may be on another node by now
		return err
	}
	return j.LiveCopier.Cancel(ctx, j.aboutSource(vmid))
}
