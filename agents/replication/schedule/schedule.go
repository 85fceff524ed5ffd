// Package schedule decides when the replication jobs of a node run, and records how their runs end.
package schedule

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"etcpve/agents/kit/guests/replica"
	"etcpve/agents/kit/host"
	"etcpve/agents/kit/wait"
	"etcpve/cfs/format/copyage"
	"etcpve/cfs/layout"
)

// A Job is a section of replication.cfg whose guest is on this node, in its present direction.
type Job struct {
	replica.Job
	Kind      layout.Kind
	Requested bool // somebody has asked for a run now
	InSync    bool // its copy is recorded as being in sync
	LacksCopy bool // the record has no complete copy on its target
	IsLast    bool // this run precedes a shutdown, and ends the one in progress
	Verifies  bool // this run compares the whole copy

	Outdated string // why its copy needs a run before the schedule has one; "" if it does not
}

// IsMirrored reports whether the job keeps its copy in sync.
func (j Job) IsMirrored() bool {
	return j.Sync && j.Kind == layout.QEMU && j.Remove == "" && !j.Disabled
}

// A State is what a node knows of a job from its runs. Times are seconds since 1970.
type State struct {
	Version  int      `json:"version"`
	LastNode string   `json:"last_node,omitempty"`
	LastTry  int64    `json:"last_try,omitempty"`
	LastSync int64    `json:"last_sync,omitempty"`  // the start of the last run that succeeded
	Failures int      `json:"fail_count,omitempty"` // since then
	Error    string   `json:"error,omitempty"`
	Duration float64  `json:"duration,omitempty"` // seconds
	Storages []string `json:"storeid_list,omitempty"`
	Sent     int64    `json:"sent,omitempty"` // bytes

	LastVerify    int64 `json:"last_verify,omitempty"`     // the start of the last run that has compared the whole copy
	LastVerifyTry int64 `json:"last_verify_try,omitempty"` // of the last one that was to, or else of the first run
	Interruptions int   `json:"interruptions,omitempty"`   // postponed runs since the last success

	WasOutdated  bool `json:"was_outdated,omitempty"`  // the last run has failed to repair a fault of the copy
	QuickRetries int  `json:"quick_retries,omitempty"` // that are left after a failure while the target was away

	Postponed string       `json:"postponed,omitempty"` // why the job is due and does not run
	Process   host.Process `json:"process,omitzero"`    // that runs the job now
}

// States keep the state and the log of each job.
type States interface {
	Load(id string) State
	Save(id string, s State) error
	Forget(id string) error
	// OpenLog replaces the log of a job.
	OpenLog(id string) (say Say, end func())
}

// Say adds a line to a log.
type Say func(format string, args ...any)

// An Outcome is what a run has done.
type Outcome struct {
	Storages []string // of the guest's volumes; nil if they are not known
	Sent     int64    // bytes
	Verified bool     // it has compared all volumes with their copies
}

type postponement struct{ error }

func (p postponement) Unwrap() error { return p.error }

// Postponed marks the error of a run that could not take place, and counts as no failure.
func Postponed(err error) error { return postponement{err} }

// IsPostponed reports whether Postponed has marked an error.
func IsPostponed(err error) bool {
	_, postponed := errors.AsType[postponement](err)
	return postponed
}

// A Scheduler decides when the jobs of a node run, and records how they end.
type Scheduler struct {
	Node   string
	Online func(node string) bool
	Zone   *time.Location
	States States

	// Sync brings the copy up to date, or removes a job that is marked for that.
	Sync func(ctx context.Context, j Job, now int64, say Say) (Outcome, error)
	// IsAway reports whether a node is offline or drained at this moment. It may be nil.
	IsAway func(node string) bool
	// Notify hears of failures, but less and less often. It may be nil.
	Notify func(ctx context.Context, j Job, s State)
}

// IsScheduled reports whether a job runs by itself.
func (s Scheduler) IsScheduled(j Job) bool {
	return j.Remove != "" || !j.Disabled && j.Target != s.Node
}

// Next returns when a job is to run, 0 for not in the foreseeable future. One that has failed waits
// longer each time, up to half an hour, and for its target to be online.
func (s Scheduler) Next(j Job, state State) int64 {
	switch n := int64(state.Failures); {
	case !s.IsScheduled(j):
		return 0
	case j.Requested, j.Remove != "" && n == 0:
		return 1
	case n > 0 && j.Remove != "local" && !s.Online(j.Target):
		return 0
	case j.Remove != "":
		return state.LastTry + 60
	case state.WasOutdated && j.Outdated == "": // the fault has gone, as when the copy's storage is back
		return 1
	case n > 0 && state.QuickRetries > 0:
		return state.LastTry + quickRetryDelay
	case j.IsMirrored() && n > 0:
		return state.LastTry + int64(wait.AfterFailures(int(n), 5*time.Second, retryStep*time.Second).Seconds())
	case j.IsMirrored() && !j.InSync, j.Outdated != "" && n == 0:
		return 1
	case n > 0:
		return s.retryTime(j, state)
	case j.LacksCopy && state.LastSync > 0: // it was lost, unless the record of the last run is still on its way
		soon := state.LastTry + int64(state.Duration) + 60
		return min(soon, cmp.Or(s.eventAfter(j, state.LastTry), soon))
	}
	return s.eventAfter(j, state.LastTry)
}

// The pause after a failed run grows by retryStep, and is maxRetryPause from the fourth failure on. Both are in seconds.
const retryStep, maxRetryPause = 5 * 60, 30 * 60

// retryTime returns when a job runs after a failure. One that runs at least once in a retryStep keeps
// its schedule at first, and leaves out more runs the longer the fault lasts.
func (s Scheduler) retryTime(j Job, state State) int64 {
	latest := state.LastTry + maxRetryPause
	if state.Failures <= 3 {
		latest = state.LastTry + int64(state.Failures)*retryStep
	}
	next := s.eventAfter(j, state.LastTry)
	if second := s.eventAfter(j, next); next == 0 || second == 0 || second-next > retryStep {
		return latest
	}
	pause := wait.AfterFailures(state.Failures, 30*time.Second, maxRetryPause*time.Second)
	return min(latest, max(next, state.LastTry+int64(pause.Seconds())))
}

// eventAfter returns the first time of a job's schedule after another; 0 if there is none.
func (s Scheduler) eventAfter(j Job, after int64) int64 {
	if next, ok := copyage.NextRun(j.Schedule, time.Unix(after, 0).In(s.Zone)); ok {
		return next.Unix()
	}
	return 0
}

// How late a copy may be, in seconds.
const (
	MinDelay = 5 * 60
	maxDelay = 60 * 60
)

// IsOverdue reports whether a job should long have replaced a copy with the data of a time. A job may
// be late by one interval of its schedule, within MinDelay and maxDelay.
func (s Scheduler) IsOverdue(j Job, copied, now int64) bool {
	if !s.IsScheduled(j) || j.Remove != "" {
		return false
	}
	if j.IsMirrored() {
		return now > copied+MinDelay
	}
	due := s.eventAfter(j, copied)
	return due > 0 && now > due+min(max(s.eventAfter(j, due)-due, MinDelay), maxDelay)
}

// verifyRetry is after how many seconds a comparison is tried again that has not finished. The runs
// in between send only changes, so that interruptions cannot keep the copy from being updated.
const verifyRetry = 6 * 60 * 60

// IsVerifyDue reports whether the next run of a job compares the whole copy.
func IsVerifyDue(j Job, state State, now int64) bool {
	return j.Verify > 0 && j.Remove == "" && state.LastVerifyTry > 0 && now >= state.LastVerify+j.Verify && now >= state.LastVerifyTry+verifyRetry
}

// Due returns the jobs that are to run now, the longest due one first.
func (s Scheduler) Due(jobs []Job, state func(id string) State, now int64) []Job {
	next := map[string]int64{}
	for _, j := range jobs {
		next[j.ID] = s.Next(j, state(j.ID))
	}
	due := slices.DeleteFunc(slices.Clone(jobs), func(j Job) bool { return next[j.ID] == 0 || next[j.ID] > now })
	slices.SortFunc(due, func(a, b Job) int {
		return cmp.Or(cmp.Compare(next[a.ID], next[b.ID]), cmp.Compare(a.VMID, b.VMID), cmp.Compare(a.ID, b.ID))
	})
	return due
}

// Run runs a job, due or not, and records how it ends.
func (s Scheduler) Run(ctx context.Context, j Job, now int64) error {
	if j.Target == s.Node && j.Remove == "" {
		return errors.New("unable to sync to local node")
	}
	before, began := s.States.Load(j.ID), time.Now()
	if j.Verifies = j.Verifies || IsVerifyDue(j, before, now); j.Verifies || before.LastVerifyTry == 0 {
		before.LastVerifyTry = now
	}
	state := before
	state.LastNode, state.LastTry, state.Postponed, state.Process = s.Node, now, "", ownProcess()
	if err := s.States.Save(j.ID, state); err != nil {
		return fmt.Errorf("cannot save the state of job %s: %w", j.ID, err)
	}
	say, end := s.States.OpenLog(j.ID)
	defer end()
	say("start replication job")
	done, err := s.Sync(ctx, j, now, say)
	state.Process, state.Duration, state.Sent = host.Process{}, time.Since(began).Seconds(), done.Sent
	if done.Storages != nil {
		state.Storages = done.Storages
	}
	isCounted := false
	state.WasOutdated = err != nil && j.Outdated != ""
	switch {
	case err == nil && j.Remove != "":
		say("end replication job")
		return s.States.Forget(j.ID)
	case err == nil:
		say("end replication job")
		state.LastSync, state.Failures, state.Error, state.Interruptions, state.QuickRetries = now, 0, "", 0, 0
		if done.Verified {
			state.LastVerify = now
		}
	case IsPostponed(err):
		say("replication job postponed: %s", err)
		state = before
		state.Postponed, state.Process, state.Interruptions = err.Error(), host.Process{}, state.Interruptions+1
	default:
		say("end replication job with error: %s", err)
		isCounted = s.noteFailure(j, &state, err)
	}
	saved := s.States.Save(j.ID, state)
	if isCounted && s.Notify != nil && isWorthNotifying(state.Failures) {
		s.Notify(ctx, j, state)
	}
	return errors.Join(err, saved)
}

// A target that is back online gets a minute for its agents and storages.
const (
	quickRetries    = 6
	quickRetryDelay = 10 // seconds
)

// noteFailure reports whether a failure counts. One that follows from the absence of the target shows
// in the status, but sends no notification and lengthens no pause.
func (s Scheduler) noteFailure(j Job, state *State, cause error) (isCounted bool) {
	state.Error, state.QuickRetries = cause.Error(), max(state.QuickRetries-1, 0)
	if s.IsAway != nil && s.IsAway(j.Target) {
		state.QuickRetries = quickRetries
	}
	if isCounted = state.QuickRetries == 0; isCounted || state.Failures == 0 {
		state.Failures++
	}
	return isCounted
}

// Fail records the failure of a job between its runs.
func (s Scheduler) Fail(ctx context.Context, j Job, cause error) error {
	state := s.States.Load(j.ID)
	state.LastTry = time.Now().Unix()
	isCounted := s.noteFailure(j, &state, cause)
	err := s.States.Save(j.ID, state)
	if isCounted && s.Notify != nil {
		s.Notify(ctx, j, state)
	}
	return err
}

// isWorthNotifying holds for the first three failures in a row, and then for the 48th, 96th, 192nd and so on.
func isWorthNotifying(failures int) bool {
	days := failures / 48
	return failures <= 3 || failures%48 == 0 && days&(days-1) == 0
}
