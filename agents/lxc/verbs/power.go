package verbs

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"etcpve/agents/guest/guestkit"
	"etcpve/agents/guest/job"
	want "etcpve/agents/guest/power"
	"etcpve/agents/guest/readiness"
	"etcpve/agents/lxc/node"
	"etcpve/agents/lxc/record"
	"etcpve/cfs/layout"
	"etcpve/cfs/layout/statefile"
)

// power starts and stops a container by a task.
type power struct {
	job.Job
	at node.Node
}

func (j power) start(ctx context.Context) error {
	j.AwaitArrival(ctx)
	if err := j.RefuseStandby(ctx, j.VMID); err != nil {
		return err
	}
	c, err := j.Load(ctx, j.VMID)
	if err == nil && !j.Bool("skiplock") && c.Main.Get("lock") != guestkit.LockMounted { // whose files are only looked at
		err = guestkit.CheckLock(c)
	}
	if err != nil {
		return err
	}
	if err := j.RefuseRunning(ctx); err != nil {
		return err
	}
	if err := cmp.Or(j.RefuseLeaving(j.VMID), c.StartError()); err != nil {
		return err
	}
	if c.Main.Bool(layout.LXC, "template") {
		return job.Wording("you can't start a CT if it's a template")
	}
	if j.Bool("debug") {
		if err := statefile.Write(record.Dir(j.at.RunDir).File(j.VMID, record.Debug), nil, 0o600); err != nil {
			return err
		}
	}
	if j.Bool("skiplock") || c.Main.Get("lock") == guestkit.LockMounted {
		done, err := j.at.SkipLock(j.VMID, want.Running)
		if err != nil {
			return err
		}
		defer done()
	}
	if err := j.StartUnlessInterrupted(ctx, func() error { return j.at.Start(ctx, j.VMID) }); err != nil {
		return err
	}
	r, _, err := record.Dir(j.at.RunDir).Load(j.VMID)
	for _, warning := range r.Warnings {
		j.Log.Printf("warning: %s", warning)
	}
	return err
}

// lives refuses a container that neither runs nor is about to come back.
func (j power) lives(ctx context.Context) error {
	if j.at.Returns(j.VMID) {
		_, err := j.Unlocked(ctx)
		return err
	}
	_, err := j.Live(ctx)
	return err
}

// isOn is lives for who wants to end it: one that is still tried to be started counts too.
func (j power) isOn(ctx context.Context) error {
	if want.IsOn(j.Tree, j.VMID) {
		c, err := j.Unlocked(ctx)
		if c != nil && c.Main.Get("lock") == guestkit.LockMounted { // which only keeps its volumes from being changed
			return nil
		}
		return err
	}
	return j.lives(ctx)
}

func (j power) stop(ctx context.Context) error {
	if isStray, err := j.EndStray(ctx, "stop", nil); isStray {
		return err
	}
	if err := j.OverruleShutdown(ctx); err != nil {
		return err
	}
	if err := j.isOn(ctx); err != nil {
		return err
	}
	if err := j.StopAtOnce(ctx); err != nil {
		return err
	}
	j.awaitPostStop(ctx)
	return nil
}

// awaitPostStop lets the next command of a script rely on what the hookscript does.
func (j power) awaitPostStop(ctx context.Context) {
	if err := j.at.AwaitPostStop(ctx, j.VMID); err != nil {
		j.Log.Warnf("the container has stopped, but its hookscript may not have finished: %s", err)
	}
}

// shutdownWait is how long a container may take to switch off, unless told.
const shutdownWait = time.Minute

func (j power) shutdown(ctx context.Context) error {
	if isStray, err := j.EndStray(ctx, "shutdown", func(stray job.Job) error { return power{stray, j.at}.shutDownHere(ctx) }); isStray {
		return err
	}
	if err := j.shutDownHere(ctx); err != nil {
		return err
	}
	j.awaitPostStop(ctx)
	return nil
}

func (j power) shutDownHere(ctx context.Context) error {
	if err := j.isOn(ctx); err != nil {
		return err
	}
	timeout, err := j.timeout(ctx)
	if err != nil {
		return err
	}
	if err = j.ShutDown(ctx, j.at, timeout, j.Bool("forceStop")); err == nil || ctx.Err() != nil {
		return err
	}
	return fmt.Errorf("container did not stop: %w", err)
}

// timeout is how long the container may take to switch off.
func (j power) timeout(ctx context.Context) (time.Duration, error) {
	c, err := j.Load(ctx, j.VMID)
	if err != nil {
		return 0, err
	}
	return j.Seconds("timeout", want.DownTimeOr(c.Main.Get("startup"), shutdownWait)), nil
}

func (j power) reboot(ctx context.Context) error {
	if err := j.lives(ctx); err != nil {
		return err
	}
	timeout, err := j.timeout(ctx)
	if err != nil {
		return err
	}
	if err := readiness.CheckReboot(ctx, j.Job); err != nil {
		return err
	}
	shutDown := func() error { return j.at.ShutDownToRestart(ctx, j.Job, timeout) }
	return j.Reboot(ctx, shutDown, func() error { return j.at.Start(ctx, j.VMID) })
}

func (j power) suspend(ctx context.Context) error {
	if _, err := j.Live(ctx); err != nil {
		return err
	}
	return j.at.Become(ctx, j.VMID, want.Paused, want.StartTimeout, "paused")
}

func (j power) resume(ctx context.Context) error {
	if _, err := j.Live(ctx); err != nil {
		return err
	}
	return j.at.Become(ctx, j.VMID, want.Running, want.StartTimeout, "running")
}
