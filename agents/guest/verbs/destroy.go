package verbs

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"

	"etcpve/agents/guest/conf"
	"etcpve/agents/guest/job"
	"etcpve/agents/storage"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/rules/trash"
	"etcpve/cfs/layout"
)

// StillRunning refuses to destroy a running guest, in the words that clients know.
func StillRunning(kind layout.Kind, vmid uint32) error {
	if kind == layout.LXC {
		return fmt.Errorf("unable to destroy CT %d - container is running", vmid)
	}
	return fmt.Errorf("VM %d is running - destroy failed", vmid)
}

// ErrProtected is in the refusal to destroy a guest whose setting protection is on.
var ErrProtected = errors.New("protection mode enabled")

// checkDestroy refuses to destroy a guest, and returns whether it has to be stopped first.
func (j Work) checkDestroy(ctx context.Context, c *guest.Config) (running bool, err error) {
	if c.Main.Bool(j.Kind, "protection") {
		return false, fmt.Errorf("can't remove %s - %w", j.Name(), ErrProtected)
	}
	running, err = j.Running(ctx, j.VMID)
	if err == nil && running && !j.Bool("force") {
		err = StillRunning(j.Kind, j.VMID)
	}
	if err != nil {
		return false, err
	}
	managed, err := j.HighlyAvailable(ctx, j.VMID)
	if err != nil {
		return false, err
	}
	if managed && !j.Bool("purge") {
		return false, fmt.Errorf("unable to remove %s - used in HA resources and purge parameter not set", j.Name())
	}
	if !j.Bool("purge") {
		if err := j.Replicated(ctx); err != nil {
			return false, err
		}
	}
	spared, err := j.takenOut(c)
	if err != nil {
		return false, err
	}
	return running, j.basesFree(ctx, slices.Values(volumesExcept(c, spared)))
}

// Destroy removes a stopped guest with its volumes, apart from those that were taken out of its file.
func (j Work) Destroy(ctx context.Context) error {
	c, err := j.Unlocked(ctx)
	if err != nil {
		return err
	}
	running, err := j.checkDestroy(ctx, c)
	if err != nil {
		return err
	}
	if running {
		if err := j.Guest.Stop(ctx, j.VMID, j.Log.Printf); err != nil {
			return err
		}
	}
	if err := j.Keep(job.BegunKey, "1"); err != nil {
		return err
	}
	j.NoteEffect()
	return j.remove(ctx, c)
}

func (j Work) warnOfLeftVolume(volume string, err error) {
	if !storage.IsNeededByOther(err) {
		err = fmt.Errorf("%w; free it later with 'pvesm free %s'", err, volume)
	}
	j.Log.Warnf("could not remove disk '%s': %s", volume, err)
}

// remove frees all volumes and then forgets the guest, or moves both to the trash. It may be repeated.
func (j Work) remove(ctx context.Context, c *guest.Config) error {
	spared, err := j.takenOut(c)
	if err == nil {
		err = j.spare(ctx, spared)
	}
	if err != nil {
		return err
	}
	days, isOptional, err := trash.Dir(ctx, j.Tree).DaysOfDestroyed(j.Bool("trash"))
	if err != nil {
		return err
	}
	if days > 0 {
		return j.moveToTrash(ctx, c, days, isOptional, spared)
	}
	unreferenced, err := j.unreferenced(ctx, c)
	if err != nil {
		return err
	}
	dependants, err := j.dependants(ctx, j.VMID)
	if err != nil {
		return err
	}
	inTrash := j.freeVolumes(ctx, append(volumesExcept(c, spared), unreferenced...))
	err = j.Together(ctx, "destroy "+j.Name(), func(files conf.Files) error {
		in := j
		in.Files = files
		release := func() error { return trash.Dir(ctx, in.Tree).ReleaseDependants(dependants, j.VMID) }
		if err := in.Tree.Retry(ctx, release); err != nil {
			return err
		}
		return in.removeFiles(ctx)
	})
	if err != nil {
		return err
	}
	// The commit has added a trash entry, as for any guest's file that is removed. It goes last: until
	// the records are gone, it keeps a new guest with the VMID from inheriting this one's ID.
	if err := j.ForgetVolumes(ctx, j.VMID); err != nil {
		return err
	}
	if err := j.Tree.Retry(ctx, func() error { return trash.Dir(ctx, j.Tree).ForgetRemoval(j.VMID) }); err != nil {
		return err
	}
	j.freeVolumes(ctx, inTrash) // somebody has removed the file meanwhile, and its entry is gone now
	return nil
}

// freeVolumes frees volumes, and returns those that are left because the trash lists them. A volume that
// cannot be removed gets a warning, and does not keep the rest.
func (j Work) freeVolumes(ctx context.Context, volumes []string) (inTrash []string) {
	for _, volume := range volumes {
		if err := j.FreeOwn(ctx, volume); err != nil {
			j.warnOfLeftVolume(volume, err)
			continue
		}
		if !j.Catalog.IsInTrash(volume) {
			continue
		}
		if isGone, _ := j.IsGone(ctx, volume); !isGone { // or a new guest could get its name meanwhile
			inTrash = append(inTrash, volume)
		}
	}
	return inTrash
}

// removeFiles removes a guest's own files, and its name from the others.
func (j Work) removeFiles(ctx context.Context) error {
	if err := j.removeReferences(ctx); err != nil {
		return err
	}
	for _, path := range []string{layout.PowerPath(j.VMID), layout.FirewallPath(j.VMID), j.Path(j.VMID)} {
		if err := j.Remove(ctx, path); err != nil {
			return err
		}
	}
	return nil
}

// basesFree refuses to remove volumes that linked clones stand on, before anything is gone.
func (j Work) basesFree(ctx context.Context, volumes iter.Seq[string]) error {
	for volume := range volumes {
		at, err := j.Catalog.Locate(volume)
		if err != nil {
			continue
		}
		if err := j.Catalog.BaseFree(ctx, at, job.Content(j.Kind)); err != nil {
			return err
		}
	}
	return nil
}

// unreferenced returns the volumes of the VMID that are neither in its configuration nor in the
// trash, if those are to be destroyed too.
func (j Work) unreferenced(ctx context.Context, c *guest.Config) (volumes []string, err error) {
	if !j.Bool("destroy-unreferenced-disks") {
		return nil, nil
	}
	borrowed, err := trash.Dir(ctx, j.Tree).Borrowed(j.VMID)
	if err != nil {
		return nil, err
	}
	storages, err := j.Catalog.Configs()
	named := job.VolumesOf(c)
	for _, s := range storages {
		if s.Keeps(job.Content(j.Kind)) != nil {
			continue
		}
		all, err := j.Catalog.List(ctx, s.ID, job.Content(j.Kind), j.VMID)
		if err != nil {
			j.Log.Warnf("storage '%s': %s", s.ID, err)
			continue
		}
		for _, i := range all {
			if volume := s.ID + ":" + i.Name; !named[volume] && !borrowed[volume] && !j.Catalog.IsInTrash(volume) {
				volumes = append(volumes, volume)
			}
		}
	}
	return volumes, err
}

// RepairDestroy goes on with a removal that had passed its checks.
func (j Work) RepairDestroy(ctx context.Context) error {
	release, err := j.TakeVolumes(ctx)
	if err != nil {
		return err
	}
	defer release()
	c, err := j.Load(ctx, j.VMID)
	if err != nil || !j.Bool(job.BegunKey) {
		return job.Gone(err)
	}
	if isLost, err := j.Log.HasLost(ctx, j.VMID); isLost || err != nil {
		return err // a guest was created after the task agent had looked
	}
	if running, err := j.Running(ctx, j.VMID); err != nil || running || c.Main.Bool(j.Kind, "protection") {
		return err // it has come to be used since
	}
	return j.remove(ctx, c)
}
