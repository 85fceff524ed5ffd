package job

import (
	"context"
	"fmt"
	"maps"
	"time"

	"etcpve/agents/guest/guestkit"
	"etcpve/agents/guest/holder"
	"etcpve/agents/guest/power"
	"etcpve/agents/kit/task"
	"etcpve/agents/kit/wait"
	"etcpve/cfs/format/holding"
)

// AwaitArrival waits while the volumes of a stopped guest follow its file to this node.
func (j Job) AwaitArrival(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, power.StartTimeout)
	defer cancel()
	for arriving := false; ; arriving = true {
		s, err := j.Standing(j.VMID)
		if err != nil || s.Record.Runs() || s.Record.Problem != "" || j.isHibernated(ctx) {
			return
		}
		if c, err := j.Load(ctx, j.VMID); err != nil || !s.Elsewhere && c.Main.Get("lock") != guestkit.LockMigrate {
			return
		}
		// After the hand-over, the guest stays locked for a moment, until the receiving task ends.
		if !s.Elsewhere && !arriving && !j.IsReceiving(j.VMID) {
			return
		}
		if !arriving && s.Elsewhere {
			j.Log.Printf("waiting: %s", holder.Describe(s.Record, j.VMID))
		}
		if wait.Sleep(ctx, arrivalPoll) != nil {
			return
		}
	}
}

const arrivalPoll = 50 * time.Millisecond

// EndStray carries out a "stop" or "shutdown" of a guest that does not run where its file is, and
// reports whether the guest was such a one.
func (j Job) EndStray(ctx context.Context, what string, shutDown func(Job) error) (isStray bool, err error) {
	s, err := j.Standing(j.VMID)
	switch r := s.Record; {
	case err != nil || r.Node == "" || r.Kind != j.Kind:
		return false, nil // without the tree, the ordinary way fails with the reason
	case s.Elsewhere:
		return true, j.endOnHolder(ctx, what, r)
	case s.Displaced && what == "shutdown":
		j.Follow = true
		return true, shutDown(j)
	case s.Displaced:
		j.Follow = true
		if _, err := j.Unlocked(ctx); err != nil {
			return true, err
		}
	default:
		if _, err := j.Load(ctx, j.VMID); Gone(err) != nil || err == nil {
			return false, nil
		}
		if what == "shutdown" {
			return true, fmt.Errorf("%s has no configuration: restore the configuration file, or use '%s stop'", j.Name(), guestkit.Tool(j.Kind))
		}
	}
	if err := j.OverruleShutdown(ctx); err != nil {
		return true, err
	}
	return true, j.Guest.Stop(ctx, j.VMID, j.Log.Printf)
}

// endOnHolder passes the task on to the node that holds the guest.
func (j Job) endOnHolder(ctx context.Context, what string, r holding.Record) error {
	id := j.VMID
	if r.RunsAs != 0 {
		id = r.RunsAs
	}
	if what == "stop" && r.RunsAs != 0 || !r.Runs() { // or it would start here next
		if err := j.Tree.Retry(ctx, func() error { return power.WriteIfConfigured(j.Tree, j.VMID, power.Stopped) }); err != nil || !r.Runs() {
			return err
		}
	}
	j.Log.Printf("%s %d runs on node '%s'", guestkit.Noun(j.Kind), id, r.Node)
	return task.Ask(ctx, j.Tree, r.Node, task.Request{Type: guestkit.TaskType(j.Kind, what), ID: fmt.Sprint(id), Params: maps.Clone(j.Params)})
}
