package verbs

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	"etcpve/agents/guest/conf"
	"etcpve/agents/guest/guestkit"
	"etcpve/agents/guest/job"
	"etcpve/agents/kit/inventory"
	"etcpve/agents/kit/task"
	"etcpve/agents/storage"
	"etcpve/cfs/format/guest"
)

// Move gives a disk to another storage or to another guest.
func (j Work) Move(ctx context.Context) error {
	allow, err := j.DeferStart(ctx, j.VMID)
	if err != nil {
		return err
	}
	defer allow()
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
	v, err := drive(c, j.Text("disk"))
	if err == nil {
		err = j.Fresh(c)
	}
	if err != nil {
		return err
	}
	if v.Bus == "unused" {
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
	if err := j.CheckOwner(ctx, v.Volume, storage.Read); err != nil {
		return fmt.Errorf("can't move '%s': %w", v.Volume, err)
	}
	id, _, _ := v.Storage()
	now, err := j.Catalog.Format(v.Volume)
	if err != nil {
		return err
	}
	target := j.Text("storage")
	if format := j.Text("format"); id == target && (format == "" || format == now) {
		return errors.New("you can't move to the same storage with same format")
	}
	if j.Bool("delete") && j.snapshotted(c, v.Volume) {
		return errors.New("you can't move a disk with snapshots and delete the source")
	}
	bytes, err := j.Catalog.Size(ctx, v.Volume)
	if err != nil {
		return err
	}
	r := storage.Request{VMID: j.VMID, Format: j.FormatFor(j.VMID, target, &v, bytes), Bytes: bytes}
	j.Log.Printf("create full clone of drive %s (%s)", v.Key, v.Volume)
	made, err := j.Alloc(ctx, target, r)
	if err == nil {
		err = j.moveTo(ctx, v, made, bytes)
	}
	if err != nil {
		if err := j.settleFailure(context.WithoutCancel(ctx), v.Key, made, err); err != nil {
			return err
		}
	}
	return j.leave(ctx, v.Volume)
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
func (j Work) moveTo(ctx context.Context, v guest.Volume, made string, bytes int64) error {
	from := v.Volume
	_, open, err := j.Open(ctx, from)
	if err != nil {
		return err
	}
	if open && j.Mirror == nil {
		return fmt.Errorf("%s is running: stop it before moving its disks", j.Name())
	}
	if open {
		if err := j.Mirror.Fill(ctx, v.Key, made); err != nil {
			return err
		}
	} else {
		limit := j.Limit(ctx, "move", from, made)
		if err := j.Duplicate(ctx, storage.Copying{From: from, Limit: limit, Meter: j.Log.Meter("")}, made); err != nil {
			return err
		}
	}
	switchOver := switchOverTo(v, made, bytes)
	if !open {
		return j.Edit(ctx, j.VMID, func(c *guest.Config) error {
			key, value, err := switchOver(c)
			if err == nil {
				c.Main.Set(key, value)
			}
			return err
		})
	}
	// What the guest writes to the copy is lost if nobody hears of it: it switches
	// over only while the tree takes changes.
	if err := j.Patiently(ctx, func() error { return j.Keep(job.BegunKey, "1") }); err != nil {
		return err
	}
	// It does so under the lock of the guest, so that the agent never sees a
	// configuration that the guest does not follow.
	return j.WithLock(ctx, j.VMID, func(held conf.Files) error {
		c, err := held.Load(ctx, j.VMID)
		if err == nil {
			_, _, err = switchOver(c)
		}
		if err == nil {
			err = j.Mirror.Pivot(ctx, v.Key)
		}
		if err != nil {
			return err
		}
		return j.adoptWithin(ctx, held, true, switchOver)
	})
}

// switchOverTo returns the edit that lists a moved volume as unused, and gives the key and new value of its drive.
func switchOverTo(v guest.Volume, made string, bytes int64) func(*guest.Config) (key, value string, err error) {
	return func(c *guest.Config) (string, string, error) {
		now, err := drive(c, v.Key)
		if err != nil || now.Volume != v.Volume {
			return "", "", cmp.Or(err, errors.New("the guest's configuration was changed during the migration; migrate again"))
		}
		if err := guestkit.AddUnused(c.Main, v.Volume); err != nil {
			return "", "", err
		}
		moved := job.Wish{Volume: now} // with the options that were saved during the move
		moved.Put(made, bytes)
		return v.Key, moved.String(), nil
	}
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
		err = j.Patiently(ctx, func() error { return j.Doom([]string{volume}) })
	}
	if err == nil && inventory.NamedAfter(volume) == j.VMID {
		err = j.FreeOwn(ctx, volume)
	} else if err == nil { // it was made for a guest that no longer names it
		err = j.Catalog.Free(ctx, volume)
	}
	if errors.Is(err, storage.ErrNotOwner) {
		j.Log.Printf("'%s' stays: %s", volume, err)
	} else if err != nil {
		j.Log.Warnf("could not remove '%s': %s", volume, err)
		return nil
	}
	if err := j.forgetUnused(ctx, volume); err != nil {
		return fmt.Errorf("%s was moved, but '%s' is still listed as unused: %w: %w", j.Text("disk"), volume, task.ErrUnfinished, err)
	}
	return nil
}

func (j Work) forgetUnused(ctx context.Context, volume string) error {
	return j.Edit(ctx, j.VMID, func(c *guest.Config) error {
		for _, key := range c.Main.Series("unused") {
			if strings.TrimPrefix(c.Main.Get(key), "file=") == volume {
				c.Main.Delete(key)
			}
		}
		return nil
	})
}
