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

// ErrDeaf is returned by an AwaitStopped that wants the guest killed, because it cannot hear the request.
var ErrDeaf = errors.New("the guest does not handle the shutdown signal")

// leastTimeout lets the agent pass the request on to the guest, however short the timeout is.
const leastTimeout = time.Second

// ShutDown asks a guest to switch off and waits for it. With force, a guest that still runs after
// the timeout is killed and the task gets a warning. Otherwise it runs on, with its power file as before.
func (j Job) ShutDown(ctx context.Context, guest Stopper, timeout time.Duration, force bool) error {
	return j.shutDown(ctx, guest, power.Terms{Timeout: timeout, Force: force})
}

func (j Job) shutDown(ctx context.Context, guest Stopper, t power.Terms) error {
	t.Timeout = max(t.Timeout, leastTimeout)
	var s *power.Shutdown
	since := reconcile.Now()
	begin := func() error {
		return j.Tree.Retry(ctx, func() (err error) {
			s, err = guest.Shutdowns().Begin(j.VMID, t)
			return err
		})
	}
	stop := func() error { return guest.Stop(ctx, j.VMID, j.Log.Printf) }
	if t.Restarts {
		begin, stop = j.asOwnWrite(begin), j.asOwnWrite(stop)
	}
	err := begin()
	if err != nil {
		return err
	}
	err = guest.AwaitStopped(ctx, j.VMID, since, t.Timeout)
	// An agent that cannot ask the guest says so early. With force, the guest still gets its time.
	for t.Force && err != nil && !errors.Is(err, ErrDeaf) && time.Now().Before(s.Deadline) && ctx.Err() == nil {
		err = guest.AwaitStopped(ctx, j.VMID, s.Deadline, time.Until(s.Deadline))
	}
	switch {
	case err == nil:
		return nil
	case ctx.Err() != nil:
		err = ctx.Err()
	case errors.Is(err, ErrDeaf):
		j.Log.Warnf("the first process of %s does not handle the shutdown signal - stopping it by force", j.Name())
		return stop()
	case t.Force:
		j.Log.Warnf("%s did not shut down within %s - stopping it by force", j.Name(), t.Timeout)
		return stop()
	case !time.Now().Before(s.Deadline):
		j.Log.Printf("%s", err)
		err = ErrTimeout
	}
	if t.Restarts { // RunAgain takes it back
		return err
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
		if err != nil {
			return err
		}
		if !cancelled || s.Restarts {
			return nil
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
