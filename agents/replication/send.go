package replication

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"etcpve/agents/guest/job"
	"etcpve/agents/kit/guests/replica"
	"etcpve/agents/replication/blocks"
	"etcpve/agents/replication/drives"
	"etcpve/agents/replication/protocol"
	"etcpve/agents/replication/steps"
	"etcpve/agents/replication/volumes"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/render"
	"etcpve/cfs/format/view"
)

// Prepare connects to the target, which makes room for each volume.
func (s *source) Prepare(ctx context.Context) (received map[string]string, err error) {
	q := protocol.Request{Ask: protocol.AskPrepare, Job: s.job.ID, VMID: s.job.VMID, Migration: s.lock != "", Pin: s.pass.Prepares}
	q.Resume = !s.pass.Prepares || len(s.config.Snapshots) == 0 // a journal that leads to a snapshot is of no use to another run
	for _, name := range slices.Sorted(maps.Keys(s.volumes)) {
		at, err := s.guest.Catalog.Locate(name)
		if err != nil {
			return nil, err
		}
		v := s.volumes[name]
		q.Offers = append(q.Offers, protocol.Offer{Key: v.drive.Key, Volume: name, Storage: cmp.Or(s.job.ForDisk(v.drive.Key, s.copied).Storage, at.ID.Storage), File: at.Volume.File, Format: at.Volume.Format, Size: v.size,
			UnexplainedSize: v.unexplainedSize, Streamed: v.access == streamed, Snapshots: v.snapshots, GuestSnapshots: replica.SnapshotsOf(s.config, name)})
	}
	if s.link, err = s.connect(ctx); err != nil {
		return nil, err
	}
	a, err := s.link.Ask(q)
	received = map[string]string{}
	for name, v := range s.volumes {
		v.placement = a.Placements[v.drive.Key]
		if v.carrying = s.snapshotsToCarry(ctx, v); len(v.carrying) == 0 { // else the volume is compared with the last snapshot
			received[name] = v.placement.Base
		}
	}
	storages, e := view.Of(s.node.Tree).Storages()
	if err = errors.Join(err, e); err != nil {
		return nil, err
	}
	for _, name := range drives.LostSnapshots(s.config, storages, func(volume, name string) bool {
		v := s.volumes[volume]
		return v != nil && slices.Contains(slices.Concat(volumes.Names(v.snapshots), v.carrying, slices.Collect(maps.Keys(v.placement.Carried))), name)
	}) {
		s.omitted = append(s.omitted, "snapshot "+name+": the copy has only the current state")
	}
	for _, omitted := range s.omitted {
		s.say("not replicated: %s", omitted)
	}
	return received, err
}

// fetchHashes gets the hashes of the copy's blocks.
func (s *source) fetchHashes(v *volume) (err error) {
	if v.hashes, err = volumes.TempFile(string(s.store)); err != nil || v.placement.Empty {
		return err
	}
	return s.link.Download(protocol.Request{Ask: protocol.AskHashes, Key: v.drive.Key}, (v.size/replica.BlockSize+1)*blocks.HashLength, func(from io.Reader) error {
		_, err := io.Copy(v.hashes, from)
		return err
	})
}

// differing passes on the blocks of a volume that its copy lacks.
func (v *volume) differing(to replica.Sink) replica.Sink {
	return blocks.Filter{Hashes: v.hashes, Length: v.size, To: to}
}

// compare reads a volume, or a snapshot of it, and passes on what differs from its copy.
func (s *source) compare(ctx context.Context, v *volume, snapshot string, to replica.Sink) error {
	from, err := volumes.OpenReader(ctx, s.node.Images, s.guest.Catalog, v.drive.Volume, snapshot)
	if err != nil {
		return err
	}
	return errors.Join(blocks.Copy(ctx, v.differing(to), from, v.size), from.Close())
}

// upload sends the changes that write produces.
func (s *source) upload(ctx context.Context, v *volume, write func(context.Context, io.Writer) error) error {
	return s.uploadFor(ctx, protocol.Request{Ask: protocol.AskBlocks, Key: v.drive.Key}, write)
}

func (s *source) uploadFor(ctx context.Context, q protocol.Request, write func(context.Context, io.Writer) error) error {
	rate, _ := strconv.ParseFloat(s.job.Rate, 64) // none is no limit
	sent, err := s.link.Upload(ctx, q, int64(rate*1e6), write)
	s.sent += sent
	return err
}

// encoded turns the producer of blocks into one of a stream.
func encoded(produce func(context.Context, replica.Sink) error) func(context.Context, io.Writer) error {
	return func(ctx context.Context, to io.Writer) error {
		e := blocks.NewEncoder(to)
		if err := produce(ctx, e); err != nil {
			return err
		}
		return e.Flush()
	}
}

// sendAhead sends the spooled volumes while the guest still writes to them, so that the spool only
// gets what changes meanwhile.
func (s *source) sendAhead(ctx context.Context) error {
	for _, name := range s.having(spooled) {
		v := s.volumes[name]
		s.say("pre-copying '%s' while the guest is running", name)
		if err := s.upload(ctx, v, encoded(func(ctx context.Context, to replica.Sink) error { return s.compare(ctx, v, "", v.unreceived(to)) })); err != nil {
			return fmt.Errorf("volume '%s': %w", name, err)
		}
	}
	return nil
}

func (s *source) fillSpool(ctx context.Context, v *volume) (err error) {
	if v.spool, err = volumes.TempFile(s.node.scratchDir(s.job.VMID, v.drive.Volume)); err != nil {
		return err
	}
	return encoded(func(ctx context.Context, to replica.Sink) error { return s.compare(ctx, v, "", to) })(ctx, v.spool)
}

// Send transfers a volume as it was at the moment.
func (s *source) Send(ctx context.Context, name, base, state string) error {
	v, before, began := s.volumes[name], s.sent, time.Now()
	read, how := s.read, "the changed blocks"
	if base != "" && v.hashes != nil {
		read, how = s.readAndVerify, "the changed blocks, and all others were compared"
	}
	write := encoded(func(ctx context.Context, to replica.Sink) error { return read(ctx, v, base, state, v.unreceived(to)) })
	if v.access == spooled {
		write = func(_ context.Context, to io.Writer) error {
			_, err := io.Copy(to, io.NewSectionReader(v.spool, 0, 1<<62))
			return err
		}
	}
	var err error
	if v.access == streamed {
		how, err = "the changes between snapshots", s.sendStreams(ctx, v, base, state)
	} else {
		err = s.upload(ctx, v, write)
	}
	if err != nil {
		return err
	}
	if base == "" && v.placement.Empty {
		how = "all data"
	} else if base == "" {
		how = "the blocks whose hashes differ"
	}
	s.say("sent %s in %.2f seconds to '%s' (%s)", render.Bytes(float64(s.sent-before), 1), time.Since(began).Seconds(), v.placement.Volume, how)
	return nil
}

func (s *source) read(ctx context.Context, v *volume, base, state string, to replica.Sink) (err error) {
	name := v.drive.Volume
	switch {
	case v.access == tracked && base == "":
		return s.tracker.Read(ctx, name, "", v.differing(to))
	case v.access == tracked:
		return s.tracker.Read(ctx, name, base, to)
	case v.access == snapshotted:
		return s.compare(ctx, v, state, to)
	case base == "":
		err = s.compare(ctx, v, "", to)
	case !slices.Contains(s.store.Marks(name, v.stamp).Clean, base):
		err = s.readSavedChanges(ctx, v, base, to)
	}
	if err == nil && volumes.Stamp(s.guest.Catalog, name) != v.stamp {
		err = errors.New("another program has written to the volume while it was copied")
	}
	return err
}

// readAndVerify passes on all blocks that differ from the copy, and counts those that the guest has not
// written since base.
func (s *source) readAndVerify(ctx context.Context, v *volume, base, state string, to replica.Sink) error {
	changed := blocks.NewChangeSet(v.size)
	if err := s.read(ctx, v, base, state, changed); err != nil {
		return err
	}
	return s.read(ctx, v, "", state, changed.CountOthers(to, &v.unexplainedBytes))
}

// readSavedChanges passes on what the guest had written when it was stopped.
func (s *source) readSavedChanges(ctx context.Context, v *volume, base string, to replica.Sink) error {
	from, err := volumes.OpenReader(ctx, s.node.Images, s.guest.Catalog, v.drive.Volume, "")
	if err != nil {
		return err
	}
	err = blocks.CopyExtents(ctx, to, from, v.size, func(tell func(offset, length int64) error) error {
		return s.node.Images.Changes(ctx, s.store.Bitmaps(v.drive.Volume), base, tell)
	}, nil)
	if err != nil && ctx.Err() == nil {
		_ = s.store.SaveMarks(v.drive.Volume, replica.Marks{}) // the bitmaps may be damaged: the next run compares instead
	}
	return errors.Join(err, from.Close())
}

// Commit lets go of the guest, and has the target record and apply the new state.
func (s *source) Commit(ctx context.Context, state string) error {
	s.release(ctx)
	if err := s.setAsideDifferingCopies(ctx); err != nil {
		return err
	}
	c := &replica.Copy{Job: s.job.ID, Time: s.moment.Unix(), State: state, Disks: map[string]replica.Disk{}, Omitted: s.omitted}
	for name, v := range s.volumes {
		c.Disks[v.drive.Key] = replica.Disk{Volume: v.placement.Volume, Source: name, Line: drives.LineOf(v.drive, v.placement.Volume),
			TakesSnapshots: v.placement.TakesSnapshots && s.canReadSnapshots(name),
			Snapshots: slices.DeleteFunc(volumes.Names(v.snapshots), func(name string) bool {
				return v.access == streamed && name != state && strings.HasPrefix(name, steps.StatePrefix(s.job.ID))
			})}
	}
	if s.synchronizer != nil && s.synchronizer.mirror != nil {
		return s.synchronizer.commit(ctx, s, c)
	}
	q := protocol.Request{Ask: protocol.AskCommit, Copy: c}
	if !s.job.Sync { // a mirror writes no undo logs
		q.Keep = s.job.Keep
	}
	_, err := s.link.Ask(q)
	return err
}

// errCopyDiffers ends a run whose comparison has found damage.
var errCopyDiffers = errors.New("the copy differs where the guest has written nothing")

// setAsideDifferingCopies has the target keep the volumes that differ where the guest has written nothing.
// Either side may be the damaged one, so such a volume is never overwritten.
func (s *source) setAsideDifferingCopies(ctx context.Context) error {
	q, size := protocol.Request{Ask: protocol.AskSetAside}, int64(0)
	for _, v := range s.volumes {
		if v.unexplainedBytes > 0 {
			q.SetAside, size = append(q.SetAside, v.placement.Volume), size+v.unexplainedBytes
		}
	}
	if size == 0 {
		return nil
	}
	if _, err := s.link.Ask(q); err != nil {
		return err
	}
	slices.Sort(q.SetAside)
	text := fmt.Sprintf("the copy on node '%s' differed in %s that the guest had not written; that node keeps '%s', and gets a new copy",
		s.job.Target, render.Bytes(float64(size), 1), strings.Join(q.SetAside, "', '"))
	s.say("%s", text)
	s.node.NotifyAboutJob(ctx, "warning", s.job.ID, fmt.Sprintf("Replication Job: '%s' has found damaged data", s.job.ID), s.guest.Name()+": "+text+
		".\n\nEither the guest's disk or the kept copy is damaged. Check the guest's data and the storages of both nodes before you delete the kept copy.\n")
	return errCopyDiffers
}

// Purge has the target delete its copy, if this job has made one.
func (s *source) Purge(ctx context.Context) error {
	v := view.Of(s.node.Tree)
	r, e1 := replica.Read(v, s.job.VMID)
	jobs, e2 := replica.ReadJobs(v)
	c := r.Copies[s.job.Target]
	if err := errors.Join(e1, e2); err != nil || s.job.Target == s.node.Name || c.IsEmpty() {
		return err
	}
	other, _ := replica.To(jobs.Of(s.job.VMID, s.node.Name, r), s.job.Target)
	if owner := cmp.Or(other.ID, c.Job, s.job.ID); owner != s.job.ID {
		s.say("the copy on node '%s' stays, because it belongs to job %s", s.job.Target, owner)
		return nil
	}
	err := s.checkOriginals(ctx, c)
	if err != nil {
		return err
	}
	if s.link, err = protocol.Dial(ctx, s.node.tunnel(), s.job.Target, s.say); err != nil {
		return fmt.Errorf("%w; if that node is gone for good, remove the job with 'pvesr delete %s --force'", err, s.job.ID)
	}
	_, err = s.link.Ask(protocol.Request{Ask: protocol.AskPurge, Job: s.job.ID, VMID: s.job.VMID})
	return err
}

// checkOriginals refuses to give up a copy while the guest lacks one of the volumes that it was made from.
func (s *source) checkOriginals(ctx context.Context, c replica.Copy) error {
	named := job.VolumesOf(s.config)
	for _, d := range c.Disks {
		if !named[d.Source] || guest.IsCloudInit(d.Source) {
			continue
		}
		if err := volumes.MustExist(ctx, s.guest.Catalog, d.Source); err != nil {
			return fmt.Errorf("the copy on node '%s' may be the only one left (%w); remove the job with 'pvesr delete %s --keep'", s.job.Target, err, s.job.ID)
		}
	}
	return nil
}
