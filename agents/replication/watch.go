package replication

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"sync"
	"time"

	"etcpve/agents/kit/guests/replica"
	"etcpve/agents/kit/reconcile"
	"etcpve/agents/kit/wait"
	"etcpve/agents/replication/schedule"
	"etcpve/cfs/format/view"
)

const (
	secondLook  = time.Second // after which a fault is believed: a run may have been changing the copy
	lapseChecks = 3           // in which a job has to show the same lapse before it notifies
)

// watch does what no change of a file asks for: it checks this node's copies and the stopped guests
// whose copies are in sync, and notifies of jobs that fail without a failed run.
func (a *Agent) watch(ctx context.Context) {
	lapses := map[string]int{}
	for {
		began := time.Now()
		err := reconcile.Recover(a.log, func() error {
			w, err := readWanted(view.Of(a.node.Tree), a.node.Name)
			if err != nil {
				return err
			}
			if err = a.node.checkCopies(ctx, w); err == nil {
				a.mu.Lock()
				a.checked = began.Unix()
				a.mu.Unlock()
			}
			if w.Receives {
				a.wake()
			}
			lapses = a.node.notifyOfLapses(ctx, w, lapses)
			return errors.Join(err, a.node.checkStoppedGuests(ctx, w), a.node.checkSources(ctx, w))
		})
		if err != nil && ctx.Err() == nil {
			a.log.Debug("cannot check the copies", "err", err) // the jobs report that they are not confirmed
		}
		if wait.Sleep(ctx, max(healthCheckPeriod-time.Since(began), secondLook)) != nil {
			return
		}
	}
}

// checkCopies inspects the complete copies of this node, and records what has changed about them.
func (n Node) checkCopies(ctx context.Context, w wantedState) (err error) {
	var changed []*Guest
	for _, g := range w.Guests {
		own := g.Record.Copies[n.Name]
		if !g.Exists || !own.IsComplete() && len(g.Record.Pinned) == 0 {
			continue
		}
		k := &keeper{node: n, guest: n.guest(g.Kind, g.VMID)}
		if err = errors.Join(err, k.checkPinned(ctx, g.Record)); !own.IsComplete() {
			continue
		}
		if own.Diverged && !k.hasStamps(own) {
			_ = n.NoteDeparture(ctx, g.Kind, g.VMID) // the next check tries again
		}
		if damaged, missing := k.inspect(ctx, own); damaged != own.Damaged || missing != own.Missing {
			changed = append(changed, g)
		}
	}
	if len(changed) > 0 {
		err = errors.Join(err, wait.Sleep(ctx, secondLook))
	}
	for _, g := range changed {
		err = errors.Join(err, n.recordFault(ctx, g))
	}
	return err
}

// recordFault inspects a copy again, and writes the result into the record unless that changes meanwhile.
func (n Node) recordFault(ctx context.Context, g *Guest) error {
	k := &keeper{node: n, guest: n.guest(g.Kind, g.VMID)}
	isArriving := k.mayBeMigrating() && !g.Record.IsStandby()
	isNew := false
	r, err := replica.Update(ctx, n.Tree, g.VMID, func(r *replica.Record) error {
		own := r.Copies[n.Name]
		before := k.loadApplied(own.State)
		damaged, missing := k.inspect(ctx, own)
		if isArriving || !reflect.DeepEqual(before, k.loadApplied(own.State)) { // the product itself may have written
			damaged = own.Damaged
		}
		if isNew = false; !own.IsComplete() || damaged == own.Damaged && missing == own.Missing {
			return replica.ErrUnchanged
		}
		isNew, own.Damaged, own.Missing = own.Fault() == "", damaged, missing
		r.Copies[n.Name] = own
		return ctx.Err()
	})
	if _, scheduled := replica.To(g.Jobs, n.Name); err == nil && isNew && (scheduled || r.IsStandby()) {
		own := r.Copies[n.Name]
		n.NotifyAboutJob(ctx, "error", own.Job, fmt.Sprintf("The copy of %s on node '%s' cannot be used", k.guest.Name(), n.Name),
			own.Fault()+"\n\nThe guest cannot be recovered from this copy until the volume is back or a run has repaired it.\n")
	}
	return err
}

// checkStoppedGuests marks a copy stale if another program has written to a volume of its stopped guest.
func (n Node) checkStoppedGuests(ctx context.Context, w wantedState) (failures error) {
	for _, j := range w.Jobs {
		if !j.InSync || n.Turns.IsBusy(j.VMID) || !n.hasChangedSinceRun(ctx, j) {
			continue
		}
		ctx, release, err := n.Turns.Take(ctx, j.VMID)
		if err != nil {
			continue // whoever has the guest marks the copy stale or updates it
		}
		if n.hasChangedSinceRun(ctx, j) { // a run may have ended meanwhile
			failures = errors.Join(failures, replica.MarkStale(ctx, n.Tree, j.VMID, n.Name))
		}
		release()
	}
	return failures
}

// hasChangedSinceRun reports whether a volume may have been written since a job's last run.
func (n Node) hasChangedSinceRun(ctx context.Context, j Job) bool {
	r, err := replica.Read(view.Of(n.Tree), j.VMID)
	if err != nil { // the status reports it, and the next check looks again
		return false
	}
	return sourcesHaveChanged(ctx, n.guest(j.Kind, j.VMID), n.store(j.VMID), r.Copies[j.Target])
}

// checkSources records which replicated volumes this node's stopped guests have lost, so that no run deletes
// their last copy, and asks for a run, whose failure tells the operator. A copy that has lost its job no longer counts as in sync, because nothing would check that.
func (n Node) checkSources(ctx context.Context, w wantedState) (failures error) {
	for _, j := range w.Jobs {
		guest := n.guest(j.Kind, j.VMID)
		if len(guest.FindVolumeFaults(ctx)) == 0 {
			continue
		}
		if ctx, release, err := n.Turns.Take(ctx, j.VMID); err == nil { // else a task is changing the volumes
			failures = errors.Join(failures, guest.RecordVolumeFaults(ctx, guest.FindVolumeFaults(ctx)))
			if release(); !j.Disabled {
				failures = errors.Join(failures, Request(n.Tree, j.ID))
			}
		}
	}
	for vmid, g := range w.Guests {
		target := g.Record.InSync()
		if _, hasJob := replica.To(g.Jobs, target); target != "" && !hasJob && g.IsHere && g.Record.IsLiveOn(n.Name) {
			failures = errors.Join(failures, replica.MarkStale(ctx, n.Tree, vmid, n.Name))
		}
	}
	return failures
}

// notifyOfLapses notifies once of each lapse that has lasted. It takes and returns for how many checks each has.
func (n Node) notifyOfLapses(ctx context.Context, w wantedState, before map[string]int) map[string]int {
	now := map[string]int{}
	for _, s := range statuses(w, n.observeJobs(w)) {
		if s.Lapse == noLapse || s.Disabled || s.Error != "" && s.Lapse != lapseTooOld { // a failed run has notified
			continue
		}
		if IsAway(view.Of(n.Tree), s.Target) {
			continue
		}
		key := fmt.Sprint(s.ID, " ", s.Lapse)
		if now[key] = before[key] + 1; now[key] == lapseChecks {
			n.NotifyAboutJob(ctx, "error", s.ID, fmt.Sprintf("Replication Job: '%s' does not protect its guest", s.ID),
				fmt.Sprintf("Replication job '%s' with target '%s': %s.\n", s.ID, s.Target, s.DescribeLapse()))
		}
	}
	return now
}

// Leave runs the jobs a last time if the node goes down, so that a recovery loses nothing of the guests
// that have been shut down. A run that fails now counts as postponed: its target may be going down too.
func (a *Agent) Leave(ctx context.Context) error {
	n := a.node
	w, err := readWanted(view.Of(n.Tree), n.Name)
	if err != nil || len(w.Jobs) == 0 || n.LastRunTime == nil {
		return nil // without the tree, no run can be recorded
	}
	limit := n.LastRunTime(ctx)
	if limit == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	s := n.scheduler(nil)
	s.Sync = func(ctx context.Context, j Job, now int64, say Say) (done schedule.Outcome, err error) {
		j.Verifies, j.Rate = false, ""
		if done, err = n.sync(ctx, j, now, say); err != nil {
			err = schedule.Postponed(err)
		}
		return done, err
	}
	byGuest := map[uint32][]Job{}
	for _, j := range w.Jobs {
		isCurrent := j.InSync && j.Outdated == "" && !n.Turns.IsBusy(j.VMID) && !n.hasChangedSinceRun(ctx, j)
		if isCurrent || !s.IsScheduled(j) || j.Remove != "" || !s.Online(j.Target) || j.LacksCopy {
			continue
		}
		j.IsLast = true // the run in progress may have a rate, or be comparing the whole copy
		byGuest[j.VMID] = append(byGuest[j.VMID], j)
	}
	var running sync.WaitGroup
	slots := make(chan struct{}, maxUpdates)
	for _, jobs := range byGuest {
		running.Go(func() {
			slots <- struct{}{}
			defer func() { <-slots }()
			for _, j := range jobs {
				if err := n.runWhenFree(ctx, s, j); err != nil {
					a.log.Warn("the last run before the shutdown has failed", "job", j.ID, "err", err)
				}
			}
		})
	}
	running.Wait()
	return nil
}
