package replication

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"path"
	"slices"
	"strings"

	"etcpve/agents/kit/guests/replica"
	"etcpve/agents/replication/protocol"
	"etcpve/agents/replication/volumes"
	"etcpve/agents/storage"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/view"
)

// sendStreams sends the snapshots of a volume that follow base, one after the other, up to that of the run.
func (s *source) sendStreams(ctx context.Context, v *volume, base, state string) (err error) {
	at, r := s.guest.Catalog.Replicator(v.drive.Volume)
	if v.snapshots, err = volumes.Snapshots(ctx, s.guest.Catalog, v.drive.Volume); err != nil {
		return err
	}
	names := volumes.Names(v.snapshots)
	for _, name := range names[slices.Index(names, base)+1:] {
		q := protocol.Request{Ask: protocol.AskStream, Key: v.drive.Key, Base: base, Snapshot: name}
		if err := s.uploadFor(ctx, q, func(ctx context.Context, to io.Writer) error {
			return r.SendSnapshot(ctx, at.Config, at.Volume, q.Base, name, to)
		}); err != nil {
			return fmt.Errorf("snapshot '%s': %w", name, err)
		}
		if base = name; name == state {
			return nil
		}
	}
	return fmt.Errorf("the snapshot '%s' has disappeared", state)
}

// common returns the snapshots of a volume of this node that the source has too, in the source's order.
func (s *session) common(ctx context.Context, volume string, o protocol.Offer) ([]string, error) {
	if !strings.HasPrefix(volume, o.Storage+":") {
		return nil, nil
	}
	own, err := volumes.Snapshots(ctx, s.guest.Catalog, volume)
	if err != nil || len(own) == 0 {
		return nil, err
	}
	if users, err := s.guest.Catalog.Users(ctx, volume); err != nil || users.Others {
		return nil, errors.Join(err, fmt.Errorf("another guest uses the copy '%s'", volume))
	}
	return volumes.Names(slices.DeleteFunc(slices.Clone(o.Snapshots), func(id storage.SnapshotID) bool { return !slices.Contains(own, id) })), nil
}

// placeStream finds a volume that shares a snapshot with the source's, or else the name for a new one.
func (s *session) placeStream(ctx context.Context, at *slot, own replica.Copy, d replica.Disk) error {
	same, _, err := volumes.NameFor(s.guest, at.Storage, strings.TrimSuffix(at.File, path.Ext(at.File)), at.Format)
	if err != nil {
		return err
	}
	for _, volume := range []string{d.Volume, own.Unfinished[at.Key], same} {
		common, err := s.common(ctx, volume, at.Offer)
		if err != nil {
			return err
		}
		_, r := s.guest.Catalog.Replicator(volume)
		switch {
		case len(common) == 0:
		case volume == d.Volume && slices.Contains(common, own.State):
			at.Placement = protocol.Placement{Volume: volume, Base: own.State}
			return nil
		case volume == d.Volume && r.IsLinear(): // an older base would destroy the complete copy
		case volume == d.Volume || volume == own.Unfinished[at.Key]:
			at.Placement = protocol.Placement{Volume: volume, Base: common[len(common)-1]}
			return nil
		case s.isEarlierCopy(ctx, volume, common[len(common)-1]):
			s.note("continuing the copy '%s', which an earlier job has made", volume)
			at.Placement = protocol.Placement{Volume: volume, Base: common[len(common)-1]}
			return s.claim(ctx, at.Key, volume)
		}
	}
	if at.Placement.Volume, err = s.freeName(ctx, at.Offer, same); err != nil {
		return err
	}
	at.Empty = true
	if err := s.claim(ctx, at.Key, at.Placement.Volume); err != nil {
		return err
	}
	return s.seedStream(ctx, at)
}

// isEarlierCopy reports whether a volume that the record does not list is the copy that an earlier job
// has left at the snapshot base. One with a newer snapshot of the guest has been in use since.
func (s *session) isEarlierCopy(ctx context.Context, volume, base string) bool {
	r, e1 := replica.Read(view.Of(s.node.Tree), s.guest.VMID)
	snapshots, e2 := volumes.Snapshots(ctx, s.guest.Catalog, volume)
	own, names := r.Copies[s.node.Name], volumes.Names(snapshots)
	isOfGuest := func(name string) bool { return !strings.HasPrefix(name, storage.ReplicationPrefix) }
	return e1 == nil && e2 == nil && !slices.Contains(slices.Concat(own.Volumes(), own.Obsolete, r.Kept[s.node.Name]), volume) &&
		!isOfGuest(base) && !slices.ContainsFunc(names[slices.Index(names, base)+1:], isOfGuest)
}

// freeName returns a volume ID that neither exists nor is promised to another volume, preferably same.
func (s *session) freeName(ctx context.Context, o protocol.Offer, same string) (string, error) {
	config, _, err := s.storageFor(ctx, o)
	if err != nil {
		return "", err
	}
	all, err := s.guest.Catalog.ListImages(ctx, config, s.guest.VMID)
	var taken []string
	for _, i := range all {
		taken = append(taken, path.Base(i.Name))
	}
	for _, other := range s.slots {
		_, name, _ := strings.Cut(other.Placement.Volume, ":")
		taken = append(taken, path.Base(name))
	}
	if _, name, _ := strings.Cut(same, ":"); err != nil || !slices.Contains(taken, path.Base(name)) {
		return same, err
	}
	if guest.IsCloudInit(same) { // which has a fixed name, and holds only generated data
		return same, s.guest.Catalog.Free(ctx, same)
	}
	prefix, _, _ := strings.Cut(o.File, "-")
	stem, err := storage.FreeName(prefix, s.guest.VMID, "", taken)
	if err != nil {
		return "", err
	}
	volume, _, err := volumes.NameFor(s.guest, o.Storage, stem, o.Format)
	return volume, err
}

// seedStream fills a new volume with the snapshots that the source shares with the volume on which
// the guest ran here before a takeover.
func (s *session) seedStream(ctx context.Context, at *slot) error {
	record, err := replica.Read(view.Of(s.node.Tree), s.guest.VMID)
	if err != nil {
		return err
	}
	for _, kept := range slices.Backward(record.Kept[s.node.Name]) {
		common, _ := s.common(ctx, kept, at.Offer) // if it cannot be used, all is sent
		from, r := s.guest.Catalog.Replicator(kept)
		to, _ := s.guest.Catalog.Replicator(at.Placement.Volume)
		for _, name := range common {
			if err := volumes.CopySnapshot(ctx, r, from, to, at.Base, name); err != nil {
				return fmt.Errorf("cannot copy '%s', which is kept from before the takeover (delete it with 'pvesm free' if space is short): %w", kept, err)
			}
			at.Base, at.Empty = name, false
		}
		if len(common) > 0 {
			return nil
		}
	}
	return nil
}

// receiveStream adds a snapshot to a volume of the copy. The snapshot of the complete copy stays.
func (s *session) receiveStream(ctx context.Context, at *slot, base, name string) error {
	to, r := s.guest.Catalog.Replicator(at.Placement.Volume)
	if r == nil || base != at.Base || strings.ContainsAny(name, "/@") || name == "" {
		return fmt.Errorf("'%s' cannot take the snapshot '%s' on top of '%s'", at.Placement.Volume, name, base)
	}
	if base != "" {
		own, err := volumes.Snapshots(ctx, s.guest.Catalog, at.Placement.Volume)
		if err == nil && name != base && slices.Contains(volumes.Names(own), name) { // of an interrupted run, or another one of that name
			err = s.guest.Catalog.DeleteSnapshot(ctx, at.Placement.Volume, name)
		}
		if err != nil {
			return err
		}
	}
	from := s.conn.Reader(math.MaxInt64)
	if err := r.ReceiveSnapshot(ctx, to.Config, to.Volume, base, name, from); err != nil {
		return fmt.Errorf("cannot store the data for '%s': %w", at.Placement.Volume, err)
	}
	at.Base = name
	_, err := io.Copy(io.Discard, from) // the stream's end
	return err
}

// revert gives the streamed volumes of a complete copy the content of its state, and deletes the
// snapshots that their sources did not have then, except for those of older states. It may be repeated.
func (k *keeper) revert(ctx context.Context, own replica.Copy) error {
	record, err := replica.Read(view.Of(k.node.Tree), k.guest.VMID)
	if err != nil {
		return err
	}
	isPinned := func(name string) bool { return record.Pins(k.node.Name, name) }
	for _, d := range own.Disks {
		at, r := k.guest.Catalog.Replicator(d.Volume)
		if r != nil && len(d.Snapshots) == 0 && !own.Diverged {
			_ = volumes.DeleteJobSnapshots(ctx, k.guest, d.Volume, own.Job, isPinned) // the next run tries again
		}
		if r == nil || !slices.Contains(d.Snapshots, own.State) {
			continue
		}
		err := at.Activate(ctx)
		if err == nil {
			err = r.Revert(ctx, at.Config, at.Volume, own.State)
		}
		all, e := volumes.Snapshots(ctx, k.guest.Catalog, d.Volume)
		for _, name := range volumes.Names(all) {
			isState := slices.ContainsFunc(own.States(), func(o replica.OlderState) bool { return o.State == name })
			if err == nil && !isState && !isPinned(name) && !slices.Contains(d.Snapshots, name) {
				err = k.guest.Catalog.DeleteSnapshot(ctx, d.Volume, name)
			}
		}
		if err = errors.Join(err, e); err != nil {
			return fmt.Errorf("cannot return the copy '%s' to its snapshot '%s': %w", d.Volume, own.State, err)
		}
	}
	return nil
}
