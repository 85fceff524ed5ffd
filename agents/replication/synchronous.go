package replication

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"sync"
	"time"

	"etcpve/agents/guest/job"
	"etcpve/agents/kit/guests/replica"
	"etcpve/agents/replication/blocks"
	"etcpve/agents/replication/mirror"
	"etcpve/agents/replication/protocol"
	"etcpve/agents/replication/schedule"
	"etcpve/agents/replication/volumes"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout"
	"etcpve/cfs/layout/statefile"
)

// mirrorFile exists in a VM's store while QEMU may be mirroring its disks.
const mirrorFile = "mirror.json"

type mirrored struct {
	Version int              `json:"version"`
	Sizes   map[string]int64 `json:"sizes"` // in bytes, by key
}

const (
	quickRun   = 2 * time.Second  // after a run this short, little is left to catch up with
	maxRounds  = 5                // of runs, and of spools, before the guest's writes are held regardless
	smallSpool = 1 << 20          // bytes
	checkPoll  = time.Second      // for the mirror in QEMU
	trimPeriod = time.Minute      // bounds what is sent again after a mirror has failed
	staleWait  = 15 * time.Second // for quorum, after which the repair of the mirror goes on trying
)

// A synchronizer brings the copy of a job with mode sync up to date, and keeps it so.
type synchronizer struct {
	node Node
	job  Job

	tap     *mirror.Tap     // nil for a stopped guest
	tapped  context.Context // ends with the tap
	mirror  replica.Mirror  // nil if the guest has none of the volumes open
	volumes []*volume       // in the order of the tap's disks
	spools  []spool
	state   string
	work    sync.WaitGroup

	promised bool // the record may say that the copy is in sync
}

// A spool collects the writes to one disk while the copy catches up.
type spool struct {
	*blocks.Encoder
	file *os.File
}

// runSynchronously runs a job with mode sync, and then mirrors its guest until that fails or ctx ends.
func (n Node) runSynchronously(ctx context.Context, j Job) error {
	y, s := &synchronizer{node: n, job: j}, n.scheduler(nil)
	s.Sync = y.catchUp
	return n.runThen(ctx, s, j, func(ctx context.Context, err error) error {
		if y.tap == nil {
			return err
		}
		var cause error
		if err == nil && y.mirror != nil {
			cause = y.follow(ctx)
		}
		if err = errors.Join(err, y.end(context.WithoutCancel(ctx))); cause != nil {
			cause = fmt.Errorf("the copy on node '%s' is no longer in sync: %w", j.Target, cause)
			err = errors.Join(cause, err, s.Fail(ctx, j, cause))
		}
		return err
	})
}

// catchUp is the Sync of the job. Ordinary runs carry most of the data, so that little has to be spooled.
func (y *synchronizer) catchUp(ctx context.Context, j Job, now int64, say Say) (done schedule.Outcome, err error) {
	running, err := y.guest().Running(ctx, j.VMID)
	if err == nil && j.InSync && j.Outdated != "" { // also if the run fails
		err = replica.MarkStale(ctx, y.node.Tree, j.VMID, y.node.Name)
	}
	sent, verified := int64(0), false
	defer func() { done.Verified = verified }()
	for round := 0; err == nil && round < maxRounds; round++ {
		began := time.Now()
		done, err = y.node.sync(ctx, j, began.Unix(), say)
		j.Verifies, verified = false, verified || done.Verified
		if sent += done.Sent; !running || time.Since(began) < quickRun || round > 0 && done.Sent < smallSpool {
			break
		}
	}
	if done.Sent = sent; err != nil {
		return done, err
	}
	if running {
		y.tap, y.tapped = mirror.NewTap(ctx)
		done, err = y.node.replicate(y.tapped, j, time.Now().Unix(), say, purpose{synchronizer: y})
		if done.Sent += sent; y.tapped.Err() != nil {
			err = context.Cause(y.tapped)
		}
	}
	if err == nil {
		err = y.markInSync(ctx)
	}
	if err == nil {
		say("the copy on node '%s' is in sync", j.Target)
	}
	return done, explainInterruption(ctx, err)
}

func (y *synchronizer) guest() job.Job { return y.node.guest(y.job.Kind, y.job.VMID) }

// begin takes the place of holding a moment. The disks are read as they change, and the writes that are
// spooled from now on make up for that.
func (y *synchronizer) begin(ctx context.Context, s *source, take func() error) (err error) {
	sinks, note := map[string]replica.Sink{}, mirrored{Version: 1, Sizes: map[string]int64{}}
	for i, name := range s.having(tracked) {
		v := s.volumes[name]
		sinks[name], note.Sizes[v.drive.Key], y.volumes = y.tap.Disk(i), v.size, append(y.volumes, v)
	}
	for _, name := range s.having(spooled) {
		s.omitted = append(s.omitted, fmt.Sprintf("%s (%s): its changes are not mirrored, only copied by a run", s.volumes[name].drive.Key, name))
	}
	if _, err := y.swapSpools(false); err != nil {
		return err
	}
	if err := errors.Join(s.store.Save(mirrorFile, note), take()); err != nil {
		return err
	}
	y.mirror, err = s.tracker.Mirror(ctx, sinks)
	return err
}

// swapSpools returns the spools so far. The guest's next writes go to new ones, or with hold they wait.
func (y *synchronizer) swapSpools(hold bool) (full []spool, err error) {
	var next []spool
	var sinks []replica.Sink
	for i := 0; i < len(y.volumes) && !hold; i++ {
		file, err := volumes.TempFile(y.node.scratchDir(y.job.VMID, y.volumes[i].drive.Volume))
		if err != nil {
			closeSpools(next)
			return nil, err
		}
		next = append(next, spool{blocks.NewEncoder(file), file})
		sinks = append(sinks, next[i])
	}
	y.tap.Spool(sinks)
	full, y.spools = y.spools, next
	return full, nil
}

func closeSpools(all []spool) {
	for _, p := range all {
		p.file.Close()
	}
}

// sendSpools sends what the guest has written since the last call, and returns its size in bytes.
func (y *synchronizer) sendSpools(ctx context.Context, s *source, hold bool) (int64, error) {
	before := s.sent
	full, err := y.swapSpools(hold)
	defer closeSpools(full)
	for i := 0; i < len(full) && err == nil; i++ {
		if err = full[i].Flush(); err == nil {
			err = s.upload(ctx, y.volumes[i], func(_ context.Context, to io.Writer) error {
				_, err := io.Copy(to, io.NewSectionReader(full[i].file, 0, 1<<62))
				return err
			})
		}
	}
	return s.sent - before, err
}

// commit holds the guest's writes while the target gets the last of them, and then forwards them.
func (y *synchronizer) commit(ctx context.Context, s *source, c *replica.Copy) error {
	s.job.Rate = "" // the guest would outrun it
	for round, size := 0, int64(smallSpool); round < maxRounds && size >= smallSpool; round++ {
		var err error
		if size, err = y.sendSpools(ctx, s, false); err != nil {
			return err
		}
	}
	q, began := protocol.Request{Ask: protocol.AskCommit, Copy: c}, time.Now()
	for _, v := range y.volumes {
		q.Mirror = append(q.Mirror, v.drive.Key)
	}
	if _, err := y.sendSpools(ctx, s, true); err != nil {
		return err
	}
	a, err := s.link.Ask(q)
	if err == nil && !a.Mirroring {
		err = fmt.Errorf("node '%s' does not support mode sync; upgrade it", y.job.Target)
	}
	if err = errors.Join(err, s.link.Conn.SetDeadline(time.Time{})); err != nil {
		return err
	}
	y.state = c.State
	y.work.Go(func() { _ = y.tap.Forward(s.link.Conn) }) // its context has the cause
	s.say("the guest's writes were held for %.2f seconds, and are now mirrored", time.Since(began).Seconds())
	return nil
}

// markInSync is done by the source, so that it cannot come after the source has marked the copy stale.
func (y *synchronizer) markInSync(ctx context.Context) error {
	if y.mirror != nil {
		if err := y.tap.Promise(); err != nil {
			return err
		}
		y.promised = true
	}
	_, err := replica.Update(ctx, y.node.Tree, y.job.VMID, func(r *replica.Record) error {
		c := r.Copies[y.job.Target]
		if r.Node != y.node.Name || !r.IsLiveOn(y.node.Name) || !c.IsComplete() || c.Diverged {
			return errors.New("the record of the copy has changed during the run")
		}
		c.InSync = true
		r.Copies[y.job.Target] = c
		if y.mirror == nil {
			return errors.Join(noteDevices(y.guest(), y.node.store(y.job.VMID), c), ctx.Err())
		}
		return ctx.Err()
	})
	return err
}

// follow watches the mirror, and returns why it has failed; nil if it was asked to end.
func (y *synchronizer) follow(ctx context.Context) error {
	y.work.Go(func() {
		for trimmed := time.Now(); ; {
			select {
			case <-time.After(checkPoll):
			case <-y.tapped.Done():
				return
			}
			if err := y.mirror.Check(y.tapped); err != nil {
				y.tap.Fail(err)
			} else if time.Since(trimmed) > trimPeriod {
				trimmed = time.Now()
				_ = y.mirror.Trim(y.tapped, y.state, func() bool { return y.tapped.Err() == nil }) // then more is sent again
			}
		}
	})
	<-y.tapped.Done()
	if cause := context.Cause(y.tapped); ctx.Err() == nil && !errors.Is(cause, replica.ErrGuestEnded) {
		return cause
	}
	return nil
}

// end lets the guest write without its copy, once the record says so. If that cannot be written, the
// writes stay in QEMU unanswered, and endOrphanedMirror tries again.
func (y *synchronizer) end(ctx context.Context) (err error) {
	y.tap.Fail(context.Canceled)
	if y.promised {
		for late := time.Now().Add(staleWait); ; time.Sleep(100 * time.Millisecond) {
			if err = y.node.markStale(ctx, y.guest()); err == nil || time.Now().After(late) {
				break
			}
		}
	}
	if err == nil {
		y.tap.Release()
		err = y.node.endMirror(ctx, y.guest(), nil)
	}
	y.tap.Abandon()
	y.tap.Spool(nil)
	if closeSpools(y.spools); y.mirror != nil {
		y.mirror.Close()
	}
	y.work.Wait()
	return err
}

// markStale leaves the copy of a guest that has stopped in sync: it still has every acknowledged write.
func (n Node) markStale(ctx context.Context, guest job.Job) error {
	running, err := guest.Guest.Running(ctx, guest.VMID) // on this node; after a takeover it runs on another
	if err == nil && running {
		err = replica.MarkStale(ctx, n.Tree, guest.VMID, n.Name)
	}
	if err != nil {
		return fmt.Errorf("the writes of %s are blocked until its copy can be recorded as stale: %w", guest.Name(), err)
	}
	return nil
}

func (n Node) endMirror(ctx context.Context, guest job.Job, orphans map[string]int64) error {
	ctx, cancel := context.WithTimeout(ctx, releaseWait)
	defer cancel()
	if err := n.Kinds[guest.Kind].EndMirror(ctx, guest, orphans); err != nil {
		return fmt.Errorf("cannot end the mirror of %s: %w", guest.Name(), err)
	}
	return n.store(guest.VMID).Remove(mirrorFile)
}

// isMirroring reports whether a guest's mirror has caught up. It then keeps the guest's turn until it is ended.
func (n Node) isMirroring(vmid uint32) bool {
	if !n.has(vmid, mirrorFile) {
		return false
	}
	r, err := replica.Read(view.Of(n.Tree), vmid)
	return err == nil && r.InSync() != "" // in doubt, a run does not suspend the mirror
}

// TakeTurn begins a run as Turns.Take does, but suspends the guest's mirror for it.
func (n Node) TakeTurn(ctx context.Context, vmid uint32) (_ context.Context, release func(), err error) {
	if n.isMirroring(vmid) {
		return n.Turns.Preempt(ctx, vmid)
	}
	return n.Turns.Take(ctx, vmid)
}

// IsBusy reports whether TakeTurn would fail now.
func (n Node) IsBusy(vmid uint32) bool {
	return n.Turns.IsPaused(vmid) || n.Turns.IsBusy(vmid) && !n.isMirroring(vmid)
}

// endOrphanedMirror ends a mirror that nobody answers any more. Nobody else may be replicating the guest.
func (n Node) endOrphanedMirror(ctx context.Context, vmid uint32) error {
	var note mirrored
	if err := n.store(vmid).Load(mirrorFile, &note); errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil && !errors.Is(err, statefile.ErrDamaged) {
		return err
	}
	guest := n.guest(layout.QEMU, vmid)
	if err := n.markStale(ctx, guest); err != nil {
		return err
	}
	return n.endMirror(ctx, guest, note.Sizes)
}

// receiveMirror answers the commit, and then stores the guest's writes in the volumes with the given keys.
func (s *session) receiveMirror(ctx context.Context, own replica.Copy, keys []string, a protocol.Answer) (err error) {
	var disks []mirror.Disk
	var open []replica.SinkCloser
	var names []string
	for _, key := range keys {
		names = append(names, own.Disks[key].Volume)
	}
	defer func() {
		for i, to := range open {
			if err == nil {
				err = disks[i].Check()
			}
			err = errors.Join(err, to.Close())
		}
		err = errors.Join(err, s.noteMirrorEnd(own.State, names, err))
	}()
	if err := s.noteWriting(own.State, names...); err != nil {
		return errors.Join(err, s.conn.Send(protocol.Answer{Error: err.Error()}))
	}
	for i, key := range keys {
		to, err := volumes.OpenWriter(context.WithoutCancel(ctx), s.node.Images, s.guest.Catalog, names[i])
		if err != nil {
			return errors.Join(err, s.conn.Send(protocol.Answer{Error: err.Error()}))
		}
		path, _ := s.guest.Catalog.Path(names[i]) // no path has no stamp
		v := &watchedVolume{Volume: to.(mirror.Volume), id: names[i], path: path, stamp: volumes.CopyStamp(path)}
		open, disks = append(open, to), append(disks, mirror.Disk{Volume: v, Size: s.slots[key].Size, Check: v.check})
	}
	a.Mirroring = true
	if s.conn.Bind(ctx); s.conn.Send(a) != nil {
		return nil // the source reports it
	}
	return mirror.Receive(s.conn, disks)
}

// noteMirrorEnd takes new stamps of the volumes after a mirror that has not failed: the source's bitmap
// of the state has all that they may lack. After another program's write, the old stamps show the damage.
func (s *session) noteMirrorEnd(state string, names []string, failure error) error {
	_, isDamaged := errors.AsType[damageError](failure)
	if failure != nil && !isDamaged {
		return nil
	}
	return s.changeApplied(state, func(a *applied) {
		for _, volume := range names {
			if delete(a.Writing, volume); !isDamaged {
				a.Stamps[volume] = s.stampOf(volume)
			}
		}
	})
}
