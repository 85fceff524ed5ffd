package verbs

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"

	"etcpve/agents/guest/conf"
	"etcpve/agents/guest/guestkit"
	"etcpve/agents/guest/job"
	"etcpve/agents/guest/tracker"
	"etcpve/agents/kit/guests/inventory"
	"etcpve/agents/kit/task"
	"etcpve/agents/storage"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/layout"
)

// Move gives a disk to another storage or to another guest.
func (j Work) Move(ctx context.Context) error {
	switch to, storage := j.Text("target-vmid") != "", j.Text("storage") != ""; {
	case to && storage:
		return errors.New("either set 'storage' or 'target-vmid', but not both")
	case to:
		return j.reassign(ctx)
	case !storage:
		return errors.New("both 'storage' and 'target-vmid' missing, either needs to be set")
	}
	if err := j.relocate(ctx); err != nil {
		return err
	}
	c, err := j.Load(ctx, j.VMID)
	if err != nil || !c.Main.Bool(j.Kind, "template") {
		return err
	}
	return j.Template(ctx) // of the disk: linked clones stand on it as on the old one
}

// relocate copies a disk to another storage or format and uses the copy from then on.
func (j Work) relocate(ctx context.Context) error {
	c, err := j.Unlocked(ctx)
	if err != nil {
		return err
	}
	if err := j.Fresh(c); err != nil {
		return err
	}
	if v, err := guest.ParseVolume(j.Kind, j.Text("disk"), c.Main.Get(j.Text("disk"))); err == nil && v.IsCloudInit() && v.IsCDROM() {
		return j.relocateCloudInit(ctx, c, v)
	}
	v, err := drive(c, j.Text("disk"))
	if err != nil {
		return err
	}
	if v.Bus == "unused" && j.Kind == layout.LXC {
		return errors.New("you can't move an unused disk to another storage")
	}
	if j.Catalog.CheckDrive(guest.Volume{Volume: v.Volume}) != nil { // a move may delete its source
		return fmt.Errorf("can't move '%s': it is not a disk image", v.Volume)
	}
	if err := j.free(ctx, v); err != nil {
		return err
	}
	if key, open, err := j.Open(ctx, v.Volume); err != nil || open && key != v.Key {
		return cmp.Or(err, fmt.Errorf("can't move '%s': it is still in use as %s, until %s is started again", v.Volume, key, j.Name()))
	}
	if err := cmp.Or(j.CheckOwner(ctx, v.Volume, storage.Read), j.CheckCopyable(ctx, v)); err != nil {
		return fmt.Errorf("can't move '%s': %w", v.Volume, err)
	}
	if err := j.checkDestination(v); err != nil {
		return err
	}
	if j.Bool("delete") && j.snapshotted(c, v.Volume) {
		return errors.New("you can't move a disk with snapshots and delete the source")
	}
	return j.copyAndSwitch(ctx, v)
}

// A relocation is the move of one drive to a new volume.
type relocation struct {
	drive       guest.Volume // as it was at the start
	made        string
	bytes, head int64 // of the new volume; head is that of storage.Copying
	asked       int64 // a larger size= that was saved during the copy
}

// copyAndSwitch does a move that has passed its checks.
func (j Work) copyAndSwitch(ctx context.Context, v guest.Volume) error {
	original, err := j.Measure(ctx, v.Volume, "")
	if err == nil {
		err = j.CheckSpaceForCopies(ctx, j.VMID, j.Text("storage"), "", v)
	}
	if err != nil {
		return err
	}
	j.Log.Printf("create full clone of drive %s (%s)", v.Key, v.Volume)
	r, head := j.RequestForCopy(ctx, j.VMID, j.Text("storage"), v, original)
	m := &relocation{drive: v, bytes: r.Bytes, head: head}
	if m.made, err = j.Alloc(ctx, j.Text("storage"), r); err == nil {
		err = j.moveTo(ctx, m)
	}
	if err != nil {
		if err := j.settleFailure(context.WithoutCancel(ctx), v.Key, m.made, err); err != nil {
			return err
		}
	}
	if err := j.leave(ctx, v.Volume); err != nil || m.asked == 0 {
		return err
	}
	j.Params = map[string]string{"disk": v.Key, "size": fmt.Sprint(m.asked)}
	if err := j.Resize(ctx); err != nil {
		j.Log.Warnf("%s was moved, but not grown to the size that was saved meanwhile: %s", v.Key, err)
	}
	return nil
}

// checkDestination refuses a move that would change neither storage nor format.
func (j Work) checkDestination(v guest.Volume) error {
	id, _, _ := v.Storage()
	now, err := j.Catalog.Format(v.Volume)
	if err != nil || id != j.Text("storage") {
		return err
	}
	if j.Text("format") == "" || j.FormatFor(j.VMID, id, &v, 0) == now {
		return errors.New("you can't move to the same storage with same format")
	}
	return nil
}

// relocateCloudInit replaces a cloud-init drive with a new one. Its content is generated, so
// nothing is copied and the old volume is not kept.
func (j Work) relocateCloudInit(ctx context.Context, c *guest.Config, v guest.Volume) error {
	if err := j.checkDestination(v); err != nil {
		return err
	}
	v.Volume = j.Text("storage") + ":cloudinit"
	delete(v.Options, "media") // the new drive gets it back; a CD-ROM drive cannot ask for a format
	if delete(v.Options, "format"); j.Text("format") != "" {
		v.Options["format"] = j.Text("format")
	}
	change, err := j.Shape.Read(map[string]string{v.Key: v.String()})
	if err != nil {
		return err
	}
	return j.Change(ctx, c, change)
}

// settleFailure cleans up after a copy or a switch that has failed. It returns nil if the disk was moved all the same.
func (j Work) settleFailure(ctx context.Context, key, made string, failure error) error {
	moved, err := j.settle(ctx, key)
	switch failure = errors.Join(failure, err); {
	case errors.Is(err, errSwitchUnknown):
		return fmt.Errorf("storage migration failed: %w: %w", task.ErrUnfinished, failure)
	case !moved:
		return fmt.Errorf("storage migration failed: %w", failure)
	case err != nil:
		return fmt.Errorf("%s was moved to '%s', but the configuration could not be changed: %w: %w", key, made, task.ErrUnfinished, failure)
	}
	return nil
}

// free refuses the state of a TPM while its VM runs: the emulator would go on writing
// to the old volume, and what the guest keeps there be lost.
func (j Work) free(ctx context.Context, v guest.Volume) error {
	if v.Bus != "tpmstate" {
		return nil
	}
	running, err := j.Running(ctx, j.VMID)
	if err == nil && running {
		err = errors.New("cannot move TPM state while VM is running")
	}
	return err
}

// moveTo fills the new volume and switches over to it.
func (j Work) moveTo(ctx context.Context, m *relocation) error {
	v, made := m.drive, m.made
	_, open, err := j.Open(ctx, v.Volume)
	if err != nil {
		return err
	}
	if open && j.Mirror == nil {
		return fmt.Errorf("%s is running: stop it before moving its disks", j.Name())
	}
	if open {
		j.Catalog.DeactivateAtEnd(ctx, v.Volume)
		if err := j.Mirror.Fill(ctx, v.Key, made); err != nil {
			return err
		}
	} else if err := j.copyClosed(ctx, m); err != nil {
		return err
	}
	if err := j.CheckCopyExists(ctx, made); err != nil {
		return err
	}
	if !open {
		return j.Edit(ctx, j.VMID, func(c *guest.Config) error {
			key, value, err := m.switchOver(c)
			if err == nil {
				c.Main.Set(key, value)
			}
			return err
		})
	}
	// What the guest writes to the copy is lost if nobody hears of it: it switches
	// over only while the tree takes changes.
	if err := j.Tree.Retry(ctx, func() error { return j.Keep(job.BegunKey, "1") }); err != nil {
		return err
	}
	// It does so under the lock of the guest, so that the agent never sees a
	// configuration that the guest does not follow.
	return j.WithLock(ctx, j.VMID, func(held conf.Files) error {
		c, err := held.Load(ctx, j.VMID)
		if err == nil {
			_, _, err = m.switchOver(c)
		}
		if err == nil {
			err = j.Mirror.Pivot(ctx, v.Key)
		}
		if err != nil {
			return err
		}
		return j.adoptWithin(ctx, held, true, m.switchOver)
	})
}

// copyClosed copies a volume that the guest does not have open. It fails if the volume is a file that was
// replaced meanwhile, as after 'pvesm free': unlike a block device, a file can be deleted while it is read.
func (j Work) copyClosed(ctx context.Context, m *relocation) error {
	from := m.drive.Volume
	path, _ := j.Catalog.Path(from) // the copy reports what is wrong with the volume
	before, _ := os.Stat(path)
	limit := j.Limit(ctx, "move", from, m.made)
	err := j.Duplicate(ctx, storage.Copying{From: from, Head: m.head, Limit: limit, Meter: j.Log.Meter("")}, m.made)
	if err != nil || before == nil || !before.Mode().IsRegular() {
		return err
	}
	after, err := os.Stat(path)
	if err == nil && !os.SameFile(before, after) {
		err = fmt.Errorf("'%s' was replaced during the move; move it again", from)
	}
	return err
}

// switchOver lists the old volume as unused, and returns the key and new value of its drive.
func (m *relocation) switchOver(c *guest.Config) (key, value string, err error) {
	v := m.drive
	now, err := drive(c, v.Key)
	if err != nil || now.Volume != v.Volume {
		return "", "", cmp.Or(err, fmt.Errorf("%s was changed during the move; move it again", v.Key))
	}
	if v.Bus == "unused" {
		c.Main.Set(v.Key, m.made)
		return v.Key, m.made, guestkit.AddUnused(c.Main, v.Volume)
	}
	if listed, _ := schema.ParseSize(now.Options["size"]); listed > m.bytes && now.Options["size"] != v.Options["size"] && tracker.IsResizable(now) {
		m.asked = listed
	}
	moved := job.Wish{Volume: now} // with the options that were saved during the move
	moved.Put(m.made, m.bytes)
	return v.Key, moved.String(), guestkit.AddUnused(c.Main, v.Volume)
}

// leave removes the volume that was moved, if that is wanted.
func (j Work) leave(ctx context.Context, volume string) error {
	if !j.Bool("delete") {
		return nil
	}
	return j.dropUnused(ctx, volume)
}

// dropUnused removes the entry of an unused volume, and the volume unless it is another guest's too.
func (j Work) dropUnused(ctx context.Context, volume string) error {
	err := j.CheckOwner(ctx, volume, storage.Delete)
	if err == nil {
		err = j.Tree.Retry(ctx, func() error { return j.Doom([]string{volume}) })
	}
	if err == nil && inventory.NamedAfter(volume) == j.VMID {
		err = j.FreeOwn(ctx, volume)
	} else if err == nil { // it was made for a guest that no longer names it
		err = j.Catalog.Free(ctx, volume)
	}
	if errors.Is(err, storage.ErrNotOwner) {
		j.Log.Printf("'%s' stays: %s", volume, err)
	} else if err != nil {
		if isGone, _ := j.IsGone(ctx, volume); !isGone { // else only the storage's answer was lost
			j.Log.Warnf("could not remove '%s': %s", volume, err)
			return nil
		}
	}
	if err := j.forgetUnused(ctx, volume); err != nil {
		return fmt.Errorf("%s was moved, but '%s' is still listed as unused: %w: %w", j.Text("disk"), volume, task.ErrUnfinished, err)
	}
	return nil
}

func (j Work) forgetUnused(ctx context.Context, volume string) error {
	return j.Edit(ctx, j.VMID, func(c *guest.Config) error {
		for _, key := range c.Main.Series("unused") {
			if guest.BareVolume(c.Main.Get(key)) == volume {
				c.Main.Delete(key)
			}
		}
		return nil
	})
}
