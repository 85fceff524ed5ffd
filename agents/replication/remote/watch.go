package remote

import (
	"context"
	"errors"
	"fmt"
	"time"

	"etcpve/agents/kit/guests/replica"
	"etcpve/agents/kit/wait"
)

// A contact is what the source knows of the other cluster.
type contact struct {
	Role    role      // "" while it is unknown
	Problem string    // why it is unknown, or what failed after the answer
	Since   time.Time // when the first of the unanswered questions was sent

	fault     string // of its standby
	mustYield bool   // the other cluster has taken over, and the record does not say so yet
}

// How often the other cluster is asked for its role.
const (
	askInterval   = 10 * time.Second
	retryInterval = 2 * time.Second // while a start may be waiting for the answer
)

// watch asks the other cluster until ctx ends whether it has taken the guest over. It clears the guest
// for a start while it has not, and makes the guest a standby when it has.
func (s side) watch(ctx context.Context, j replica.RemoteJob, publish func(contact)) {
	for last, wasOverdue := (contact{}), false; ; {
		pause := askInterval
		if last = s.checkOtherCluster(ctx, j, last); last.Role == "" && time.Since(last.Since) < j.StartWait+askInterval {
			pause = retryInterval
		}
		publish(last)
		if ctx.Err() == nil {
			_ = s.recordLapse(ctx, j, last) // the next answer tries again
			wasOverdue = s.notifyIfOverdue(ctx, j, wasOverdue)
		}
		if wait.Sleep(ctx, pause) != nil {
			return
		}
	}
}

// silenceLimit is how long a standby counts as usable without a word from its cluster.
const silenceLimit = 90 * time.Second

// recordLapse writes into the pair, where the status reads it, that the standby is damaged or unconfirmed,
// or no longer is. It notifies when that begins.
func (s side) recordLapse(ctx context.Context, j replica.RemoteJob, c contact) error {
	was, err := s.pair()
	now := was
	if c.Role != "" {
		now.Fault, now.Silent = c.fault, false
	} else if time.Since(c.Since) > silenceLimit {
		now.Silent = true
	}
	if c.Role == absent && was.State.LastSync > 0 {
		now.Fault = "it no longer exists"
	}
	if err != nil || !was.Source || now.Fault == was.Fault && now.Silent == was.Silent {
		return err
	}
	err = s.updatePair(ctx, func(p *pair) { p.Fault, p.Silent = now.Fault, now.Silent })
	if err == nil && was.describeLapse(j) == "" && !j.Disabled && j.Remove == "" {
		s.notifyOfLapse(ctx, j, now.describeLapse(j))
	}
	return err
}

// describeLapse says why the standby in the other cluster cannot be relied on; "" if it can.
func (p pair) describeLapse(j replica.RemoteJob) string {
	switch {
	case p.Silent:
		return fmt.Sprintf("cluster '%s' has not answered for more than %d seconds", j.Cluster, silenceLimit/time.Second)
	case p.Fault != "":
		return fmt.Sprintf("the standby in cluster '%s' cannot be used: %s", j.Cluster, p.Fault)
	}
	return ""
}

// notifyIfOverdue reports whether the job is overdue without a failed run, and notifies unless it was before.
func (s side) notifyIfOverdue(ctx context.Context, j replica.RemoteJob, wasOverdue bool) bool {
	p, _ := s.pair() // the status reports a file that cannot be read
	why := describeDelay(s.node.scheduler(nil), runOf(s.Kind, j.Job), p.state(s.Node))
	if why != "" && !wasOverdue {
		s.notifyOfLapse(ctx, j, why)
	}
	return why != ""
}

func (s side) notifyOfLapse(ctx context.Context, j replica.RemoteJob, why string) {
	s.notify(ctx, "error", fmt.Sprintf("Replication Job: '%s' does not protect its guest", j.ID), fmt.Sprintf("The replication of %s: %s.", s.Name(), why))
}

// checkOtherCluster asks once, and acts on the answer.
func (s side) checkOtherCluster(ctx context.Context, j replica.RemoteJob, last contact) contact {
	asked := time.Now()
	other, err := s.askOtherCluster(ctx, j)
	now := contact{Role: other.Role, fault: other.Fault, Since: asked}
	switch {
	case err != nil:
		if now.Role, now.mustYield = "", last.mustYield; last.Role == "" && !last.Since.IsZero() {
			now.Since = last.Since
		}
		if !now.mustYield && !j.WaitsForever && time.Since(now.Since) >= j.StartWait && ctx.Err() == nil {
			err = errors.Join(err, s.node.clearances().Grant(s.VMID, time.Now()))
		}
	case other.Role == live:
		err = s.yield(ctx, j)
		now.mustYield = err != nil
	default:
		err = errors.Join(s.node.clearances().Grant(s.VMID, asked), s.endDispute(ctx))
	}
	if err != nil {
		now.Problem = err.Error()
	}
	return now
}

func (s side) askOtherCluster(ctx context.Context, j replica.RemoteJob) (peerState, error) {
	r, err := s.record()
	if err != nil {
		return peerState{}, err
	}
	p, err := s.peer(j)
	if err != nil {
		return peerState{}, err
	}
	defer p.Close()
	return p.askState(ctx, roleOf(r))
}

// yield makes the guest a standby because the other cluster has taken it over, unless an operator has
// forced a failback.
func (s side) yield(ctx context.Context, j replica.RemoteJob) error {
	p, e1 := s.pair()
	r, e2 := s.record()
	if e1 == nil && e2 == nil && p.Forced && !r.IsStandby() {
		return s.node.clearances().Grant(s.VMID, time.Now())
	}
	if err := errors.Join(e1, e2, s.node.clearances().Revoke(s.VMID)); err != nil || r.IsStandby() {
		return err
	}
	return s.exclusively(ctx, func() error { // a failback may have ended since the answer
		other, e1 := s.askOtherCluster(ctx, j)
		p, e2 := s.pair()
		r, e3 := s.record()
		if err := errors.Join(e1, e2, e3); err != nil || other.Role != live || p.Forced || r.IsStandby() {
			return err
		}
		return s.demote(ctx, true)
	})
}

// endDispute notes that the other cluster has given up the guest after a forced failback.
func (s side) endDispute(ctx context.Context) error {
	if p, err := s.pair(); err != nil || !p.Forced {
		return err
	}
	return s.updatePair(ctx, func(p *pair) { p.Forced = false })
}
