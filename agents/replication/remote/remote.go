// Package remote replicates guests to another cluster, and switches them between the two.
//
// The source cluster has the job and the API token, and opens every connection. The other cluster has
// a standby: a locked guest whose record says that it is live elsewhere. After a failover the source's
// guest becomes the standby, and the same job fetches the changes. The blocks travel by the code of
// package replication. Its DESIGN.md explains why the guest is live in one cluster only.
package remote

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strconv"
	"time"

	"etcpve/agents/guest/guestkit"
	"etcpve/agents/guest/job"
	"etcpve/agents/guest/verbs"
	"etcpve/agents/kit/guests/replica"
	"etcpve/agents/kit/host"
	"etcpve/agents/kit/task"
	"etcpve/agents/replication"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout"
)

// A Node is remote replication on one node. All fields are required.
type Node struct {
	replication.Node
	TaskLogs string
	Logger   *slog.Logger

	// Devices name, for each kind of guest, the settings that use devices of a node.
	Devices map[layout.Kind]func(*guest.Config) []string
}

func (n Node) clearances() replica.Clearances { return replica.Clearances(n.Turns) }

// A side is this cluster's half of a pair: the live guest, or the standby.
type side struct {
	job.Job
	node Node
	user string // in whose name tasks run; "" for root
	say  replication.Say
}

// locate returns a guest of the cluster.
func (n Node) locate(vmid uint32) (layout.Guest, error) {
	g, found, err := view.Of(n.Tree).Locate(vmid)
	if err == nil && !found {
		err = fmt.Errorf("guest %d does not exist", vmid)
	}
	return g, err
}

// side returns a guest of this node, for work outside of a task.
func (n Node) side(kind layout.Kind, vmid uint32) side {
	return side{Job: n.Guest(kind, vmid), node: n, say: func(format string, args ...any) {
		n.Logger.Info(fmt.Sprintf(format, args...), "agent", agentName, "vmid", vmid)
	}}
}

func (s side) record() (replica.Record, error) { return replica.Read(view.Of(s.Tree), s.VMID) }

// lock keeps runs and changes of the guest's role apart.
func (s side) lock(ctx context.Context) (unlock func(), err error) {
	if err := os.MkdirAll(string(s.node.Turns), 0o755); err != nil {
		return nil, err
	}
	return host.Flock(ctx, filepath.Join(string(s.node.Turns), fmt.Sprintf("remote-%d.lock", s.VMID)))
}

// lockWait is how long a change of role waits for another one.
const lockWait = 30 * time.Second

// exclusively ends the guest's run, and calls do while no other run or change of role can begin.
func (s side) exclusively(ctx context.Context, do func() error) error {
	waiting, cancel := context.WithTimeout(ctx, lockWait)
	defer cancel()
	resume, err := s.node.Turns.Pause(waiting, s.VMID)
	unlock := func() {}
	if err == nil {
		unlock, err = s.lock(waiting)
	}
	if resume(); errors.Is(err, host.ErrLocked) {
		return fmt.Errorf("a failover, failback or test of %s is in progress", s.Name())
	} else if err != nil {
		return err
	}
	defer unlock()
	return do()
}

// pollUntil calls done until it reports true or fails, and reports whether that was within a limit.
func pollUntil(ctx context.Context, limit time.Duration, done func() (bool, error)) (bool, error) {
	for late := time.After(limit); ; {
		if ok, err := done(); ok || err != nil {
			return ok, err
		}
		select {
		case <-time.After(200 * time.Millisecond):
		case <-late:
			return false, nil
		case <-ctx.Done():
			return false, ctx.Err()
		}
	}
}

// runTask has the node's task agent do something to the guest, and waits for it.
func (s side) runTask(ctx context.Context, name string, params map[string]string) error {
	return task.Ask(ctx, s.Tree, s.Node, task.Request{Type: name, ID: fmt.Sprint(s.VMID), User: s.user, Params: params})
}

func (s side) isManaged(ctx context.Context) (bool, error) {
	return verbs.Work{Job: s.Job}.HighlyAvailable(ctx, s.VMID)
}

// start starts the guest, or has HA do so.
func (s side) start(ctx context.Context) error {
	managed, err := s.isManaged(ctx)
	if err != nil {
		return err
	}
	if s.say("starting %s", s.Name()); managed {
		return s.runTask(ctx, "hastart", nil)
	}
	if running, err := s.Guest.Running(ctx, s.VMID); err != nil || running {
		return err
	}
	return s.runTask(ctx, guestkit.TaskType(s.Kind, "start"), nil)
}

// haWait is how long HA may take to act on a request.
const haWait = time.Minute

// shutDown stops the guest, forcibly after a timeout.
func (s side) shutDown(ctx context.Context, timeout time.Duration) error {
	managed, err := s.isManaged(ctx)
	if err != nil {
		return err
	}
	s.say("shutting down %s", s.Name())
	params := map[string]string{"timeout": strconv.Itoa(int(timeout.Seconds()))}
	if !managed {
		params["forceStop"] = "1"
		return s.runTask(ctx, guestkit.TaskType(s.Kind, "shutdown"), params)
	}
	if err := s.runTask(ctx, "hastop", params); err != nil {
		return err
	}
	stopped, err := pollUntil(ctx, timeout+haWait, func() (bool, error) {
		running, err := s.Guest.Running(ctx, s.VMID)
		return !running, err
	})
	if err == nil && !stopped {
		err = fmt.Errorf("HA has not stopped %s", s.Name())
	}
	return err
}

func (s side) notify(ctx context.Context, severity, title, text string) {
	s.node.NotifyAboutJob(ctx, severity, replica.RemoteJobID(s.VMID), title, text+"\n")
}
