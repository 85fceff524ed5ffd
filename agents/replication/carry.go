package replication

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"

	"etcpve/agents/kit/guests/replica"
	"etcpve/agents/replication/blocks"
	"etcpve/agents/replication/protocol"
	"etcpve/agents/replication/volumes"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/render"
)

// A copy that comes in blocks has only the guest's current state. Before the guest migrates to it, a run
// gives it the guest's snapshots: its journal leads through each of them, and then back to the present.

// A waypoint is a place in a journal at which the volume has the content of a snapshot.
type waypoint struct {
	Snapshot string `json:"snapshot"`
	Offset   int64  `json:"offset"`
}

// canReadSnapshots reports whether the storage of a volume lets this node read its snapshots.
func (s *source) canReadSnapshots(volume string) bool {
	can, _ := s.guest.Catalog.Can("copy", volume, "any") // an unknown volume has none
	return can
}

// snapshotsToCarry returns the guest's snapshots that this run gives the copy of a volume, the oldest first.
func (s *source) snapshotsToCarry(ctx context.Context, v *volume) []string {
	d := replica.Disk{Source: v.drive.Volume, Size: v.size, Carried: v.placement.Carried, TakesSnapshots: v.placement.TakesSnapshots && s.canReadSnapshots(v.drive.Volume)}
	if !s.pass.Prepares || v.access == streamed || !v.placement.Journaled || !d.CanGetSnapshots(s.config) {
		return nil
	}
	names := slices.DeleteFunc(replica.OldestFirst(replica.SnapshotsOf(s.config, d.Source)), func(name string) bool { _, has := d.Carried[name]; return has })
	if slices.ContainsFunc(names, func(name string) bool { return volumes.LacksSnapshot(ctx, s.guest.Catalog, d.Source, name) }) {
		return nil // the volume can still be sent whole
	}
	return names
}

// carrySnapshots sends how each snapshot differs from the one before it. The first is compared with the copy.
func (s *source) carrySnapshots(ctx context.Context, v *volume) error {
	for _, name := range v.carrying {
		before := s.sent
		err := s.upload(ctx, v, encoded(func(ctx context.Context, to replica.Sink) error { return s.compareSnapshot(ctx, v, name, to) }))
		if err == nil {
			_, err = s.link.Ask(protocol.Request{Ask: protocol.AskSnapshot, Key: v.drive.Key, Snapshot: name})
		}
		if err != nil {
			return fmt.Errorf("snapshot '%s': %w", name, err)
		}
		s.say("sent %s for the snapshot '%s' of '%s'", render.Bytes(float64(s.sent-before), 1), name, v.drive.Volume)
	}
	return nil
}

// compareSnapshot takes a snapshot from before a resize to end in zeros.
func (s *source) compareSnapshot(ctx context.Context, v *volume, name string, to replica.Sink) error {
	from, err := volumes.OpenReader(ctx, s.node.Images, s.guest.Catalog, v.drive.Volume, name)
	if err != nil {
		return err
	}
	defer from.Close()
	length, err := from.Length()
	if err == nil && length >= v.size+rounding {
		err = errors.New("it is larger than the volume is now")
	}
	if err == nil {
		err = blocks.Copy(ctx, v.differing(to), from, min(length, v.size))
	}
	if err != nil || length >= v.size {
		return err
	}
	return v.differing(to).ZeroAt(length, v.size-length)
}

// placeSnapshots finds which of the snapshots that the copy d has are still those of the guest.
func (s *session) placeSnapshots(at *slot, d replica.Disk) {
	at.TakesSnapshots, _ = s.guest.Catalog.Can("snapshot", at.Placement.Volume, "") // the volume has just been found
	if at.Journaled = at.complete; !at.complete {
		return
	}
	at.Carried = map[string]int64{}
	for name, taken := range d.Carried {
		if now, exists := at.GuestSnapshots[name]; exists && now == taken && d.Source == at.Offer.Volume && !at.modified {
			at.Carried[name] = taken
		} else {
			at.stale = append(at.stale, name)
		}
	}
}

// noteWaypoint marks the present end of a journal as the content of a snapshot.
func (s *session) noteWaypoint(at *slot, name string) error {
	p, err := s.loadPending()
	j, begun := p.Journals[at.Placement.Volume]
	taken, isOffered := at.GuestSnapshots[name]
	if err != nil || !begun || !isOffered || s.resumes {
		return errors.Join(err, fmt.Errorf("'%s' cannot take the snapshot '%s' now", at.Placement.Volume, name))
	}
	info, err := os.Stat(j.Path)
	if err != nil {
		return err
	}
	j.Waypoints = append(j.Waypoints, waypoint{name, info.Size()})
	p.Journals[at.Placement.Volume], at.Carried[name] = j, taken
	at.stale = slices.DeleteFunc(at.stale, func(other string) bool { return other == name })
	return s.savePending(p)
}

// passWaypoints applies a journal up to its last snapshot, and notes its progress after each.
func (k *keeper) passWaypoints(ctx context.Context, p pending, volume string) error {
	j := p.Journals[volume]
	for _, name := range j.Stale {
		_ = k.guest.Catalog.DeleteSnapshot(ctx, volume, name) // storages do not tell a missing one from other failures
	}
	for len(j.Waypoints) > 0 {
		w := j.Waypoints[0]
		err := k.applyJournal(ctx, volume, j, w.Offset)
		if err == nil {
			err = k.takeSnapshot(ctx, volume, w.Snapshot)
		}
		if err != nil {
			return err
		}
		j.Applied, j.Waypoints = w.Offset, j.Waypoints[1:]
		p.Journals[volume] = j
		if err := k.savePending(p); err != nil {
			return err
		}
	}
	return ctx.Err()
}

// takeSnapshot takes a snapshot out of the record if the storage refuses it: the copy has to reach the
// end of its journal all the same.
func (k *keeper) takeSnapshot(ctx context.Context, volume, name string) error {
	_ = k.guest.Catalog.DeleteSnapshot(ctx, volume, name) // an earlier one of that name, if there is any
	err := k.guest.Catalog.Snapshot(ctx, volume, name)
	if err == nil || ctx.Err() != nil {
		return err
	}
	k.note("cannot give '%s' the snapshot '%s': %s", volume, name, err)
	_, err = replica.Update(ctx, k.node.Tree, k.guest.VMID, func(r *replica.Record) error {
		for _, d := range r.Copies[k.node.Name].Disks {
			if d.Volume == volume {
				delete(d.Carried, name)
			}
		}
		return nil
	})
	return err
}

// dropCarried deletes the snapshots of a copy that the guest's configuration lacks after a takeover. Their
// names could not be used again.
func (k *keeper) dropCarried(ctx context.Context, own replica.Copy, c *guest.Config) (err error) {
	for _, d := range own.Disks {
		listed := replica.SnapshotsOf(c, d.Volume)
		for name := range d.Carried {
			if _, stays := listed[name]; !stays && err == nil {
				err = k.alter(own.State, d.Volume, func() error {
					_ = k.guest.Catalog.DeleteSnapshot(ctx, d.Volume, name) // an earlier attempt may have done that
					return ctx.Err()
				})
			}
		}
	}
	return err
}
