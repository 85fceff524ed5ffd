package remote

import (
	"context"
	"errors"
	"time"

	"etcpve/agents/guest/replica"
	"etcpve/agents/kit/wait"
)

// A contact is what the source knows of the other cluster.
type contact struct {
	Role    role      // "" while it is unknown
	Problem string    // why it is unknown, or what failed after the answer
	Since   time.Time // when the first of the unanswered questions was sent

	mustYield bool // the other cluster has taken over, and the record does not say so yet
}

// How often the other cluster is asked for its role.
const (
	askInterval   = 10 * time.Second
	retryInterval = 2 * time.Second // while a start may be waiting for the answer
)

// watch asks the other cluster until ctx ends whether it has taken the guest over. It clears the guest
// for a start while it has not, and makes the guest a standby when it has.
func (s side) watch(ctx context.Context, j replica.RemoteJob, publish func(contact)) {
	for last := (contact{}); ; {
		pause := askInterval
		if last = s.checkOtherCluster(ctx, j, last); last.Role == "" && time.Since(last.Since) < j.StartWait+askInterval {
			pause = retryInterval
		}
		publish(last)
		if wait.Sleep(ctx, pause) != nil {
			return
		}
	}
}

// checkOtherCluster asks once, and acts on the answer.
func (s side) checkOtherCluster(ctx context.Context, j replica.RemoteJob, last contact) contact {
	asked := time.Now()
	other, err := s.askOtherCluster(ctx, j)
	now := contact{Role: other, Since: asked}
	switch {
	case err != nil:
		if now.Role, now.mustYield = "", last.mustYield; last.Role == "" && !last.Since.IsZero() {
			now.Since = last.Since
		}
		if !now.mustYield && !j.WaitsForever && time.Since(now.Since) >= j.StartWait && ctx.Err() == nil {
			err = errors.Join(err, s.node.clearances().Grant(s.VMID, time.Now()))
		}
	case other == live:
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

func (s side) askOtherCluster(ctx context.Context, j replica.RemoteJob) (role, error) {
	r, err := s.record()
	if err != nil {
		return "", err
	}
	p, err := s.peer(j)
	if err != nil {
		return "", err
	}
	defer p.Close()
	return p.askRole(ctx, roleOf(r))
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
		if err := errors.Join(e1, e2, e3); err != nil || other != live || p.Forced || r.IsStandby() {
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
