// Package replication keeps copies of guests' volumes on other nodes, and activates a copy when its
// guest's node has failed.
//
// DESIGN.md explains the steps of a run, and why each crash leaves the last complete copy intact.
package replication

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"etcpve/agents/guest/job"
	"etcpve/agents/kit/guests/replica"
	"etcpve/agents/kit/host"
	"etcpve/agents/kit/notification"
	"etcpve/agents/kit/task"
	"etcpve/agents/kit/tunnel"
	"etcpve/agents/kit/wait"
	"etcpve/agents/replication/schedule"
	"etcpve/agents/replication/volumes"
	"etcpve/agents/storage"
	"etcpve/cfs/format/holding"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout"
	"etcpve/cfs/layout/pvefs"
)

// The directories of a node for the state and the logs of replication.
const (
	DefaultDir  = "/var/lib/pve-manager/replication"
	DefaultLogs = "/var/log/pve/replicate"
)

type (
	// A Job is a section of replication.cfg whose guest is on this node.
	Job = schedule.Job
	// Say adds a line to a log.
	Say = schedule.Say
)

// A Kind is what replication needs of a kind of guest. It has either Track or Freeze.
type Kind struct {
	Job func(vmid uint32, params map[string]string, log *task.Log) job.Job
	PID func(j job.Job) int // of a running guest

	// Track returns a running guest that tracks its writes. scratch returns the directory for a volume's temporary files.
	Track func(j job.Job, freezes bool, scratch func(volume string) string, say func(format string, args ...any)) replica.Tracker
	// Freeze blocks the writes of a running guest to its volumes while do runs.
	Freeze func(ctx context.Context, j job.Job, volumes []string, do func() error) error
	// Release undoes a Tracker's Hold, and the Freeze of a process that has died.
	Release func(ctx context.Context, j job.Job) error
	// EndMirror undoes a Tracker's Mirror. orphans has the sizes of its disks, by key, if it is closed.
	EndMirror func(ctx context.Context, j job.Job, orphans map[string]int64) error
	// DeleteSnapshot deletes a snapshot that the storage cannot, because the guest has its volume open. It may be nil.
	DeleteSnapshot func(ctx context.Context, j job.Job, volume, name string) (done bool, err error)
	// Activate prepares the copy of a volume that was in use for the guest's start. It may be nil.
	Activate func(ctx context.Context, j job.Job, volume string) error
}

// A Node is replication on one node. All fields but Notify and LastRunTime are required.
type Node struct {
	Tree    pvefs.Tree
	Name    string
	Dir     string // for states, saved bitmaps and temporary files
	Logs    string
	Turns   replica.Turns
	Catalog storage.Catalog
	Kinds   map[layout.Kind]Kind
	Images  volumes.Images
	Notify  func(context.Context, notification.Event) error

	// LastRunTime returns how long the last runs may take when the agent ends; 0 unless the node goes down.
	LastRunTime func(context.Context) time.Duration
}

func (n Node) tunnel() tunnel.Node { return tunnel.Node{Tree: n.Tree, Name: n.Name} }

func (n Node) store(vmid uint32) replica.Store { return replica.StoreOf(n.Dir, vmid) }

func (n Node) states() schedule.Files {
	return schedule.Files{Store: replica.Store(n.Dir), Logs: n.Logs}
}

// Log returns the lines of a job's last run.
func (n Node) Log(id string) ([]string, error) {
	text, err := os.ReadFile(filepath.Join(n.Logs, id))
	if errors.Is(err, fs.ErrNotExist) || err == nil && len(text) == 0 {
		return nil, nil
	}
	return strings.Split(strings.TrimSuffix(string(text), "\n"), "\n"), err
}

// guest returns the context for work on a guest, which reads its file wherever that was moved.
func (n Node) guest(kind layout.Kind, vmid uint32) job.Job {
	j := n.Kinds[kind].Job(vmid, nil, nil)
	j.Follow = true
	return j
}

// scheduler returns the scheduler of the node. line gets the lines of the logs too, and may be nil.
func (n Node) scheduler(line func(string)) schedule.Scheduler {
	members, _ := tunnel.ReadMembers(n.Tree) // then no other node is online
	states := n.states()
	states.Also = line
	return schedule.Scheduler{Node: n.Name, Zone: host.Location(), States: states, Sync: n.sync, Notify: n.notifyFailure, IsAway: func(node string) bool { return IsAway(view.Of(n.Tree), node) },
		Online: func(node string) bool { return node == n.Name || members.Online(node) == nil }}
}

// NotifyAboutJob sends a notification about the job with an ID, even if ctx has ended.
func (n Node) NotifyAboutJob(ctx context.Context, severity, id, title, text string) {
	if n.Notify != nil {
		_ = n.Notify(context.WithoutCancel(ctx), notification.Event{Severity: severity, Time: time.Now(), Title: title, Text: text, // the status has it too
			Fields: map[string]string{"type": "replication", "job-id": id, "hostname": n.Name}})
	}
}

func (n Node) notifyFailure(ctx context.Context, j Job, s schedule.State) {
	last := "never"
	switch r, err := replica.Read(view.Of(n.Tree), j.VMID); {
	case err != nil:
		last = "unknown"
	case r.Copies[j.Target].IsComplete() && !r.Copies[j.Target].Diverged:
		last = replica.FormatTime(r.Copies[j.Target].DataTime())
	}
	n.NotifyAboutJob(ctx, "error", j.ID, fmt.Sprintf("Replication Job: '%s' failed", j.ID),
		fmt.Sprintf("Replication job '%s' with target '%s' failed.\n\nLast successful sync: %s\nFailure count: %d\n\nError:\n%s\n", j.ID, j.Target, last, s.Failures, s.Error))
}

// ownerOf returns the guest with the node that it belongs to: its holder, or else the node of its file.
func ownerOf(v *view.View, vmid uint32) (g layout.Guest, found bool, err error) {
	if g, found, err = v.Locate(vmid); err != nil || !found {
		return g, false, err
	}
	held, err := holding.Read(v, vmid)
	if held.Node != "" {
		g.Node = held.Node
	}
	return g, true, err
}

// requestPath is the file that asks for a run of a job.
func requestPath(id string) string { return replica.Dir + "/" + id + ".now" }

// Request has a job run as soon as possible, by whichever node has its guest.
func Request(tree pvefs.Tree, id string) error {
	if err := tree.MkdirAll(replica.Dir); err != nil {
		return err
	}
	return tree.Save(requestPath(id), []byte(replica.FormatTime(time.Now().Unix())+"\n"))
}

// RunNow runs a job in this process, or all jobs of the node that are due for the ID "". line gets
// the lines of the logs, and may be nil. With verify, each run compares its whole copy.
func (n Node) RunNow(ctx context.Context, id string, verify bool, line func(string)) (failures error) {
	w, err := readWanted(view.Of(n.Tree), n.Name)
	if err != nil {
		return err
	}
	s := n.scheduler(line)
	jobs := s.Due(w.Jobs, s.States.Load, time.Now().Unix())
	if id != "" {
		jobs = slices.DeleteFunc(w.Jobs, func(j Job) bool { return j.ID != id })
		if len(jobs) == 0 {
			return fmt.Errorf("no such replication job '%s' for a guest of node '%s'", id, n.Name)
		}
	}
	for _, j := range jobs {
		j.Verifies = verify
		failures = errors.Join(failures, n.runWhenFree(ctx, s, j))
	}
	return failures
}

// runWhenFree repeats a run for as long as it has to give way to other work on its guest.
func (n Node) runWhenFree(ctx context.Context, s schedule.Scheduler, j Job) error {
	for {
		if err := n.run(ctx, s, j); !errors.Is(err, replica.ErrBusy) || wait.Sleep(ctx, busyPoll) != nil {
			return err
		}
	}
}

// busyPoll is how often a job is tried whose guest is busy.
const busyPoll = 500 * time.Millisecond

// run runs a job while nobody else works on its guest.
func (n Node) run(ctx context.Context, s schedule.Scheduler, j Job) error {
	if j.IsMirrored() && !j.Verifies && n.isMirroring(j.VMID) {
		return nil // it is up to date, and its mirror has the guest for good
	}
	return n.runThen(ctx, s, j, func(ctx context.Context, err error) error {
		if err != nil || !j.IsMirrored() {
			return err
		}
		y := &synchronizer{node: n, job: j}
		if running, err := y.guest().Running(ctx, j.VMID); err != nil || running {
			return err // the agent begins the mirror
		}
		return y.markInSync(ctx)
	})
}

// runThen runs a job, and passes the result to then before it lets others work on the guest.
func (n Node) runThen(ctx context.Context, s schedule.Scheduler, j Job, then func(context.Context, error) error) error {
	take := n.TakeTurn
	if j.IsLast {
		take = n.Turns.Preempt
	} else if j.IsMirrored() && !j.Verifies {
		take = n.Turns.Take
	}
	ctx, release, err := take(ctx, j.VMID)
	if err != nil {
		return err
	}
	defer release()
	if j.Requested {
		if err := n.Tree.Remove(requestPath(j.ID)); err != nil && !os.IsNotExist(err) {
			return err
		}
	}
	err = s.Run(ctx, j, time.Now().Unix())
	if schedule.IsPostponed(err) && j.Requested {
		err = errors.Join(err, Request(n.Tree, j.ID))
	}
	return then(ctx, err)
}

// scratchDir returns a directory for a guest's large temporary files: on the storage of a volume if
// that keeps files, and else in the node's own directory.
func (n Node) scratchDir(vmid uint32, volume string) string {
	if at, err := n.Catalog.Locate(volume); err == nil && at.Config.Path() != "" {
		return filepath.Join(at.Config.Path(), "replication", fmt.Sprint(vmid))
	}
	return string(n.store(vmid))
}
