package replication

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"time"

	"etcpve/agents/kit/guests/replica"
	"etcpve/agents/kit/reconcile"
	"etcpve/agents/replication/schedule"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout"
)

// A Status is what is known of a job on the node of its guest.
type Status = jobHealth

// checkedKey is the line of a node's status that says when it has last checked its copies.
const checkedKey = "copies checked"

// observeJobs returns what the statuses of this node's jobs need.
func (n Node) observeJobs(w wantedState) Seen {
	s := Seen{Now: time.Now(), Scheduler: n.scheduler(nil), States: map[string]schedule.State{}, Taken: map[uint32]bool{}, Checked: map[string]int64{}}
	for _, id := range n.states().IDs() {
		s.States[id] = n.states().Load(id)
	}
	targets := map[string]bool{}
	for _, j := range w.Jobs {
		s.Taken[j.VMID], targets[j.Target] = n.Turns.IsBusy(j.VMID), true
	}
	for target := range targets {
		said := reconcile.Read(n.Tree, path.Join("nodes", target, replica.File))
		if at, err := time.Parse(time.RFC3339, said.Value(checkedKey)); err == nil {
			s.Checked[target] = at.Unix()
		} else if said.State == "" || said.State == reconcile.Unknown || !s.Scheduler.Online(target) {
			s.Checked[target] = 0
		}
	}
	if info, err := n.Tree.Stat(replica.File); err == nil {
		s.JobsSaved = info.ModTime().Unix()
	}
	return s
}

func statuses(w wantedState, seen Seen) (all []Status) {
	for _, j := range w.Jobs {
		g := w.Guests[j.VMID]
		status := Status{Job: j, State: seen.States[j.ID], Record: g.Record}
		last := status.Postponed
		status.Next, status.Postponed = seen.Scheduler.Next(j, status.State), ""
		switch waits := status.Next > 0 && status.Next <= seen.Now.Unix() && !status.IsRunning(); {
		case j.InSync && j.IsMirrored():
			status.Next = 0
		case waits && g.IsLocked():
			status.Postponed = "the guest is locked (" + g.Lock + ")"
		case waits && seen.Taken[j.VMID] && seen.Busy[j.VMID].Verb == "":
			status.Postponed = replica.ErrBusy.Error()
		case waits:
			status.Postponed = last
		}
		status.Lapse = status.FindLapse(healthFacts{Now: seen.Now, Scheduler: seen.Scheduler, Checked: seen.Checked, JobsSaved: seen.JobsSaved})
		all = append(all, status)
	}
	return all
}

// Statuses returns the jobs of this node's guests.
func (n Node) Statuses() ([]Status, error) {
	w, err := readWanted(view.Of(n.Tree), n.Name)
	return statuses(w, n.observeJobs(w)), err
}

// WhyNotRun says why a job that Statuses lacks does not run, although its guest belongs to this node. It is ""
// for the jobs of other nodes, of standbys, and of guests that are being handed over.
func (n Node) WhyNotRun(id string, vmid uint32) (layout.Kind, string) {
	v := view.Of(n.Tree)
	g, found, _ := ownerOf(v, vmid) // a guest that cannot be found belongs to no node
	if !found || g.Node != n.Name {
		return "", ""
	}
	jobs, e1 := replica.ReadJobs(v)
	r, e2 := replica.Read(v, vmid)
	switch err := cmp.Or(e1, e2); {
	case err != nil:
		return g.Kind, err.Error()
	case jobs.Problems[id] != "":
		return g.Kind, jobs.Problems[id]
	case r.IsStandby() || r.Departure != nil && r.Departure.To == n.Name:
		return "", ""
	}
	return g.Kind, r.WhyNotLive(n.Name)
}

// Guests returns all guests of the cluster that have a job or a copy, in the order of their VMIDs.
func (n Node) Guests() (all []Guest, err error) {
	w, err := readWanted(view.Of(n.Tree), n.Name)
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
func (a *Agent) Report(_ string, w wantedState, s Seen, _ error) reconcile.Report {
	r := reconcile.Report{Path: replica.File, Content: w.Content, PerNode: true, Errors: w.Problems}
	again := func(wait time.Duration) { r.Again = min(cmp.Or(r.Again, idlePoll), wait) }
	if len(w.Guests)+len(s.Leftovers) > 0 {
		again(idlePoll)
	}
	if s.Taken == nil {
		return r // nothing was observed
	}
	if w.Receives {
		r.Lines = append(r.Lines, reconcile.Line{Key: checkedKey, Value: replica.FormatTime(s.Checked[a.node.Name])})
	}
	for _, action := range a.planCopies(w, s) {
		again(waitPoll)
		if err := s.Attempts[action.String()].Err; err != nil && !errors.Is(err, replica.ErrBusy) {
			r.Errors = append(r.Errors, fmt.Sprintf("cannot %s: %s", action, err))
		}
	}
	for i, j := range statuses(w, s) {
		if j.Next > 0 {
			again(max(time.Unix(j.Next, 0).Sub(s.Now), waitPoll))
		}
		if problem := j.Problem(a.node.Name); problem != "" && !j.Disabled {
			r.Errors = append(r.Errors, "job "+j.ID+": "+problem)
		} else if !j.Disabled && (j.SyncTime() == 0 || j.Remove != "" || j.Postponed != "" || j.IsMirrored() && !j.InSync) {
			r.Pending = append(r.Pending, reconcile.Pending{Key: "job " + j.ID, Reason: cmp.Or(j.Postponed, j.PendingReason())})
		}
		if i < maxJobLines {
			r.Lines = append(r.Lines, j.Lines()...)
		}
	}
	return r
}
