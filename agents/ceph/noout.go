package ceph

import (
	"cmp"
	"context"
	"time"

	"etcpve/agents/ceph/plan"
	"etcpve/agents/ceph/safety"
	"etcpve/agents/ceph/state"
)

// leaveTimeout is how long a shutdown waits for Ceph to take the flag noout.
const leaveTimeout = 20 * time.Second

// Leave sets noout for this node if it is shutting down. A failure does not hold the shutdown up.
func (a *Agent) Leave(ctx context.Context) error {
	if records, _ := a.disks.Records(); len(records) == 0 || !a.GoesDown(ctx) {
		return nil
	}
	a.shuttingDown.Store(true)
	ctx, cancel := context.WithTimeout(ctx, leaveTimeout)
	defer cancel()
	if err := a.setNooutForShutdown(ctx); err != nil {
		a.Log.Warn("noout is not set for the shutdown", "err", err)
	}
	return nil
}

// setNooutForShutdown does not take the cluster's lock, because a node also shuts down without quorum.
func (a *Agent) setNooutForShutdown(ctx context.Context) error {
	if err := a.nooutLock.Acquire(ctx, 1); err != nil {
		return err
	}
	defer a.nooutLock.Release(1)
	c, err := state.Read(ctx, a.ceph)
	if err != nil {
		return err
	}
	return a.run(ctx, safety.SetNoout(c, a.Node, cmp.Or(safety.NooutReason(c, a.Node), safety.Shutdown))...)
}

// clearNoout takes a node's flag back. A restart or shutdown that has set the flag but not yet stopped
// an OSD looks to the plan like one that is over, so this waits for their locks and checks again.
func (a *Agent) clearNoout(ctx context.Context, action plan.Action) error {
	return a.guard.Step(ctx, func(ctx context.Context, c *state.Cluster) error {
		if err := a.nooutLock.Acquire(ctx, 1); err != nil {
			return err
		}
		defer a.nooutLock.Release(1)
		if a.shuttingDown.Load() {
			return state.Waitf("%s is shutting down", a.Node)
		}
		if c.OSDMap.Epoch != action.Epoch {
			return state.Waitf("the OSD map has changed")
		}
		return a.run(ctx, safety.ClearNoout(c, action.Node.Name)...)
	})
}
