package replication

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
	"time"

	"etcpve/agents/kit/guests/replica"
	"etcpve/agents/replication/drives"
	"etcpve/agents/replication/protocol"
	"etcpve/agents/replication/volumes"
	"etcpve/agents/storage"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/view"
)

// prepare finds or creates the volume for each offer. With pin, it first pins the older states.
func (s *session) prepare(ctx context.Context, offers []protocol.Offer, pin bool) (map[string]protocol.Placement, error) {
	if err := s.followRenumbering(ctx); err != nil {
		return nil, err
	}
	if err := errors.Join(s.settle(ctx), s.disown(ctx), s.freeObsolete(ctx)); err != nil {
		return nil, err
	}
	own, err := s.keepDiverged(ctx)
	if err != nil {
		return nil, err
	}
	if pin {
		if err := s.pinOlderStates(ctx, own); err != nil { // the source warns of the states that are left
			s.note("%s", err)
		}
	}
	disks := matchOffers(offers, own.Disks)
	for _, o := range offers {
		_, _, err := s.storageFor(ctx, o)
		if err = cmp.Or(err, refuseShrunken(o, disks[o.Key])); err != nil {
			return nil, fmt.Errorf("%s: %w", o.Key, err)
		}
		if disks[o.Key].SourceFault != "" {
			delete(disks, o.Key)
		}
		at := &slot{Offer: o}
		place := s.place
		if o.Streamed {
			place = s.placeStream
		}
		if err := place(ctx, at, own, disks[o.Key]); err != nil {
			return nil, fmt.Errorf("%s: %w", o.Key, err)
		}
		if !o.Streamed {
			at.identity = volumes.Identity(ctx, s.guest.Catalog, at.Placement.Volume)
		}
		s.placeSnapshots(at, disks[o.Key])
		s.slots[o.Key] = at
	}
	s.base = own.State
	err = s.resumeJournals()
	placements := map[string]protocol.Placement{}
	for key, at := range s.slots {
		placements[key] = at.Placement
	}
	return placements, err
}

// followRenumbering gives what this node has under the guest's former VMID the present one.
func (k *keeper) followRenumbering(ctx context.Context) error {
	return renumbering{Guest: k.guest, Dir: k.node.Dir, Journals: pendingFile, Lists: []string{appliedFile, undoFile, pinsFile}}.Follow(ctx)
}

// disown takes the names out of the record that do not stand for the job's own volumes: one that was
// claimed and never created, and one that somebody has deleted and used again.
func (s *session) disown(ctx context.Context) error {
	r, err := replica.Read(view.Of(s.node.Tree), s.guest.VMID)
	own, foreign := r.Copies[s.node.Name], map[string]bool{}
	var replaced []string
	for _, volume := range own.Unfinished {
		if there, err := volumes.Exists(ctx, s.guest.Catalog, volume); err == nil && !there {
			foreign[volume] = true
		}
	}
	for _, d := range own.Disks {
		if s.isReplaced(ctx, own.State, d.Volume) {
			foreign[d.Volume], replaced = true, append(replaced, d.Volume)
			s.note("leaving '%s' alone: it is not the volume that the job has created", d.Volume)
		}
	}
	if err != nil || len(foreign) == 0 {
		return err
	}
	_, err = s.update(ctx, func(r *replica.Record, c *replica.Copy) {
		r.Keep(s.node.Name, replaced...) // it may be the guest's own disk, on a storage that was away
		maps.DeleteFunc(c.Unfinished, func(_, volume string) bool { return foreign[volume] })
		for volume := range foreign {
			c.Lose(volume)
		}
	})
	return err
}

// rounding is by how many bytes a block storage may make a volume larger than asked.
const rounding = 4 << 20

// fits returns the size of a volume if it can hold an offer, grown if necessary, and else 0.
func (s *session) fits(ctx context.Context, volume string, o protocol.Offer) (int64, error) {
	if !strings.HasPrefix(volume, o.Storage+":") {
		return 0, nil
	}
	size, err := s.guest.Catalog.LookUp(ctx, volume)
	if errors.Is(err, storage.ErrNoVolume) {
		return 0, nil
	}
	at, e := s.guest.Catalog.Locate(volume)
	if err = errors.Join(err, e); err != nil {
		return 0, err
	}
	if size > at.Config.Fit(at.Volume.Format, o.Size) && (at.Config.Path() != "" || size >= o.Size+rounding) {
		return 0, nil
	}
	if users, err := s.guest.Catalog.Users(ctx, volume); err != nil || users.Others {
		return 0, errors.Join(err, fmt.Errorf("another guest uses the copy '%s'", volume))
	}
	return size, nil
}

func (s *session) place(ctx context.Context, at *slot, own replica.Copy, d replica.Disk) (err error) {
	if at.has, err = s.fits(ctx, d.Volume, at.Offer); err != nil {
		return err
	}
	isModified := s.isModified(own.State, d.Volume)
	isRaw := path.Ext(d.Volume) == ".raw" || path.Ext(d.Volume) == ""
	isBeyondRepair := isModified && !isRaw // the image's own tables may be damaged
	if at.modified = isModified || own.Damaged != ""; at.has > 0 && !isBeyondRepair {
		at.Placement.Volume, at.complete, at.stamp = d.Volume, true, s.stampOf(d.Volume)
		if d.Source == at.Offer.Volume && at.has >= at.Size && own.Fault() == "" && s.isUntouched(own.State, d.Volume) {
			at.Base = own.State
		}
		return nil
	}
	at.Placement.Volume = own.Unfinished[at.Key]
	if at.has, err = s.fits(ctx, at.Placement.Volume, at.Offer); err != nil {
		return err
	}
	if at.has == 0 {
		return s.create(ctx, at)
	}
	if at.has < at.Size {
		at.has, err = at.Size, s.guest.Catalog.Resize(ctx, at.Placement.Volume, at.Size)
	}
	return err
}

// claim records a volume as this job's before it exists. The one that had its key becomes obsolete.
func (s *session) claim(ctx context.Context, key, volume string) error {
	_, err := s.update(ctx, func(_ *replica.Record, c *replica.Copy) {
		if old := c.Unfinished[key]; old != "" && old != volume {
			c.Obsolete = append(c.Obsolete, old)
		}
		maps.DeleteFunc(c.Unfinished, func(_, other string) bool { return other == volume })
		c.Lose(volume) // if a state has it, somebody has deleted it
		c.Unfinished[key] = volume
	})
	return err
}

// storageFor activates the storage for the copy of a volume.
func (s *session) storageFor(ctx context.Context, o protocol.Offer) (*storage.Config, storage.Plugin, error) {
	config, plugin, err := s.guest.Catalog.Activate(ctx, o.Storage)
	if err == nil {
		err = checkHoldsCopy(config, s.guest.Kind, s.source == replica.Remote)
	}
	return config, plugin, err
}

// create allocates the copy of a volume, under the same name if that is free.
func (s *session) create(ctx context.Context, at *slot) error {
	catalog := s.guest.Catalog
	config, _, err := s.storageFor(ctx, at.Offer)
	if err != nil {
		return err
	}
	r := storage.Request{VMID: s.guest.VMID, Format: "raw", Bytes: at.Size, IsOverwritten: true, Chosen: func(name string) error { return s.claim(ctx, at.Key, at.Storage+":"+name) }}
	if formats, _ := catalog.Formats(config); slices.Contains(formats, at.Format) {
		r.Format = at.Format
	}
	same, name, err := volumes.NameFor(s.guest, at.Storage, strings.TrimSuffix(at.File, path.Ext(at.File)), r.Format)
	if err != nil {
		return err
	}
	taken, err := volumes.Exists(ctx, catalog, same)
	switch {
	case taken && guest.IsCloudInit(same): // which has a fixed name, and holds only generated data
		at.Placement.Volume, at.has = same, at.Size
		return s.claim(ctx, at.Key, same)
	case err == nil && !taken:
		r.Name = name
	}
	kept, err := volumes.FindKept(ctx, s.guest, at.Key)
	if err = cmp.Or(err, volumes.CheckRoomBeside(ctx, s.guest, config.ID, kept)); err != nil {
		return err
	}
	made, err := catalog.Alloc(ctx, at.Storage, r)
	if err != nil {
		return err
	}
	at.Placement.Volume, at.has = made.String(), at.Size
	at.Empty, _ = catalog.StartsZeroed(ctx, made.String()) // if not, it is compared
	s.note("created volume '%s' for %s", made, at.Key)
	if kept == "" || !at.Empty {
		return nil
	}
	at.Empty = false
	if err := volumes.Seed(ctx, s.node.Images, catalog, kept, at.Placement.Volume, at.Size); err != nil { // half a copy would leave the storage full
		return errors.Join(err, s.discardUnfinished(context.WithoutCancel(ctx), at.Key))
	}
	return nil
}

// discardUnfinished deletes the volume that a run has begun to fill for a key.
func (s *session) discardUnfinished(ctx context.Context, key string) error {
	_, err := s.update(ctx, func(_ *replica.Record, c *replica.Copy) {
		c.Obsolete = append(c.Obsolete, c.Unfinished[key])
		delete(c.Unfinished, key)
	})
	return cmp.Or(err, s.freeObsolete(ctx))
}

// keepDiverged renames the volumes that may hold writes from before a takeover, so that nothing
// overwrites or mistakes them. It returns what is left of the copy, and may be repeated.
func (s *session) keepDiverged(ctx context.Context) (replica.Copy, error) {
	r, err := replica.Read(view.Of(s.node.Tree), s.guest.VMID)
	if err == nil {
		err = s.checkSource(r)
	}
	own := r.Copies[s.node.Name]
	if err != nil || !own.Diverged {
		return own, err
	}
	if running, err := s.guest.Guest.Running(ctx, s.guest.VMID); err != nil || running {
		return own, errors.Join(err, fmt.Errorf("%s still runs on this node", s.guest.Name()))
	}
	if own.IsComplete() { // a newer copy may hold a part of an interrupted run
		if err := s.revert(ctx, own); err != nil {
			return own, err
		}
	}
	if own, err = s.update(ctx, func(r *replica.Record, c *replica.Copy) {
		drives.ReuseSuperseded(r, s.node.Name, c)
		if c.IsComplete() {
			c.State, c.Time = time.Unix(c.Time, 0).UTC().Format("20060102-150405"), 0
		}
	}); err != nil {
		return own, err
	}
	kept := map[string]string{} // by the old name
	for _, key := range slices.Sorted(maps.Keys(own.Disks)) {
		volume, err := volumes.Rename(ctx, s.guest, own.Disks[key].Volume, fmt.Sprintf("%d%s%s-%s", s.guest.VMID, replica.KeptMark, own.State, key))
		if err != nil {
			return own, fmt.Errorf("cannot keep '%s', which has writes from before the takeover: %w", own.Disks[key].Volume, err)
		}
		if volume != "" {
			kept[own.Disks[key].Volume] = volume
			s.note("keeping what the guest wrote to %s before the takeover as '%s'", key, volume)
		}
	}
	if err := errors.Join(s.renamePins(kept), s.trashGivenUp(ctx, own, kept)); err != nil {
		return own, err
	}
	return s.update(ctx, func(r *replica.Record, c *replica.Copy) {
		for _, old := range slices.Sorted(maps.Keys(kept)) {
			r.Keep(s.node.Name, kept[old])
			r.RenamePinned(s.node.Name, old, kept[old])
		}
		for _, older := range c.Older {
			for _, d := range older.Disks {
				if !slices.ContainsFunc(slices.Collect(maps.Values(c.Disks)), func(now replica.Disk) bool { return now.Volume == d.Volume }) {
					r.Keep(s.node.Name, d.Volume)
				}
			}
		}
		c.Diverged, c.RecoveredBy, c.Disks, c.State, c.Older, c.Damaged = false, "", nil, "", nil, ""
	})
}

// trashGivenUp gives each renamed volume an entry in the trash that never expires, if somebody has recovered the guest without it.
func (s *session) trashGivenUp(ctx context.Context, own replica.Copy, renamed map[string]string) error {
	if own.RecoveredBy == "" {
		return nil
	}
	for _, volume := range slices.Sorted(maps.Values(renamed)) {
		if err := s.guest.Catalog.KeepInTrash(ctx, volume, own.RecoveredBy); err != nil {
			return fmt.Errorf("cannot list '%s' in the trash: %w", volume, err)
		}
	}
	return nil
}
