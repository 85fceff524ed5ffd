package verbs

import (
	"context"
	"errors"
	"slices"
	"strings"

	"etcpve/agents/guest/baseline"
	"etcpve/agents/guest/conf"
	"etcpve/agents/guest/guestkit"
	"etcpve/agents/guest/job"
	"etcpve/agents/kit/guests/inventory"
	"etcpve/agents/kit/guests/replica"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/rules/trash"
)

// Rescan notes the sizes that volumes have, and lists as unused what belongs to
// guests and is named nowhere. Backups then accept the volumes as they are.
func (j Work) Rescan(ctx context.Context) error {
	c, err := j.Load(ctx, j.VMID)
	if err != nil {
		return err
	}
	if err := j.RecordVolumeFaults(ctx, j.FindVolumeFaults(ctx)); err != nil { // before the new sizes hide them
		return err
	}
	found, err := j.unnamed(ctx)
	if err != nil {
		return err
	}
	change := func(c *guest.Config) error {
		for _, v := range guest.Volumes(j.Kind, c.Main) {
			if v.IsCDROM() {
				continue
			}
			w := job.Wish{Volume: v}
			if err := j.Existing(ctx, &w); err != nil {
				j.Log.Warnf("%s: %s", v.Key, err)
				continue
			}
			if now := w.String(); w.Options["size"] != "" && now != c.Main.Get(v.Key) {
				j.Log.Printf("%s (%s): size of disk '%s' updated to %s", j.Name(), v.Key, v.Volume, w.Options["size"])
				c.Main.Set(v.Key, now)
			}
		}
		for _, volume := range found {
			if err := guestkit.AddUnused(c.Main, volume); err != nil {
				return err
			}
			j.Log.Printf("%s: add unreferenced volume '%s' as '%s' to config", j.Name(), volume, unusedOf(c, volume))
		}
		return nil
	}
	if j.Bool("dryrun") {
		return change(c)
	}
	if err := j.Edit(ctx, j.VMID, change); err != nil {
		return err
	}
	return errors.Join(j.acceptFile(ctx), baseline.Forget(j.Tree, j.VMID))
}

// acceptFile makes the guest's record agree with the sizes, and the unprivileged setting, in its file.
func (j Work) acceptFile(ctx context.Context) error {
	return j.WithLock(ctx, j.VMID, func(held conf.Files) error {
		c, err := held.Load(ctx, j.VMID)
		if err != nil {
			return err
		}
		return inventory.Update(ctx, j.Tree, j.VMID, func(r *inventory.Record) {
			for volume, now := range inventory.Summarize(c).Volumes {
				if known, ok := r.Volumes[volume]; ok {
					if known.Shifted = now.Shifted; now.Listed > 0 {
						known.Listed, known.Bytes = now.Listed, now.Listed
					}
					r.Volumes[volume] = known
				}
			}
		})
	})
}

// unnamed are the volumes of the guest that no configuration names and no task is working on.
func (j Work) unnamed(ctx context.Context) (all []string, err error) {
	storages, e1 := j.Catalog.Configs()
	borrowed, e2 := trash.Dir(ctx, j.Tree).Borrowed(j.VMID)
	if err := errors.Join(e1, e2); err != nil {
		return nil, err
	}
	for _, s := range storages {
		if s.Keeps(job.Content(j.Kind)) != nil {
			continue
		}
		listed, err := j.Catalog.List(ctx, s.ID, job.Content(j.Kind), j.VMID)
		if err != nil {
			j.Log.Warnf("storage '%s': %s", s.ID, err)
			continue
		}
		for _, i := range listed {
			volume := s.ID + ":" + i.Name
			claimant, e1 := j.Catalog.ClaimingTask(volume) // first: a task names its volume before it ends
			named, e2 := j.Named(ctx, volume)
			if err := errors.Join(e1, e2); err != nil {
				return nil, err
			}
			if j.Catalog.IsInTrash(volume) {
				j.Log.Printf("%s: volume '%s' is in the trash and is not added; see 'pvesm trash list'", j.Name(), volume)
			}
			if claimant == "" && !named && !borrowed[volume] && !guest.IsCloudInit(volume) && !strings.Contains(i.Name, "-state-") && !strings.Contains(i.Name, replica.KeptMark) {
				all = append(all, volume)
			}
		}
	}
	slices.Sort(all)
	return all, nil
}
