package job

import (
	"context"
	"errors"
	"fmt"
	"time"

	"etcpve/agents/guest/power"
	"etcpve/agents/kit/reconcile"
	"etcpve/cfs/format/view"
)

// A Stopper is a Driver whose guests can be shut down with a timeout.
type Stopper interface {
	Driver
	// Shutdowns are the shutdowns under way on the node.
	Shutdowns() power.Shutdowns
	// AwaitStopped waits until a guest is off, or its agent has reported a failure since a time.
	AwaitStopped(ctx context.Context, vmid uint32, since time.Time, limit time.Duration) error
	// ForgetStopping removes the agent's note that a guest was asked to switch off. The caller
	// holds the guest's lock.
	ForgetStopping(vmid uint32) error
}

// ErrTimeout is in the error of a shutdown that the guest did not obey in time.
const ErrTimeout = Wording("got timeout")

// leastTimeout lets the agent pass the request on to the guest, however short the timeout is.
const leastTimeout = time.Second

// ShutDown asks a guest to switch off and waits for it. With force, a guest that still runs after
// the timeout is killed and the task gets a warning. Otherwise it runs on, with its power file as before.
func (j Job) ShutDown(ctx context.Context, guest Stopper, timeout time.Duration, force bool) error {
	timeout = max(timeout, leastTimeout)
	var s *power.Shutdown
	since := reconcile.Now()
	err := j.Tree.Retry(ctx, func() (err error) {
		s, err = guest.Shutdowns().Begin(j.VMID, timeout, force)
		return err
	})
	if err != nil {
		return err
	}
	if err = guest.AwaitStopped(ctx, j.VMID, since, timeout); err == nil {
		return nil
	}
	if force && ctx.Err() == nil {
		// An agent that cannot ask the guest says so early. The guest still gets its time.
		for time.Now().Before(s.Deadline) && ctx.Err() == nil {
			if guest.AwaitStopped(ctx, j.VMID, s.Deadline, time.Until(s.Deadline)) == nil {
				return nil
			}
		}
		if ctx.Err() == nil {
			j.Log.Warnf("%s did not shut down within %s - stopping it by force", j.Name(), timeout)
			return guest.Stop(ctx, j.VMID, j.Log.Printf)
		}
	}
	switch {
	case ctx.Err() != nil:
		err = ctx.Err()
	case !time.Now().Before(s.Deadline):
		j.Log.Printf("%s", err)
		err = ErrTimeout
	}
	if e := j.cancelShutdown(context.WithoutCancel(ctx), guest, s); e != nil {
		return errors.Join(err, fmt.Errorf("cannot put the guest's power file back after the failed shutdown: %w", e))
	}
	return err
}

// cancelShutdown lets the guest run on.
func (j Job) cancelShutdown(ctx context.Context, guest Stopper, s *power.Shutdown) error {
	unlock, err := j.Lock(ctx, j.VMID)
	if err != nil {
		return err
	}
	defer unlock()
	return j.Tree.Retry(ctx, func() error {
		if running, err := guest.Running(ctx, j.VMID); err != nil || !running {
			return err
		}
		cancelled, err := guest.Shutdowns().Cancel(j.VMID, s, func() error { return guest.ForgetStopping(j.VMID) })
		if err != nil || !cancelled {
			return err
		}
		if running, err := guest.Running(ctx, j.VMID); err != nil || running {
			return err
		}
		return power.Write(j.Tree, j.VMID, power.Stopped) // it has obeyed at the last moment
	})
}

// StartUnlessInterrupted calls start. If the task is stopped before the guest runs, the guest stays off.
func (j Job) StartUnlessInterrupted(ctx context.Context, start func() error) error {
	failure := start()
	if failure == nil || ctx.Err() == nil {
		return failure
	}
	ctx = context.WithoutCancel(ctx)
	if isRunning, err := j.Running(ctx, j.VMID); err != nil || isRunning || !power.IsOn(j.Tree, j.VMID) {
		return errors.Join(failure, err)
	}
	return errors.Join(failure, j.StopAtOnce(ctx))
}

// StopAtOnce ends the guest without a shutdown, also if its agent is in the middle of starting it.
func (j Job) StopAtOnce(ctx context.Context) error {
	wasRunning, _ := j.Running(ctx, j.VMID) // Stop reports that error
	if err := j.Guest.Stop(ctx, j.VMID, j.Log.Printf); err != nil || wasRunning {
		return err
	}
	// The agent has this lock during a start, and begins none now that the power file says "stopped".
	if unlock, err := j.Lock(ctx, j.VMID); err == nil {
		unlock()
	}
	isRunning, e1 := j.Running(ctx, j.VMID)
	wanted, e2 := view.Of(j.Tree).Power(j.VMID)
	if err := errors.Join(e1, e2); err != nil || !isRunning || wanted != string(power.Stopped) {
		return err
	}
	return j.Guest.Stop(ctx, j.VMID, j.Log.Printf)
}
