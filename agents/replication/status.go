package replication

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"etcpve/agents/guest/replica"
	"etcpve/agents/kit/reconcile"
	"etcpve/agents/replication/schedule"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout"
)

// A Status is what is known of a job on the node of its guest.
type Status struct {
	Job
	schedule.State
	Next   int64 // when it is to run; 0 for not in the foreseeable future
	Record replica.Record
}

// Copy is the copy that the job keeps.
func (s Status) Copy() replica.Copy { return s.Record.Copies[s.Target] }

// SyncTime is the time of the data that the job has brought to its target; 0 if it has none.
func (s Status) SyncTime() int64 {
	if s.Copy().Diverged {
		return 0
	}
	return s.Copy().DataTime()
}

// Problem says why the job does not protect its guest as configured; "" if it does.
func (s Status) Problem(node string, now time.Time) string {
	age := now.Unix() - s.SyncTime()
	switch {
	case s.Error != "":
		return s.Error
	case s.Target == node && s.Remove == "":
		return "unable to sync to local node"
	case s.Sync && s.Kind != layout.QEMU && s.Remove == "":
		return "mode sync works only for VMs, so this container is replicated on the schedule"
	case s.Sync && s.Keep > 0 && s.Remove == "":
		return "keep has no effect with mode sync"
	case s.MaxAge > 0 && s.SyncTime() > 0 && age > s.MaxAge:
		return fmt.Sprintf("the copy of %s is older than max-age, so HA will not use it", replica.FormatTime(s.SyncTime()))
	}
	return ""
}

func (w Wanted) statuses(s schedule.Scheduler, state func(id string) schedule.State, taken func(vmid uint32) bool, now time.Time) (all []Status) {
	for _, j := range w.Jobs {
		g := w.Guests[j.VMID]
		status := Status{Job: j, State: state(j.ID), Record: g.Record}
		status.Next, status.Postponed = s.Next(j, status.State), ""
		switch waits := status.Next > 0 && status.Next <= now.Unix() && !status.IsRunning(); {
		case j.InSync && j.IsMirrored():
			status.Next = 0
		case waits && g.IsLocked():
			status.Postponed = "the guest is locked (" + g.Lock + ")"
		case waits && taken(j.VMID):
			status.Postponed = replica.ErrBusy.Error()
		}
		all = append(all, status)
	}
	return all
}

// Statuses returns the jobs of this node's guests.
func (n Node) Statuses() ([]Status, error) {
	w, err := n.read(view.Dir(n.Tree))
	return w.statuses(n.scheduler(nil), n.states().Load, n.Turns.IsBusy, time.Now()), err
}

// Guests returns all guests of the cluster that have a job or a copy, in the order of their VMIDs.
func (n Node) Guests() (all []Guest, err error) {
	w, err := n.read(view.Dir(n.Tree))
	for _, vmid := range slices.Sorted(maps.Keys(w.Guests)) {
		if g := w.Guests[vmid]; g.Exists {
			all = append(all, *g)
		}
	}
	return all, err
}

// How often the agent looks again without an event.
const (
	waitPoll = time.Second      // while something waits for a guest or a retry
	idlePoll = 20 * time.Second // for a target that comes online, and for the age of copies
)

// maxJobLines is for how many jobs without a problem the status has lines; its size is limited.
const maxJobLines = 50

// Report shows the copies of this node's guests, and what has failed.
func (a *Agent) Report(_ string, w Wanted, s Seen, _ error) reconcile.Report {
	r := reconcile.Report{Path: replica.File, Content: w.Content, PerNode: true, Errors: w.Problems}
	again := func(wait time.Duration) { r.Again = min(cmp.Or(r.Again, idlePoll), wait) }
	if len(w.Guests)+len(s.Leftovers) > 0 {
		again(idlePoll)
	}
	if s.Taken == nil {
		return r // nothing was observed
	}
	for _, action := range a.planCopies(w, s) {
		again(waitPoll)
		if err := s.Attempts[action.String()].Err; err != nil && !errors.Is(err, replica.ErrBusy) {
			r.Errors = append(r.Errors, fmt.Sprintf("cannot %s: %s", action, err))
		}
	}
	for i, j := range w.statuses(s.Scheduler, func(id string) schedule.State { return s.States[id] }, func(vmid uint32) bool { return s.Taken[vmid] && s.Busy[vmid].Verb == "" }, s.Now) {
		if j.Next > 0 {
			again(max(time.Unix(j.Next, 0).Sub(s.Now), waitPoll))
		}
		if problem := j.Problem(a.node.Name, s.Now); problem != "" && !j.Disabled {
			r.Errors = append(r.Errors, "job "+j.ID+": "+problem)
		} else if !j.Disabled && (j.SyncTime() == 0 || j.Remove != "" || j.Postponed != "" || j.IsMirrored() && !j.InSync) {
			r.Pending = append(r.Pending, reconcile.Pending{Key: "job " + j.ID, Reason: cmp.Or(j.Postponed, j.pendingReason())})
		}
		if i < maxJobLines {
			r.Lines = append(r.Lines, j.lines()...)
		}
	}
	return r
}

func (s Status) pendingReason() string {
	if s.Remove != "" {
		return "the job is being removed"
	}
	if s.SyncTime() > 0 {
		return "the copy on node " + s.Target + " is not in sync"
	}
	return "node " + s.Target + " has no complete copy yet"
}

func (s Status) lines() (lines []reconcile.Line) {
	line := func(key, value string) { lines = append(lines, reconcile.Line{Key: key + " " + s.ID, Value: value}) }
	if s.InSync {
		line("copy", "on "+s.Target+", in sync")
	} else if s.SyncTime() > 0 {
		line("copy", "on "+s.Target+", of "+replica.FormatTime(s.SyncTime()))
	}
	if omitted := s.Copy().Omitted; len(omitted) > 0 {
		line("omitted", strings.Join(omitted, "; "))
	}
	if t := s.Record.Takeover; t != nil {
		line("takeover", t.String())
	}
	if kept := s.Record.Kept[s.Target]; len(kept) > 0 {
		line("kept", "on "+s.Target+": "+strings.Join(kept, ", "))
	}
	return lines
}
