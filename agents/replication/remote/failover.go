package remote

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"etcpve/agents/guest/conf"
	"etcpve/agents/kit/guests/replica"
	"etcpve/agents/kit/task"
)

// Tasks returns the handlers of the tasks, and their repairs. A failover or failback needs no repair:
// each step leaves at most one live guest, and the task can be repeated.
func (n Node) Tasks() (handlers, repairs map[string]task.Handler) {
	locked := func(do func(side, context.Context) error) task.Handler {
		return n.handler(func(s side, ctx context.Context) error {
			return s.exclusively(ctx, func() error { return do(s, ctx) })
		})
	}
	return map[string]task.Handler{
		"replicate": n.handler(side.runOnRequest), "failover": locked(side.failover), "failback": locked(side.failback),
		"standbytest": locked(side.startTest), "standbydestroy": locked(side.destroy),
	}, map[string]task.Handler{"standbytest": n.handler(side.undoTest)}
}

func (n Node) handler(do func(side, context.Context) error) task.Handler {
	return func(ctx context.Context, r task.Request, log *task.Log) error {
		vmid, err := conf.VMID(r.ID)
		if err != nil {
			return err
		}
		g, err := n.locate(vmid)
		if err != nil {
			return err
		}
		if g.Node != n.Name {
			return fmt.Errorf("guest %d is on node '%s'", vmid, g.Node)
		}
		return do(side{Job: n.Kinds[g.Kind].Job(vmid, r.Params, log), node: n, say: log.Printf}, ctx)
	}
}

// runOnRequest runs the job after the run that is in progress.
func (s side) runOnRequest(ctx context.Context) error {
	unlock, err := s.lock(ctx)
	if err != nil {
		return err
	}
	defer unlock()
	j, err := s.job()
	if err != nil {
		return err
	}
	return s.runWhenFree(ctx, j)
}

// busyWait is how long a task repeats a run that has to give way to other work.
const busyWait = 10 * time.Minute

func (s side) runWhenFree(ctx context.Context, j replica.RemoteJob) (failure error) {
	_, err := pollUntil(ctx, busyWait, func() (bool, error) {
		if failure = replica.ErrBusy; !s.node.IsBusy(s.VMID) {
			failure = s.run(ctx, j, func(line string) { s.say("%s", line) })
		}
		return !errors.Is(failure, replica.ErrBusy), nil
	})
	return errors.Join(failure, err)
}

func (s side) shallStart() bool { return s.Text("start") != "0" }

func (s side) shutdownTimeout() time.Duration { return s.Seconds("timeout", 3*time.Minute) }

// failover makes the guest live in the cluster of the standby. It works in either cluster.
func (s side) failover(ctx context.Context) error {
	p, e1 := s.pair()
	r, e2 := s.record()
	switch err := errors.Join(e1, e2); {
	case err != nil:
		return err
	case p.Source:
		return s.failoverFromSource(ctx, roleOf(r))
	case p.ID == "":
		return fmt.Errorf("%s is not replicated between two clusters", s.Name())
	case !r.IsStandby():
		return fmt.Errorf("%s is already live in this cluster", s.Name())
	}
	if info, err := os.Stat(s.node.heardFile(s.VMID)); err == nil && time.Since(info.ModTime()) < sourceSilence && !s.Bool("force") {
		return fmt.Errorf("the source cluster reported the guest as live %s ago. Run 'pvesr failover' there to lose no data, or wait until it has been silent for %s, or use --force",
			time.Since(info.ModTime()).Round(time.Second), sourceSilence)
	}
	return s.promoteAndStart(ctx, "failover", false)
}

// sourceSilence is how long the source must not have asked before a failover. Its last clearance has expired by then.
const sourceSilence = replica.ClearanceTime + 15*time.Second

func (s side) promoteAndStart(ctx context.Context, how string, forced bool) error {
	if err := s.promote(ctx, how, forced); err != nil {
		return err
	}
	if err := s.node.clearances().Grant(s.VMID, time.Now()); err != nil || !s.shallStart() {
		return err
	}
	if err := s.start(ctx); err != nil {
		return fmt.Errorf("%s is live in this cluster, but has not started: %w", s.Name(), err)
	}
	return nil
}

// failoverFromSource hands the guest over without losing a write.
func (s side) failoverFromSource(ctx context.Context, own role) error {
	j, err := s.job()
	if err != nil {
		return err
	}
	p, err := s.peer(j)
	if err != nil {
		return err
	}
	defer p.Close()
	other, err := p.askRole(ctx, own)
	switch {
	case err != nil:
		return err
	case other == live && own == standby:
		return fmt.Errorf("%s is already live in cluster '%s'", s.Name(), j.Cluster)
	case other == live && s.Bool("force"):
		return s.demote(ctx, true)
	case other == live, other == absent && own == standby:
		return errors.New(describeRoles(j, own, other))
	case own == live:
		if err := s.runWhenFree(ctx, j); err != nil {
			return err
		}
		if err := s.handOver(ctx, s.shutdownTimeout(), func() error { _, err := s.push(ctx, p); return err }); err != nil {
			return err
		}
	}
	if err := p.do(ctx, command{Name: cmdPromote, Start: s.shallStart()}); err != nil {
		return fmt.Errorf("%s is a standby here, and 'pvesr remote status' in the other cluster shows whether it is live there: %w", s.Name(), err)
	}
	s.say("%s is live in cluster '%s', with the VMID %d", s.Name(), j.Cluster, j.TargetVMID)
	return nil
}

// failback makes the guest live in the cluster that has its job.
func (s side) failback(ctx context.Context) error {
	paired, e1 := s.pair()
	r, e2 := s.record()
	if err := errors.Join(e1, e2); err != nil {
		return err
	}
	if !paired.Source {
		return fmt.Errorf("this cluster does not replicate %s to another one; run the failback in the cluster that has the job", s.Name())
	}
	var p peer
	own, other := roleOf(r), role("")
	j, err := s.job()
	if err == nil {
		p, err = s.peer(j)
	}
	if err == nil {
		defer p.Close()
		other, err = p.askRole(ctx, own)
	}
	switch force := s.Bool("force"); {
	case own == standby && force && (err != nil || other == absent):
		s.Log.Warnf("this copy lacks all changes since the last replication run, and the guest may still be running in the other cluster")
		return s.promoteAndStart(ctx, "forced failback", true)
	case err != nil:
		return err
	case own == live && other != live:
		return fmt.Errorf("%s is already live in this cluster", s.Name())
	case own == live && paired.Forced && force:
		s.say("stopping the guest in cluster '%s', which keeps its volumes", j.Cluster)
		return p.do(ctx, command{Name: cmdYield})
	case own == live && paired.Forced, other == absent:
		return errors.New(describeRoles(j, own, other))
	case own == live:
		err = s.demote(ctx, true)
	}
	if err == nil && other == live {
		err = s.fetchGuest(ctx, p)
	}
	if err == nil {
		err = p.announceFailback(ctx)
	}
	if err != nil {
		return err
	}
	return s.promoteAndStart(ctx, "failback", false)
}

// announceFailback reports the guest as live before it is, so that the other cluster refuses a failover from now on.
func (p peer) announceFailback(ctx context.Context) error {
	other, err := p.askRole(ctx, live)
	if err == nil && other != standby {
		err = fmt.Errorf("the guest is no longer a standby in cluster '%s'; repeat the failback", p.job.Cluster)
	}
	return err
}

// releaseWait is how long the other cluster may take to become a standby after its last run.
const releaseWait = 2 * time.Minute

// fetchGuest fetches the changes of the running guest, and then has the other cluster give it up.
func (s side) fetchGuest(ctx context.Context, p peer) error {
	if err := s.runWhenFree(ctx, p.job); err != nil {
		return err
	}
	s.say("shutting down the guest in cluster '%s'", p.job.Cluster)
	if err := s.pull(ctx, p, command{Name: cmdRelease, Timeout: int(s.shutdownTimeout().Seconds())}); err != nil {
		return err
	}
	released, err := pollUntil(ctx, releaseWait, func() (bool, error) {
		other, _ := p.askRole(ctx, standby) // the next question may get through
		return other == standby, nil
	})
	if err == nil && !released {
		err = fmt.Errorf("cluster '%s' has not confirmed that it gave up the guest; repeat the failback", p.job.Cluster)
	}
	return err
}
