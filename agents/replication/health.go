package replication

import (
	"fmt"
	"strings"
	"time"

	"etcpve/agents/kit/guests/replica"
	"etcpve/agents/kit/reconcile"
	"etcpve/agents/replication/schedule"
	"etcpve/cfs/layout"
)

// healthCheckPeriod is how often a node checks its copies.
const healthCheckPeriod = 30 * time.Second

// A jobHealth is what is known of a job on the node of its guest.
type jobHealth struct {
	schedule.Job
	schedule.State
	Next   int64 // when it is to run; 0 for not in the foreseeable future
	Record replica.Record

	Lapse lapseKind
}

// Copy is the copy that the job keeps.
func (s jobHealth) Copy() replica.Copy { return s.Record.Copies[s.Target] }

// SyncTime is the time of the data that the job has brought to its target; 0 if it has none.
func (s jobHealth) SyncTime() int64 {
	if s.Copy().Diverged {
		return 0
	}
	return s.Copy().DataTime()
}

// A lapseKind is a way in which a job fails without a failed run.
type lapseKind int

// The lapses.
const (
	noLapse          lapseKind = iota
	lapseTooOld                // the copy is older than max-age
	lapseOverdue               // the runs do not keep up with the schedule
	lapseUnconfirmed           // the target does not check the copy
)

const (
	confirmLimit     = 3 * int64(healthCheckPeriod/time.Second) // seconds for which a check of the target holds
	maxInterruptions = 3                                        // of a first copy, after which it can be overdue while it runs
)

// healthFacts are what a node knows of all its jobs.
type healthFacts struct {
	Now       time.Time
	Scheduler schedule.Scheduler
	Checked   map[string]int64 // by node: when it has last checked its copies; no entry for an older release
	JobsSaved int64            // when replication.cfg was last changed
}

// FindLapse judges the job.
func (s jobHealth) FindLapse(seen healthFacts) lapseKind {
	now, copied := seen.Now.Unix(), s.SyncTime()
	checked, checks := seen.Checked[s.Target]
	isVerifying := s.IsRunning() && s.LastVerifyTry == s.LastTry && s.LastSync > 0
	isHeldUp := s.Postponed != "" || s.Interruptions >= maxInterruptions
	switch {
	case s.MaxAge > 0 && copied > 0 && now-copied > s.MaxAge:
		return lapseTooOld
	case s.Disabled || s.Remove != "":
	case copied == 0 && isHeldUp && now > seen.JobsSaved+schedule.MinDelay:
		return lapseOverdue
	case copied == 0:
	case !isVerifying && seen.Scheduler.IsOverdue(s.Job, copied, now):
		return lapseOverdue
	case checks && now-max(checked, s.Copy().Time) > confirmLimit:
		return lapseUnconfirmed
	}
	return noLapse
}

// DescribeLapse is "" for noLapse.
func (s jobHealth) DescribeLapse() (text string) {
	switch {
	case s.Lapse == lapseTooOld:
		text = fmt.Sprintf("the copy of %s is older than max-age, so HA will not use it", replica.FormatTime(s.SyncTime()))
	case s.Lapse == lapseUnconfirmed:
		return fmt.Sprintf("node %s has not confirmed its copy for more than %d seconds; it or its replication agent may be down", s.Target, confirmLimit)
	case s.Lapse == noLapse:
		return ""
	case s.SyncTime() == 0:
		text = "the job is overdue, and has no complete copy"
	default:
		text = "the job is overdue, and its copy is of " + replica.FormatTime(s.SyncTime())
	}
	if s.Postponed != "" {
		text += "; " + s.Postponed
	} else if s.Interruptions > 0 {
		text += fmt.Sprintf("; %d runs were interrupted", s.Interruptions)
	}
	return text
}

// Problem says why the job does not protect its guest as configured; "" if it does.
func (s jobHealth) Problem(node string) string {
	switch {
	case s.Error != "":
		return s.Error
	case s.Target == node && s.Remove == "":
		return "unable to sync to local node"
	case s.Sync && s.Kind != layout.QEMU && s.Remove == "":
		return "mode sync works only for VMs, so this container is replicated on the schedule"
	case s.Sync && s.Keep > 0 && s.Remove == "":
		return "keep has no effect with mode sync"
	case s.Copy().Fault() != "" && s.Remove == "":
		return s.Outdated
	}
	return s.DescribeLapse()
}

// PendingReason says what a job without a problem has still to do.
func (s jobHealth) PendingReason() string {
	if s.Remove != "" {
		return "the job is being removed"
	}
	if s.SyncTime() > 0 {
		return "the copy on node " + s.Target + " is not in sync"
	}
	return "node " + s.Target + " has no complete copy yet"
}

// Lines describe the copy in the status of replication.cfg.
func (s jobHealth) Lines() (lines []reconcile.Line) {
	line := func(key, value string) { lines = append(lines, reconcile.Line{Key: key + " " + s.ID, Value: value}) }
	if s.InSync && s.Outdated == "" {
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
