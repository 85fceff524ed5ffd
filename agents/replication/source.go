package replication

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"etcpve/agents/guest/job"
	"etcpve/agents/kit/guests/replica"
	"etcpve/agents/replication/drives"
	"etcpve/agents/replication/protocol"
	"etcpve/agents/replication/schedule"
	"etcpve/agents/replication/steps"
	"etcpve/agents/replication/volumes"
	"etcpve/agents/storage"
	"etcpve/agents/storage/image"
	"etcpve/agents/storage/subvolumes"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/format/section"
	"etcpve/cfs/format/view"
)

// An access is the way in which a volume is read as it was at one moment.
type access int

const (
	closed      access = iota // nobody writes to it
	tracked                   // the running guest holds the moment, and knows what it has changed
	snapshotted               // a running guest has it, and its storage takes a snapshot
	spooled                   // a running guest has it: its differences go to a local file while it is frozen
	streamed                  // its storage takes a snapshot, and sends the changes since an earlier one
)

// A volume is one that a run copies.
type volume struct {
	drive  guest.Volume
	access access
	size   int64
	marks  []string      // of a tracked volume
	stamp  replica.Stamp // of a closed volume, when the run began

	unexplainedSize *int64 // as in its offer

	isOpen    bool                 // by the running guest
	snapshots []storage.SnapshotID // of a streamed volume
	carrying  []string             // the guest's snapshots that the run gives the copy of any other volume

	placement protocol.Placement
	hashes    *os.File // of the copy's blocks, if the volume is compared
	received  *os.File // the hashes of what an interrupted run has sent
	spool     *os.File

	unexplainedBytes int64 // that differ from the copy although the guest has not written them
}

// A source is this node's part of a run. It is the run's Source, and its way to the Target.
type source struct {
	purpose
	node    Node
	job     Job
	guest   job.Job
	kind    Kind
	store   replica.Store
	say     Say
	pid     int
	tracker replica.Tracker // nil unless the guest runs and tracks its writes

	volumes map[string]*volume
	config  *guest.Config
	omitted []string
	link    *protocol.Link
	moment  time.Time
	sent    int64

	record   replica.Record
	copied   replica.Copy // on the target, before the run
	verified bool         // the run compares all volumes that come in blocks
}

// sync is the Sync of the node's scheduler.
func (n Node) sync(ctx context.Context, j Job, now int64, say Say) (schedule.Outcome, error) {
	done, err := n.replicate(ctx, j, now, say, purpose{})
	if guest := n.guest(j.Kind, j.VMID); err != nil && ctx.Err() == nil {
		_ = guest.RecordVolumeFaults(ctx, guest.FindVolumeFaults(ctx)) // the periodic check does that too
	}
	return done, explainInterruption(ctx, err)
}

// explainInterruption makes a postponement of the error of a run that was told to end.
func explainInterruption(ctx context.Context, err error) error {
	if cause := context.Cause(ctx); err != nil && errors.Is(cause, replica.ErrBusy) {
		err = schedule.Postponed(cause)
	} else if err != nil && cause != nil {
		err = schedule.Postponed(errors.New("the run was cancelled"))
	}
	return err
}

// A purpose is what a migration asks of a run. That of a scheduled run is zero.
type purpose struct {
	lock string // that the caller has put on the guest
	pass replica.Pass

	synchronizer *synchronizer // whose mirror the run begins; nil for any other run

	remote *RemoteTarget // nil within the cluster
}

// replicate runs a job while nobody else works on its guest. If that sets a volume of the copy aside, a second run replaces it.
func (n Node) replicate(ctx context.Context, j Job, now int64, say Say, p purpose) (schedule.Outcome, error) {
	done, err := n.replicateOnce(ctx, j, now, say, p)
	if errors.Is(err, errCopyDiffers) {
		return n.replicateOnce(ctx, j, max(now+1, time.Now().Unix()), say, p)
	}
	return done, err
}

func (n Node) replicateOnce(ctx context.Context, j Job, now int64, say Say, p purpose) (done schedule.Outcome, err error) {
	s := &source{purpose: p, node: n, job: j, guest: n.guest(j.Kind, j.VMID), kind: n.Kinds[j.Kind], store: n.store(j.VMID), say: say, volumes: map[string]*volume{}}
	if err := n.endOrphanedMirror(ctx, j.VMID); err != nil {
		return done, err
	}
	if err := n.release(ctx, j.VMID); err != nil {
		return done, err
	}
	if s.record, err = replica.Read(view.Of(n.Tree), j.VMID); err != nil {
		return done, err
	}
	if s.copied = s.record.Copies[j.Target]; j.Remove == "full" {
		s.record.TrimPinned(j.ID, 0)
	}
	now = max(now, replica.StateTime(s.copied.State)+1) // no name of a state is used twice
	cancel := func() {}
	if p.synchronizer == nil { // whose connection outlives the run
		ctx, cancel = context.WithCancel(ctx)
	}
	defer func() {
		cancel()
		s.closeFiles()
		err = errors.Join(err, n.release(ctx, j.VMID))
	}()
	names, err := s.open(ctx)
	if err != nil {
		return done, err
	}
	run := steps.Run{Job: j, Volumes: names, PID: s.pid, Source: s, Target: s, Say: say, Drop: func() error {
		if p.remote != nil {
			return nil // the job is in another file
		}
		return replica.EditJobs(ctx, n.Tree, func(file *section.Document) error { return file.Remove(j.ID) })
	}}
	done, err = run.Do(ctx, now)
	done.Sent, done.Verified = s.sent, s.verified
	return done, err
}

// open finds the guest's volumes, and how each is read.
func (s *source) open(ctx context.Context) (names []string, err error) {
	c, err := s.guest.Load(ctx, s.job.VMID)
	if err != nil {
		return nil, err
	}
	if lock := c.Main.Get("lock"); lock != s.lock && !replica.SharesGuest(lock) {
		return nil, schedule.Postponed(fmt.Errorf("%s is locked (%s)", s.guest.Name(), lock))
	}
	selection, err := s.choose(c)
	if err == nil && len(selection.Drives) == 0 {
		err = errNoLocalVolume
		if drives.AwaitsAllocation(c) {
			err = schedule.Postponed(errors.New("the guest's volumes are not allocated yet"))
		}
	}
	if err != nil && s.job.Remove == "" {
		return nil, err
	}
	open, err := s.observeGuest(ctx)
	if err != nil {
		return nil, err
	}
	s.config, s.omitted = c, selection.Omitted
	for _, drive := range selection.Drives {
		v, err := s.openVolume(ctx, drive, open)
		if err == nil {
			err = s.checkSize(ctx, v)
		}
		if err != nil && s.job.Remove == "" {
			return nil, fmt.Errorf("%s: %w", drive.Key, err)
		}
		s.volumes[drive.Volume], names = v, append(names, drive.Volume)
	}
	return names, s.noteReturnedVolumes(ctx)
}

// noteReturnedVolumes clears the fault of the lost volumes that are back with their data, as after a late mount.
func (s *source) noteReturnedVolumes(ctx context.Context) error {
	returned := map[string]replica.SourceFault{}
	for name := range s.volumes {
		if s.copied.DiskOf(name).SourceFault != replica.Lost {
			continue
		}
		if states, _ := s.Snapshots(ctx, name); slices.Contains(states, s.copied.State) {
			returned[name] = ""
		}
	}
	return s.guest.RecordVolumeFaults(ctx, returned)
}

// choose returns what is replicated of the guest.
func (s *source) choose(c *guest.Config) (drives.Selection, error) {
	return selectDrives(view.Of(s.node.Tree), s.guest.Catalog, c, s.job.Job, s.remote != nil)
}

// observeGuest returns the volumes that the guest has open.
func (s *source) observeGuest(ctx context.Context) (map[string]replica.Tracked, error) {
	if running, err := s.guest.Running(ctx, s.job.VMID); err != nil || !running {
		return nil, err
	}
	if s.pid = s.kind.PID(s.guest); s.kind.Track != nil {
		s.tracker = s.kind.Track(s.guest, !s.job.NoFreeze, func(volume string) string { return s.node.scratchDir(s.job.VMID, volume) }, s.say)
		return s.tracker.Volumes(ctx)
	}
	devices, err := s.guest.Guest.Devices(ctx, s.job.VMID)
	open := map[string]replica.Tracked{}
	for _, volume := range devices {
		open[volume] = replica.Tracked{}
	}
	return open, err
}

func (s *source) openVolume(ctx context.Context, drive guest.Volume, open map[string]replica.Tracked) (v *volume, err error) {
	v = &volume{drive: drive}
	if s.job.Sync {
		_ = volumes.DeleteJobSnapshots(ctx, s.guest, drive.Volume, s.job.ID, s.isPinned) // the next run tries again
	}
	t, isOpen := open[drive.Volume]
	canSnapshot, _ := s.guest.Catalog.Can("snapshot", drive.Volume, "") // LookUp reports an unknown volume
	switch v.isOpen = isOpen; {
	case volumes.IsStreamed(s.guest.Catalog, drive.Volume, s.job.ForDisk(drive.Key, s.copied)):
		v.access = streamed
		if err = volumes.MustExist(ctx, s.guest.Catalog, drive.Volume); err == nil {
			v.snapshots, err = volumes.Snapshots(ctx, s.guest.Catalog, drive.Volume)
		}
		if isOpen && s.pass.InPlace {
			v.access, v.size, v.marks = tracked, t.Size, t.Marks
		}
		return v, err
	case isOpen && s.tracker != nil:
		v.access, v.size, v.marks = tracked, t.Size, t.Marks
		return v, nil
	case isOpen && canSnapshot:
		v.access = snapshotted
	case isOpen, s.pid != 0 && drive.Bus == "tpmstate":
		v.access = spooled
	}
	if v.size, err = s.guest.Catalog.LookUp(ctx, drive.Volume); err == nil && v.size == 0 {
		err = fmt.Errorf("the size of volume '%s' is unknown", drive.Volume)
	}
	v.stamp = volumes.Stamp(s.guest.Catalog, drive.Volume)
	return v, err
}

// checkSize notes whether a raw volume is smaller than the guest's file says, and refuses a truncated image.
func (s *source) checkSize(ctx context.Context, v *volume) error {
	at, err := s.guest.Catalog.Locate(v.drive.Volume)
	if err == nil && at.Volume.Format == "qcow2" {
		return s.refuseTruncatedImage(ctx, v)
	}
	copied := s.copied.DiskOf(v.drive.Volume)
	isUnprotected := copied.Volume != "" && copied.SourceFault == ""
	if err == nil && at.Volume.Format == "vmdk" && isUnprotected && s.store.HasShrunk(v.drive.Volume, volumes.Stamp(s.guest.Catalog, v.drive.Volume)) {
		return errors.Join(fmt.Errorf("the file of volume '%s' has shrunk; the next run keeps its present copy, and makes a new one", v.drive.Volume),
			s.guest.RecordVolumeFaults(ctx, map[string]replica.SourceFault{v.drive.Volume: replica.Truncated}))
	}
	if err != nil || at.Volume.Format != "raw" || v.drive.IsCloudInit() {
		return err
	}
	size := v.size
	if v.access == tracked || v.access == streamed { // QEMU has the size at which it has opened the volume
		if size, err = s.guest.Catalog.LookUp(ctx, v.drive.Volume); err != nil {
			return nil // a running guest still has the data
		}
		v.size = cmp.Or(v.size, size)
	}
	listed, isListed := schema.ParseSize(v.drive.Options["size"])
	if !isListed || size < listed {
		v.unexplainedSize = &size
	}
	return nil
}

// refuseTruncatedImage checks a qcow2 file of which the run may read more than the guest's own writes.
func (s *source) refuseTruncatedImage(ctx context.Context, v *volume) error {
	marks := s.store.Marks(v.drive.Volume, v.stamp)
	isIncremental := len(v.marks)+len(marks.Clean)+len(marks.Dirty) > 0 && !s.job.Verifies && s.copied.Fault() == ""
	path, _ := s.guest.Catalog.Path(v.drive.Volume) // no path has no stamp
	if isIncremental || replica.StampOf(path) == "" {
		return nil
	}
	if isTruncated, _ := image.IsTruncated(path); !isTruncated { // reading the volume reports other faults
		return nil
	}
	return errors.Join(fmt.Errorf("the file of volume '%s' has lost its end, so its copy is not updated; see 'qemu-img check'", v.drive.Volume),
		s.guest.RecordVolumeFaults(ctx, map[string]replica.SourceFault{v.drive.Volume: replica.Truncated}))
}

func (s *source) closeFiles() {
	for _, v := range s.volumes {
		v.hashes.Close() // each may be nil
		v.received.Close()
		v.spool.Close()
	}
}

func (s *source) having(a access) (names []string) {
	for name, v := range s.volumes {
		if v.access == a {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

func (s *source) isPinned(snapshot string) bool { return s.record.Pins(s.node.Name, snapshot) }

// Snapshots returns the states since which the changes of a volume are known.
func (s *source) Snapshots(_ context.Context, name string) ([]string, error) {
	switch v := s.volumes[name]; v.access {
	case tracked:
		return v.marks, nil
	case streamed:
		return slices.DeleteFunc(volumes.Names(v.snapshots), func(name string) bool { return name != v.placement.Base && s.isPinned(name) }), nil
	case closed:
		marks := s.store.Marks(name, v.stamp)
		return slices.Concat(marks.Clean, marks.Dirty), nil
	}
	return nil, nil
}

// Snapshot begins to track the changes of a volume, or has its storage keep its state for this run.
func (s *source) Snapshot(ctx context.Context, name, state string) error {
	switch v := s.volumes[name]; v.access {
	case tracked:
		return s.tracker.SetMark(ctx, name, state, true)
	case streamed:
		if v.isOpen && s.tracker != nil && s.lock != "" {
			_ = s.tracker.SetMark(ctx, name, state, true) // for the last run of the migration, which otherwise compares
		}
		return s.guest.Catalog.Snapshot(ctx, name, state)
	case closed:
		marks := s.store.Marks(name, v.stamp)
		marks.Clean = append(marks.Clean, state)
		return s.store.SaveMarks(name, marks)
	case snapshotted:
		if err := s.noteHold(func(h *hold) { h.Snapshots[name] = state }); err != nil {
			return err
		}
		return s.guest.Catalog.Snapshot(ctx, name, state)
	}
	return nil
}

// DeleteSnapshot ends the tracking since a state. The snapshot of a volume that is compared goes with the hold.
func (s *source) DeleteSnapshot(ctx context.Context, name, state string) error {
	switch v := s.volumes[name]; v.access {
	case tracked:
		s.release(ctx)
		return s.tracker.SetMark(ctx, name, state, false)
	case streamed:
		if !s.isPinned(state) {
			return s.guest.Catalog.DeleteSnapshot(ctx, name, state)
		}
	case closed:
		marks, is := s.store.Marks(name, v.stamp), func(other string) bool { return other == state }
		marks.Clean, marks.Dirty = slices.DeleteFunc(marks.Clean, is), slices.DeleteFunc(marks.Dirty, is)
		return s.store.SaveMarks(name, marks)
	}
	return nil
}

// Hold first does everything that needs the target, so that the guest never waits for that.
func (s *source) Hold(ctx context.Context, bases map[string]string, take func() error) error {
	if err := s.learnCopy(bases); err != nil {
		return err
	}
	for name, v := range s.volumes {
		if err := s.carrySnapshots(ctx, v); err != nil {
			return fmt.Errorf("volume '%s': %w", name, err)
		}
	}
	if s.tracker == nil {
		if err := s.sendAhead(ctx); err != nil {
			return err
		}
	}
	if err := s.noteHold(func(*hold) {}); err != nil {
		return err
	}
	return s.atOneMoment(ctx, take)
}

// atOneMoment calls take while the guest's volumes are as consistent as the job asks for.
func (s *source) atOneMoment(ctx context.Context, take func() error) error {
	var open []string
	pause := false // a storage takes the snapshots of several volumes one after the other
	for name, v := range s.volumes {
		if v.isOpen {
			open, pause = append(open, name), pause || v.access == streamed
		}
	}
	switch s.moment = time.Now(); {
	case len(open) == 0:
		return s.spoolAfter(ctx, take)
	case s.tracker != nil && s.synchronizer != nil:
		return s.spoolAfter(ctx, func() error { return s.synchronizer.begin(ctx, s, take) })
	case s.tracker != nil:
		return s.spoolAfter(ctx, func() error { return s.tracker.Hold(ctx, s.having(tracked), pause && len(open) > 1, take) })
	}
	if s.job.NoFreeze && len(s.having(spooled)) == 0 { // an image that is read while it changes would be corrupt
		if err := take(); !errors.Is(err, subvolumes.ErrChanging) {
			return err
		}
	}
	if pause { // the guest's agent would resume it
		unlock, err := s.guest.Lock(ctx, s.job.VMID)
		if err != nil {
			return err
		}
		defer unlock()
	}
	err := s.kind.Freeze(ctx, s.guest, open, func() error { return s.spoolAfter(ctx, take) })
	err = errors.Join(err, s.kind.Release(context.WithoutCancel(ctx), s.guest))
	s.say("the guest's writes were blocked for at most %.2f seconds", time.Since(s.moment).Seconds())
	return err
}

// learnCopy fetches the hashes of the volumes that are compared, and the receipts of resumed journals.
func (s *source) learnCopy(bases map[string]string) (err error) {
	compared := 0
	for name, v := range s.volumes {
		if v.access != streamed && (bases[name] == "" || s.job.Verifies) {
			compared, err = compared+1, s.fetchHashes(v)
		}
		if err == nil && v.placement.Resumed {
			err = s.fetchReceipts(v)
		}
		if err != nil {
			return fmt.Errorf("volume '%s': %w", name, err)
		}
	}
	s.verified = compared > 0 && compared+len(s.having(streamed)) == len(s.volumes)
	return nil
}

// spoolAfter reads the spooled volumes right after the moment of the others is taken.
func (s *source) spoolAfter(ctx context.Context, take func() error) error {
	if err := take(); err != nil {
		return err
	}
	for _, name := range s.having(spooled) {
		if err := s.fillSpool(ctx, s.volumes[name]); err != nil {
			return fmt.Errorf("volume '%s': %w", name, err)
		}
	}
	return nil
}

// release lets go of the moment early. The end of the run tries again, and reports a failure.
func (s *source) release(ctx context.Context) { _ = s.node.release(ctx, s.job.VMID) }
