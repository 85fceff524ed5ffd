package checks

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"etcpve/agents/alerts/problem"
	"etcpve/agents/backup"
	selection "etcpve/agents/backup/jobs"
	"etcpve/agents/backup/lastgood"
	"etcpve/agents/kit/host"
	"etcpve/agents/storage"
	"etcpve/cfs/format/calendar"
	"etcpve/cfs/layout"
)

// A backupCheck compares the backups of the node's guests with the schedules of their jobs.
type backupCheck struct {
	Options
	firstSeen map[string]time.Time // since when this agent has seen a guest in a job, by the ID of the problem
}

func (c *backupCheck) look(_ context.Context, s *Snapshot) (all []problem.Finding, _ error) {
	backupJobs, e1 := backup.ReadJobs(c.Tree, backup.Task)
	cluster, e2 := backup.Look(c.Tree)
	defaults, _, e3 := backup.Defaults(c.BackupDefaults)
	report, e4 := lastgood.Read(c.Tree, s.Now, func(g layout.Guest) bool { return g.Node == c.Node })
	if err := errors.Join(e1, e2, e3, e4); err != nil {
		return nil, err
	}
	uncovered, _ := cluster.Uncovered(backupJobs) // the status of jobs.cfg reports a job that selects nothing
	uncovered = slices.DeleteFunc(uncovered, func(g layout.Guest) bool { return g.Node != c.Node || s.Samples.Guests[g.VMID].Template })
	if len(uncovered) > 0 {
		all = append(all, found(problem.Problem{Condition: problem.NoBackupJob, Node: c.Node}, fmt.Sprintf("No backup job covers %s on node %s", count(len(uncovered), "guest"), c.Node)))
	}
	var failures error
	firstSeen := map[string]time.Time{}
	for _, job := range backupJobs {
		settings := selection.Settings(job.Values)
		byNode, _ := cluster.Chosen(settings) // as above
		id, _ := backup.Target(settings, defaults)
		schedule, err := calendar.Parse(job.Get("schedule"))
		if !job.Enabled() || len(byNode[c.Node]) == 0 || id == "" || err != nil {
			continue
		}
		// A hook script may enable the storage only for the run.
		isEnabled := slices.ContainsFunc(s.Storages, func(c *storage.Config) bool { return c.ID == id })
		gap, isUnlisted := report.GapOf(id, c.Node)
		if isEnabled && gap.IsFailure {
			failures = errors.Join(failures, errors.New(gap.Reason))
		}
		for _, vmid := range byNode[c.Node] {
			p := problem.Problem{Condition: problem.BackupOverdue, Node: c.Node, VMID: vmid, Storage: id, Object: job.ID}
			if firstSeen[p.ID()] = c.firstSeen[p.ID()]; firstSeen[p.ID()].IsZero() {
				firstSeen[p.ID()] = s.Now
			}
			f := unknown(p)
			if isEnabled && !isUnlisted {
				newest := report.NewestOn(id, vmid)
				f = lateness(s, p, schedule, newest.Time, firstSeen[p.ID()], !newest.IsPartial)
			}
			all = append(all, f)
		}
	}
	c.firstSeen = firstSeen
	return all, failures
}

// lateness measures the hours since the first run of a job that has left no backup of a guest.
func lateness(s *Snapshot, p problem.Problem, schedule *calendar.Event, newest, firstSeen time.Time, isComplete bool) problem.Finding {
	f := found(p, fmt.Sprintf("%s has no backup on storage '%s'", s.describeGuest(s.Guests[p.VMID]), p.Storage))
	if !newest.IsZero() {
		f.Text += " since " + newest.In(host.Location()).Format("2006-01-02 15:04")
	}
	f.Text += ", although job '" + p.Object + "' was due"
	// The guest may be new, or its last backups may be on the local storage of a node that does not answer.
	mayHaveNewer := newest.IsZero() || !isComplete
	if mayHaveNewer && newest.Before(firstSeen) {
		newest, f.Unknown = firstSeen, true
	}
	f.Value = -1
	if due, ok := schedule.Next(newest.In(host.Location())); ok {
		f.Value = s.Now.Sub(due).Hours()
	}
	return f
}
