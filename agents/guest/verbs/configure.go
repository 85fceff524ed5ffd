package verbs

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"etcpve/agents/guest/edit"
	"etcpve/agents/guest/guestkit"
	"etcpve/agents/guest/job"
	"etcpve/agents/guest/nextstart"
	"etcpve/agents/kit/reconcile"
	"etcpve/agents/kit/wait"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/tasks"
)

// Configure changes settings, with the volumes that this makes and gives up.
func (j Work) Configure(ctx context.Context) error {
	change, err := j.Shape.Read(j.Params)
	if err != nil {
		return err
	}
	c, err := j.Load(ctx, j.VMID)
	if err != nil {
		return err
	}
	unlocks, joined := j.Shape.Join(ctx, &change, c)
	if !unlocks && !j.Bool("skiplock") {
		err = guestkit.CheckLock(c)
	}
	if err == nil {
		err = j.Fresh(c)
	}
	if err != nil {
		return err
	}
	waiting := edit.Waiting(j.Said(j.VMID))
	change.Revert = nextstart.WithWholeMoves(c, change.Revert, waiting)
	if err := change.TakeBack(waiting, j.CloudDrive(j.VMID)); err != nil {
		return err
	}
	if err := errors.Join(change.Check(c), j.CheckHook(change.Set.Get("hookscript")), joined); err != nil {
		return err
	}
	err = j.ChangeAndApply(ctx, c, change)
	if j.Bool(FromFile) && errors.Is(err, job.ErrModified) { // a start gives a NIC its address too; the agent asks again for what is left
		j.Log.Printf("the guest's file has changed meanwhile")
		return j.Discard(context.WithoutCancel(ctx))
	}
	return err
}

// ChangeAndApply is Change, and fails if a running guest cannot take the change.
func (j Work) ChangeAndApply(ctx context.Context, checked *guest.Config, change edit.Change) error {
	if err := j.changeInTurn(ctx, checked, change); err != nil {
		return err
	}
	if running, err := j.Running(ctx, j.VMID); err != nil || !running {
		return err
	}
	return j.AwaitApplied(ctx, j.VMID, append(change.Set.Keys(), change.Delete...))
}

// changeInTurn is Change. One that creates or deletes volumes takes the guest's lock. One that deletes
// them is refused if its keys have other values by then.
func (j Work) changeInTurn(ctx context.Context, checked *guest.Config, change edit.Change) error {
	deleting := slices.DeleteFunc(slices.Clone(change.Delete), func(key string) bool { return !j.deletesVolume(key) })
	access := tasks.Exclusive
	switch {
	case len(deleting) > 0:
	case len(job.VolumeRequests(j.Kind, change.Set)) > 0:
		access = tasks.Shared
	default:
		return j.Change(ctx, checked, change)
	}
	return j.Log.WithGuestLock(ctx, j.VMID, access, func() error {
		now, err := j.Load(ctx, j.VMID)
		if err != nil {
			return err
		}
		if slices.ContainsFunc(deleting, func(key string) bool { return now.Main.Get(key) != checked.Main.Get(key) }) {
			return job.ErrModified
		}
		if err := change.Check(now); err != nil {
			return err
		}
		return j.Change(ctx, checked, change)
	})
}

// deletesVolume reports whether the volume of a key is deleted with the key, and not kept as unused.
func (j Work) deletesVolume(key string) bool {
	return guestkit.IsBareVolume(key) || j.Bool("force") && guest.IsVolume(j.Kind, key)
}

// Change makes a change of settings that has passed its checks on a configuration, with
// the volumes that this makes and gives up. A guest that was locked since is refused.
func (j Work) Change(ctx context.Context, checked *guest.Config, change edit.Change) error {
	change.Complete(j.Datacenter(ctx))
	if err := j.Fill(ctx, j.VMID, change.Set, change.Set.Keys()); err != nil {
		return errors.Join(err, j.Discard(context.WithoutCancel(ctx)))
	}
	var warnings []string
	err := j.Edit(ctx, j.VMID, func(c *guest.Config) (err error) {
		if err = j.Fresh(c); err == nil && c.Main.Get("lock") != checked.Main.Get("lock") {
			err = guestkit.CheckLock(c)
		}
		if err = cmp.Or(err, j.stillAsked(c)); err != nil {
			return err
		}
		var doomed []string
		doomed, warnings, err = j.assign(c, j.completePending(c, change))
		if err = errors.Join(err, job.CheckText(c)); err != nil || doomed == nil {
			return err
		}
		if err := j.basesFree(ctx, slices.Values(doomed)); err != nil {
			return err
		}
		return j.Doom(doomed)
	})
	for _, w := range warnings {
		j.Log.Printf("%s", w) // the task ends OK: clients delete settings without looking whether they are set
	}
	if err != nil {
		return errors.Join(err, j.Discard(context.WithoutCancel(ctx)))
	}
	return errors.Join(j.FreeDoomed(ctx), j.convertNewDisks(ctx))
}

// assign changes a configuration and returns the volumes that are to be removed.
func (j Work) assign(c *guest.Config, change edit.Change) (doomed, warnings []string, err error) {
	warnings, err = change.Apply(c, func(key, old string) error {
		gone, err := j.GiveUp(c, key, old)
		if !change.Set.Has(key) || (guest.Volume{Volume: strings.Join(gone, "")}).IsCloudInit() {
			doomed = append(doomed, gone...)
		}
		return err
	})
	return doomed, warnings, err
}

// CheckHook refuses a hookscript that cannot be run.
func (j Work) CheckHook(volume string) error {
	if volume == "" {
		return nil
	}
	if err := job.CheckHook(j.Catalog, volume); err != nil {
		return fmt.Errorf("hookscript: %w", err)
	}
	return nil
}

// FreeDoomed removes the volumes that the task has given up. It takes them from the task's file, because
// an edit that is repeated after a lost reply finds them gone from the configuration.
func (j Work) FreeDoomed(ctx context.Context) error {
	doomed, err := j.Doomed()
	for _, volume := range doomed {
		err = errors.Join(err, j.freeUnlessNamed(ctx, volume))
	}
	return err
}

// FreeReplaced is FreeDoomed for a task whose work is complete: a volume that stays gets a warning.
func (j Work) FreeReplaced(ctx context.Context) error {
	doomed, err := j.Doomed()
	for _, volume := range doomed {
		if err := j.freeUnlessNamed(ctx, volume); err != nil {
			j.warnOfLeftVolume(volume, err)
		}
	}
	return err
}

// freeUnlessNamed spares a volume that is in use under another key by now, or by a snapshot.
func (j Work) freeUnlessNamed(ctx context.Context, volume string) error {
	isNamed, err := j.Named(ctx, volume)
	if err != nil {
		return err
	}
	if isNamed {
		return nil
	}
	return j.freeUnused(ctx, volume)
}

// RepairConfigure removes what a change made for nothing, and what it gave up.
func (j Work) RepairConfigure(ctx context.Context) error {
	return errors.Join(j.RepairMade(ctx), j.FreeDoomed(ctx))
}

// GiveUp lists the volume of a setting that is no more as unused, or returns it
// to be removed: one that was unused already, holds a state that is given up or
// data for cloud-init, or of which this is wanted.
func (j Work) GiveUp(c *guest.Config, key, old string) (doomed []string, err error) {
	volume := guest.BareVolume(old)
	plain := guestkit.IsBareVolume(key)
	if !plain {
		v, err := guest.ParseVolume(j.Kind, key, old)
		if _, _, ok := v.Storage(); err != nil || !ok || v.IsCDROM() && !v.IsCloudInit() {
			return nil, nil
		}
		if volume = v.Volume; v.IsCloudInit() {
			return []string{volume}, nil
		}
	}
	owner, err := j.Catalog.Locate(volume)
	removes := plain || j.Bool("force")
	switch {
	case old == "" || err != nil || owner.Volume.VMID != j.VMID || job.VolumesIn(j.Kind, c.Main, c.Pending)[volume]:
		return nil, nil
	case removes && job.VolumesOf(c)[volume]:
		return nil, fmt.Errorf("unable to delete '%s' - volume is still in use (snapshot?)", volume)
	case removes:
		return []string{volume}, nil
	}
	return nil, guestkit.AddUnused(c.Main, volume)
}

// freeUnused removes a volume that was given up. If the running guest does not release it, it
// becomes unused instead.
func (j Work) freeUnused(ctx context.Context, volume string) error {
	if err := j.awaitUnplug(ctx, volume); err != nil {
		return err
	}
	open, err := j.InUse(ctx, volume)
	if err != nil {
		return err
	}
	if open {
		j.Log.Warnf("'%s' is still in use, and kept as unused", volume)
		return j.Edit(ctx, j.VMID, func(c *guest.Config) error { return guestkit.AddUnused(c.Main, volume) })
	}
	return j.Dismiss(ctx, volume)
}

// How long and how often a task looks whether a VM has released a disk that is to be deleted.
const (
	releaseTimeout      = 10 * time.Second
	releasePollInterval = 100 * time.Millisecond
)

// awaitUnplug gives the agent of a running guest the time to unplug a volume that has left the file.
func (j Work) awaitUnplug(ctx context.Context, volume string) error {
	key, open, err := j.Open(ctx, volume)
	if err != nil {
		return err
	}
	if !open {
		return nil
	}
	j.CatchUp(ctx, j.VMID)
	releasing := reconcile.Pending{Key: key, Reason: guestkit.AwaitsRelease}
	for end := time.Now().Add(releaseTimeout); time.Now().Before(end) && slices.Contains(j.Said(j.VMID).Pending, releasing); {
		if err := wait.Sleep(ctx, releasePollInterval); err != nil {
			return err
		}
	}
	return nil
}
