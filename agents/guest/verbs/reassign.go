package verbs

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"etcpve/agents/guest/conf"
	"etcpve/agents/guest/guestkit"
	"etcpve/agents/guest/job"
	"etcpve/agents/kit/guests/inventory"
	"etcpve/agents/kit/task"
	"etcpve/agents/storage"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/tasks"
	"etcpve/cfs/layout"
)

// reassign gives a disk to another guest.
func (j Work) reassign(ctx context.Context) error {
	target, err := conf.VMID(j.Text("target-vmid"))
	if err != nil {
		return fmt.Errorf("target-vmid: %w", err)
	}
	if target == j.VMID {
		return errors.New("target-vmid: must be different than source VMID to reassign disk")
	}
	if err := j.lockRecipient(ctx, target); err != nil {
		return err
	}
	c, err := j.Unlocked(ctx)
	if err == nil {
		err = j.Fresh(c)
	}
	if err != nil {
		return err
	}
	v, err := drive(c, j.Text("disk"))
	if err != nil {
		return err
	}
	key := j.Text("target-disk")
	if key == "" {
		key = v.Key
	}
	other := j.Job
	other.VMID = target
	to, err := other.Unlocked(ctx)
	if err != nil {
		return err
	}
	if digest := j.Text("target-digest"); digest != "" && digest != to.Digest {
		return fmt.Errorf("%s: %w", other.Name(), job.ErrModified)
	}
	if err := j.checkReassign(ctx, c, to, v, key); err != nil {
		return err
	}
	given, err := j.GiveVolume(ctx, v.Volume, target)
	if err != nil {
		return err
	}
	j.Log.Printf("moving disk '%s' from %s '%d' to '%d'", v.Key, guestkit.Noun(j.Kind), j.VMID, target)
	return j.give(ctx, v, target, key, given)
}

// recipientWait is limited because two guests that exchange disks at once would wait for each other.
const recipientWait = time.Minute

// lockRecipient keeps the guest that gets a disk from being destroyed or migrated until the disk has left its old guest.
func (j Work) lockRecipient(ctx context.Context, vmid uint32) error {
	limited, cancel := context.WithTimeout(ctx, recipientWait)
	defer cancel()
	err := j.Log.LockGuest(limited, vmid, tasks.Shared)
	if errors.Is(err, context.DeadlineExceeded) {
		return fmt.Errorf("another task is working on guest %d; try again when it has ended", vmid)
	}
	return err
}

// checkReassign refuses a disk that cannot leave its guest, or that the other guest would not take under a key.
func (j Work) checkReassign(ctx context.Context, c, to *guest.Config, v guest.Volume, key string) error {
	if err := j.free(ctx, v); err != nil {
		return err
	}
	noun := guestkit.Noun(j.Kind)
	open, err := j.InUse(ctx, v.Volume)
	switch {
	case err != nil:
		return err
	case c.Main.Bool(j.Kind, "template") || to.Main.Bool(j.Kind, "template"):
		return errors.New("can't move disks from or to template VMs")
	case v.Key == "rootfs":
		return errors.New("cannot move the root file system of a container to another container")
	case j.Kind == layout.LXC && v.Bus == "unused" && !strings.HasPrefix(key, "unused"):
		return errors.New("an unused volume has no mount path: move it to an unused key, such as unused0")
	case open && j.Kind == layout.LXC && v.Bus == "unused":
		return fmt.Errorf("'%s' is still mounted in %s: unmount it there, or restart the container", v.Volume, j.Name())
	case open:
		return fmt.Errorf("cannot move disk to another %s while the source %[1]s is running - detach first", noun)
	case j.snapshotted(c, v.Volume):
		return fmt.Errorf("can't move disk used by a snapshot to another %s", noun)
	}
	after := to.Clone()
	if err := attach(after, key, v); err != nil || j.Kind != layout.LXC {
		return err
	}
	if conflict, found := guest.ConflictOf(after.Main, key); found {
		return fmt.Errorf("%s %d: %w", noun, to.VMID, conflict)
	}
	return nil
}

// attach puts the disk of another guest under a key, with its options. It may be repeated.
func attach(c *guest.Config, key string, v guest.Volume) error {
	value := v.Volume
	if !strings.HasPrefix(key, "unused") && v.Bus != "unused" {
		value = v.String()
		c.Main.Bring(c.Kind, v.Key, value)
	}
	if c.Main.Has(key) && inventory.VolumeOf(c.Main.Get(key)) != v.Volume {
		return fmt.Errorf("target disk key '%s' is already in use for %s '%d'", key, guestkit.Noun(c.Kind), c.VMID)
	}
	c.Main.Set(key, value)
	return job.CheckText(c)
}

// takeBack gives a volume its old name again, after the other guest has not taken it.
func (j Work) takeBack(ctx context.Context, v guest.Volume, target uint32, key, made string) error {
	at, err := j.Catalog.Locate(v.Volume)
	if err == nil { // the rename is refused if the other guest names the volume after all
		_, err = j.Catalog.For(j.VMID).Rename(ctx, made, storage.Request{VMID: at.Volume.VMID, Name: at.Volume.File})
	}
	if err != nil {
		return fmt.Errorf("the volume of %s is called '%s' now: %w: %w", v.Key, made, task.ErrUnfinished, err)
	}
	return inventory.WithdrawReassignment(ctx, j.Tree, j.VMID, v.Key, target, key)
}

// give writes down that a disk, under its new name, is another guest's.
func (j Work) give(ctx context.Context, v guest.Volume, target uint32, key, made string) error {
	renamed := v
	renamed.Volume = made
	err := j.Commit(ctx, func(in job.Job) error {
		if err := inventory.NoteReassignment(ctx, in.Tree, j.VMID, v.Key, target, key); err != nil {
			return err
		}
		source, err := inventory.Load(in.Tree, j.VMID)
		if err == nil && source.IsBackedUp(v.Volume) {
			err = in.MarkBackedUp(ctx, target, made)
		}
		if err != nil {
			return err
		}
		if err := in.Edit(ctx, target, func(c *guest.Config) error { return attach(c, key, renamed) }); err != nil {
			return err
		}
		return in.Edit(ctx, j.VMID, func(c *guest.Config) error {
			if !c.Main.Has(v.Key) { // the reply to an earlier commit was lost
				return nil
			}
			return j.Take(c, v.Key) // it leaves the boot order too
		})
	})
	if err != nil {
		return errors.Join(err, j.takeBack(context.WithoutCancel(ctx), v, target, key, made))
	}
	return nil
}

// repairReassign finishes what has begun with the new name of the volume.
func (j Work) repairReassign(ctx context.Context) error {
	target, err := conf.VMID(j.Text("target-vmid"))
	if err != nil {
		return nil // it was refused
	}
	c, err := j.Load(ctx, j.VMID)
	if err != nil {
		return job.Gone(err)
	}
	v, err := drive(c, j.Text("disk"))
	if err != nil {
		return nil // done
	}
	given, err := j.Given()
	if err != nil || given == "" {
		return err
	}
	if isGone, err := j.IsGone(ctx, v.Volume); !isGone {
		return err
	}
	key := j.Text("target-disk")
	if key == "" {
		key = v.Key
	}
	switch isLost, err := j.Log.HasLost(ctx, target); {
	case err != nil:
		return err
	case isLost:
		return j.reclaim(ctx, v, target, key, given)
	}
	return j.give(ctx, v, target, key, given)
}

// reclaim ends a reassignment whose target was deleted and has a successor. The disk returns, unless it
// was deleted with that target.
func (j Work) reclaim(ctx context.Context, v guest.Volume, target uint32, key, given string) error {
	isGone, err := j.IsGone(ctx, given)
	if err != nil {
		return err
	}
	if isGone || j.Catalog.IsInTrash(given) {
		return j.Edit(ctx, j.VMID, func(c *guest.Config) error { return j.Take(c, v.Key) })
	}
	return j.takeBack(ctx, v, target, key, given)
}
