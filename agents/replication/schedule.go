// Package replication schedules and runs the jobs that copy guest volumes to other nodes, and
// records their state. Volumes takes and sends the snapshots.
package replication

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"etcpve/cfs/format/calendar"
	"etcpve/cfs/layout"
)

// A Job is a section of replication.cfg, with the guest as it is now.
type Job struct {
	ID       string
	Guest    layout.Guest
	Target   string // node
	Schedule string // "" is every 15 minutes
	Rate     string // MByte/s, "" for any
	Disabled bool
	Remove   string // local or full: the job is to go
}

// defaultSchedule is that of jobs without one.
const defaultSchedule = "*/15"

// A State is what is known of a job from its runs. Times are seconds since 1970.
type State struct {
	LastNode string
	LastTry  int64
	LastSync int64 // the last that succeeded
	Failures int   // since then
	Error    string
	Storages []string
}

// A Scheduler runs the jobs of a node's guests.
type Scheduler struct {
	Node    string
	Jobs    func() ([]Job, error)
	Online  func(node string) bool
	Drop    func(id string) error // removes a job from replication.cfg
	Volumes Volumes
	// Of returns the volumes of a guest that are replicated, by their names, and the
	// process that has them open, 0 for none.
	Of     func(ctx context.Context, vmid uint32) (ids []string, pid int, err error)
	Log    func(id, text string)
	Zone   *time.Location
	States map[string]State // by job; kept between runs
}

// A Due is a job with the time of its next run; 0 is not for now.
type Due struct {
	Job
	Next int64
}

// Due returns the jobs of this node, by their IDs.
func (s *Scheduler) Due() (map[string]Due, error) {
	jobs, err := s.Jobs()
	if err != nil {
		return nil, err
	}
	all := map[string]Due{}
	for _, j := range jobs {
		if j.Guest.Node != s.Node || j.Remove == "" && (j.Disabled || j.Target == s.Node) {
			continue
		}
		next, err := s.next(j)
		if err != nil {
			return nil, fmt.Errorf("%s: schedule: %w", j.ID, err)
		}
		all[j.ID] = Due{j, next}
	}
	return all, nil
}

// next is when a job is to run. One that has failed waits longer each time, up to half
// an hour, and for its target.
func (s *Scheduler) next(j Job) (int64, error) {
	const each, most = 5 * 60, 30 * 60 // seconds
	state := s.States[j.ID]
	switch n := int64(state.Failures); {
	case j.Remove != "":
		return 1, nil
	case n > 0 && !s.Online(j.Target):
		return 0, nil
	case n > 3:
		return state.LastTry + most, nil
	case n > 0:
		return state.LastTry + n*each, nil
	}
	event, err := calendar.Parse(cmp.Or(j.Schedule, defaultSchedule))
	if err != nil {
		return 0, err
	}
	next, ok := event.Next(time.Unix(state.LastTry, 0).In(s.Zone))
	if !ok {
		return 0, nil
	}
	return next.Unix(), nil
}

// Run runs each job that is due, the longest due one first. What fails is in its state.
func (s *Scheduler) Run(ctx context.Context, now int64) error {
	done := map[string]bool{}
	for ctx.Err() == nil {
		all, err := s.Due()
		if err != nil {
			return err
		}
		var waiting []Due
		for id, d := range all {
			if !done[id] && d.Next > 0 && d.Next <= now {
				waiting = append(waiting, d)
			}
		}
		if len(waiting) == 0 {
			return nil
		}
		first := slices.MinFunc(waiting, func(a, b Due) int {
			return cmp.Or(cmp.Compare(a.Next, b.Next), cmp.Compare(a.Guest.VMID, b.Guest.VMID), cmp.Compare(a.ID, b.ID))
		})
		done[first.ID] = true
		_ = s.replicate(ctx, first.Job, now) // it is noted
	}
	return ctx.Err()
}

// RunOne runs a job that somebody asks for, due or not.
func (s *Scheduler) RunOne(ctx context.Context, id string, now int64) error {
	jobs, err := s.Jobs()
	if err != nil {
		return err
	}
	i := slices.IndexFunc(jobs, func(j Job) bool { return j.ID == id })
	switch {
	case i < 0:
		return fmt.Errorf("no such replication job '%s'", id)
	case jobs[i].Target == s.Node && jobs[i].Remove == "":
		return errors.New("unable to sync to local node")
	}
	return s.replicate(ctx, jobs[i], now)
}
