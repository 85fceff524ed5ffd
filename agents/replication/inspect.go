package replication

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"etcpve/agents/guest/job"
	"etcpve/agents/kit/guests/replica"
	"etcpve/agents/replication/mirror"
	"etcpve/agents/replication/volumes"
	"etcpve/agents/storage"
	"etcpve/cfs/format/guest"
)

// applied is what a node knows of the files of its copy.
type applied struct {
	State  string                   `json:"state"`
	Stamps map[string]replica.Stamp `json:"stamps"` // by volume

	Identities map[string]string `json:"identities,omitempty"` // by volume

	// Writing has the volumes whose stamps this node has changed itself since, so that they prove no damage.
	Writing map[string]bool `json:"writing,omitempty"`
}

// loadApplied knows no volume unless the files are known to have got a state.
func (k *keeper) loadApplied(state string) (a applied) {
	if k.store().Load(appliedFile, &a) != nil || a.State != state {
		return applied{}
	}
	return a
}

func (k *keeper) hasStamps(own replica.Copy) bool { return len(k.loadApplied(own.State).Stamps) > 0 }

func (k *keeper) stampOf(volume string) replica.Stamp {
	path, _ := k.guest.Catalog.Path(volume) // no path shows no writes
	return volumes.CopyStamp(path)
}

// isUntouched reports whether a volume of the copy has a state, and nobody has written to it since.
func (k *keeper) isUntouched(state, volume string) bool {
	stamp, known := k.loadApplied(state).Stamps[volume]
	now := k.stampOf(volume)
	return known && (stamp == now || volumes.IsOfDevice(stamp) && volumes.HasSameData(stamp, now))
}

// isModified reports whether another program is known to have written to a volume since it got a state.
// A volume with snapshots is returned to them before it is used.
func (k *keeper) isModified(state, volume string) bool {
	a := k.loadApplied(state)
	if _, hasNoSnapshots := a.Identities[volume]; !hasNoSnapshots || a.Stamps[volume] == "" || a.Writing[volume] {
		return false
	}
	return !volumes.HasSameData(a.Stamps[volume], k.stampOf(volume))
}

// isReplaced reports whether a volume of the copy is known to be another one than the one that got a state.
func (k *keeper) isReplaced(ctx context.Context, state, volume string) bool {
	was, now := k.loadApplied(state).Identities[volume], volumes.Identity(ctx, k.guest.Catalog, volume)
	return was != "" && now != "" && now != was
}

// noteApplied remembers that the volumes now hold the state of a copy.
func (k *keeper) noteApplied(ctx context.Context, own replica.Copy) error {
	done := applied{State: own.State, Stamps: map[string]replica.Stamp{}, Identities: map[string]string{}}
	for _, d := range own.Disks {
		if done.Stamps[d.Volume] = k.stampOf(d.Volume); len(d.Snapshots) == 0 { // snapshots have identities of their own
			done.Identities[d.Volume] = volumes.Identity(ctx, k.guest.Catalog, d.Volume)
		}
	}
	return k.store().Save(appliedFile, done)
}

// changeApplied changes what is known of the volumes of a state, if anything is.
func (k *keeper) changeApplied(state string, change func(*applied)) error {
	a := k.loadApplied(state)
	if len(a.Stamps) == 0 {
		return nil
	}
	if a.Writing == nil {
		a.Writing = map[string]bool{}
	}
	change(&a)
	return k.store().Save(appliedFile, a)
}

// noteWriting says that this node is about to change the stamps of some volumes. Damage that they
// already show stays visible.
func (k *keeper) noteWriting(state string, names ...string) error {
	return k.changeApplied(state, func(a *applied) {
		for _, volume := range names {
			a.Writing[volume] = !k.isModified(state, volume)
		}
	})
}

// alter runs an operation that changes the file of a volume, but not its content.
func (k *keeper) alter(state, volume string, do func() error) error {
	wasUntouched := k.isUntouched(state, volume)
	if err := k.noteWriting(state, volume); err != nil {
		return err
	}
	err := do()
	if !wasUntouched {
		return err
	}
	return errors.Join(err, k.changeApplied(state, func(a *applied) {
		a.Stamps[volume] = k.stampOf(volume)
		delete(a.Writing, volume)
	}))
}

// inspect looks at the volumes of a complete copy without reading their data. It says which one is
// damaged and which one is missing; both are "" for a copy that can be used.
func (k *keeper) inspect(ctx context.Context, own replica.Copy) (damaged, missing string) {
	p, _ := k.loadPending() // a takeover settles that first, and reports the error
	isBeingUpdated := p.State != "" && p.State == own.State
	for _, key := range slices.Sorted(maps.Keys(own.Disks)) {
		d := own.Disks[key]
		size, err := k.guest.Catalog.LookUp(ctx, d.Volume)
		if err == nil && size == 0 {
			err = volumes.MustExist(ctx, k.guest.Catalog, d.Volume)
		}
		if err == nil {
			err = k.checkContent(d.Volume)
		}
		isStreamed := slices.Contains(d.Snapshots, own.State)
		var snapshots []storage.SnapshotID
		if err == nil && isStreamed {
			snapshots, err = volumes.Snapshots(ctx, k.guest.Catalog, d.Volume)
		}
		switch {
		case err != nil:
			missing = cmp.Or(missing, fmt.Sprintf("%s: %s", key, err))
		case isStreamed && !slices.Contains(volumes.Names(snapshots), own.State):
			missing = cmp.Or(missing, fmt.Sprintf("%s: '%s' has lost its snapshot '%s'", key, d.Volume, own.State))
		case damaged != "", isStreamed, isBeingUpdated, guest.IsCloudInit(d.Volume): // which a start writes anew
		case k.isReplaced(ctx, own.State, d.Volume):
			damaged = fmt.Sprintf("%s: '%s' has been replaced by another volume", key, d.Volume)
		case size < d.Size:
			damaged = fmt.Sprintf("%s: '%s' has only %d of its %d bytes", key, d.Volume, size, d.Size)
		case k.isModified(own.State, d.Volume):
			damaged = fmt.Sprintf("%s: another program has written to '%s'", key, d.Volume)
		}
	}
	return cmp.Or(own.Damaged, damaged), missing
}

// checkContent refuses a volume whose storage no longer allows the disks of this kind of guest.
func (k *keeper) checkContent(volume string) error {
	at, err := k.guest.Catalog.Locate(volume)
	if err != nil {
		return err
	}
	return at.Config.Keeps(job.DiskContent(k.guest.Kind))
}

// checkCopy is the check of all ways in which a copy becomes live. force accepts a damaged copy, but
// not one that lacks a volume. Nobody else may be working on the copy.
func (k *keeper) checkCopy(ctx context.Context, own replica.Copy, force bool) error {
	switch damaged, missing := k.inspect(ctx, own); {
	case !own.IsComplete():
		return fmt.Errorf("node '%s' has no complete copy of %s; see 'pvesr copies'", k.node.Name, k.guest.Name())
	case missing != "":
		return fmt.Errorf("the copy is damaged: %s", missing)
	case damaged != "" && !force:
		return damageError(damaged)
	}
	return nil
}

// A damageError refuses a copy that the operator may still choose to use.
type damageError string

func (e damageError) Error() string { return "the copy is damaged: " + string(e) }

// prepareForStart readies the volumes of a checked copy that were copied while they were mounted.
func (k *keeper) prepareForStart(ctx context.Context, own replica.Copy) error {
	activate := k.node.Kinds[k.guest.Kind].Activate
	if activate == nil {
		return nil
	}
	if err := k.noteWriting(own.State, own.Volumes()...); err != nil {
		return err
	}
	for _, d := range own.Disks {
		_ = activate(ctx, k.guest, d.Volume) // the start reports a volume that cannot be used
	}
	return nil
}

// A watchedVolume is a mirrored volume of the copy. It notices the writes of other programs by the
// stamp, which it takes after each of its own.
type watchedVolume struct {
	mirror.Volume
	id, path string
	stamp    replica.Stamp
}

func (v *watchedVolume) Flush() error {
	err := v.Volume.Flush()
	v.stamp = volumes.CopyStamp(v.path)
	return err
}

func (v *watchedVolume) check() error {
	if !volumes.HasSameData(v.stamp, volumes.CopyStamp(v.path)) {
		return damageError(fmt.Sprintf("another program has changed or deleted '%s'", v.id))
	}
	return nil
}
