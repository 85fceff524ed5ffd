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
	"etcpve/agents/kit/host"
	"etcpve/agents/kit/jobs"
	"etcpve/agents/kit/task"
	"etcpve/agents/storage"
	"etcpve/agents/storage/datastore"
	"etcpve/agents/storage/series"
	"etcpve/cfs/format/backupcron"
	"etcpve/cfs/format/calendar"
	"etcpve/cfs/format/definitions"
	"etcpve/cfs/format/section"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout"
	"etcpve/cfs/layout/pvefs"
)

// relistAfter is how long a list of a storage's backups is used, unless this node has made one since.
const relistAfter = time.Hour

// maxClockError is how far in the future a backup may be dated that still counts. Archives are named in local time.
const maxClockError = 24 * time.Hour

// A backupCheck compares the backups of the node's guests with the schedules of their jobs.
type backupCheck struct {
	Options
	listings  map[string]listing   // by storage
	firstSeen map[string]time.Time // since when this agent has seen a guest in a job, by the ID of the problem
}

type listing struct {
	time   time.Time
	newest map[uint32]time.Time // by VMID
}

func (c *backupCheck) look(ctx context.Context, s *Snapshot) (all []problem.Finding, _ error) {
	backupJobs, e1 := readBackupJobs(c.Tree)
	cluster, e2 := backup.Look(c.Tree)
	defaults, _, e3 := backup.Defaults(c.BackupDefaults)
	if err := errors.Join(e1, e2, e3); err != nil {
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
		target := slices.IndexFunc(s.Storages, func(c *storage.Config) bool { return c.ID == id })
		var newest map[uint32]time.Time
		if target >= 0 { // a hook script may enable the storage only for the run
			newest, err = c.newestBackups(ctx, s, id)
			failures = errors.Join(failures, err)
		}
		for _, vmid := range byNode[c.Node] {
			p := problem.Problem{Condition: problem.BackupOverdue, Node: c.Node, VMID: vmid, Storage: id, Object: job.ID}
			if firstSeen[p.ID()] = c.firstSeen[p.ID()]; firstSeen[p.ID()].IsZero() {
				firstSeen[p.ID()] = s.Now
			}
			f := unknown(p)
			if newest != nil {
				f = lateness(s, p, schedule, newest[vmid], firstSeen[p.ID()], s.Storages[target].Shared())
			}
			all = append(all, f)
		}
	}
	c.firstSeen = firstSeen
	return all, failures
}

// lateness measures the hours since the first run of a job that has left no backup of a guest.
func lateness(s *Snapshot, p problem.Problem, schedule *calendar.Event, newest, firstSeen time.Time, isShared bool) problem.Finding {
	f := found(p, fmt.Sprintf("%s has no backup on storage '%s'", s.describeGuest(s.Guests[p.VMID]), p.Storage))
	if !newest.IsZero() {
		f.Text += " since " + newest.In(host.Location()).Format("2006-01-02 15:04")
	}
	f.Text += ", although job '" + p.Object + "' was due"
	// The guest may be new, or its last backups may be on the local storage of another node.
	mayHaveNewer := newest.IsZero() || !isShared
	if mayHaveNewer && newest.Before(firstSeen) {
		newest, f.Unknown = firstSeen, true
	}
	f.Value = -1
	if due, ok := schedule.Next(newest.In(host.Location())); ok {
		f.Value = s.Now.Sub(due).Hours()
	}
	return f
}

func (c *backupCheck) newestBackups(ctx context.Context, s *Snapshot, id string) (map[uint32]time.Time, error) {
	ended, _ := task.History(c.TaskLogs) // the check of the tasks reports an error
	last := c.listings[id]
	hasNewBackup := slices.ContainsFunc(ended, func(t task.File) bool { return t.UPID.Type == backup.Task && t.Ended >= last.time.Unix() })
	if s.Now.Sub(last.time) < relistAfter && !hasNewBackup {
		return last.newest, nil
	}
	volumes, err := c.Catalog.List(ctx, id, "backup", 0)
	if err != nil {
		return nil, err
	}
	newest := map[uint32]time.Time{}
	guests := map[uint32]series.Guest{}
	for _, v := range volumes {
		if _, known := guests[v.VMID]; !known && v.VMID != 0 {
			if guests[v.VMID], err = series.Present(c.Tree, v.VMID); err != nil {
				return nil, err
			}
		}
		made := time.Unix(v.Created, 0)
		counts := v.Verified != datastore.Failed && guests[v.VMID].Owns(v.Series, v.Created) && made.Sub(s.Now) < maxClockError
		if counts && made.After(newest[v.VMID]) {
			newest[v.VMID] = made
		}
	}
	if c.listings == nil {
		c.listings = map[string]listing{}
	}
	c.listings[id] = listing{s.Now, newest}
	return newest, nil
}

func readBackupJobs(tree pvefs.Tree) ([]jobs.Job, error) {
	text, e1 := view.Of(tree).Text(jobs.File)
	cron, e2 := view.Of(tree).Text(backupcron.File)
	all, _ := backup.CronJobs(cron) // its status names the lines that are no jobs
	for _, s := range section.Parse(definitions.Jobs, jobs.File, text, true).Sections {
		if s.Type == backup.Task && s.IsUsable() {
			all = append(all, jobs.Job{Type: s.Type, ID: s.ID, Values: s.Values})
		}
	}
	return all, errors.Join(e1, e2)
}
