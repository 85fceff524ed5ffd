package job

import (
	"cmp"
	"context"
	"errors"
	"time"

	"etcpve/agents/guest/power"
)

// ownWriteKey is where a task notes its last write of "stopped", as power.LastWrite returns it. A "stopped" of
// any other write is somebody's request. The note is empty while the task writes, so that a crash
// in between leaves the guest running.
const ownWriteKey = "power-written"

// noOwnWrite is the note of a task that has found "stopped" in the power file. It matches no write.
const noOwnWrite = "none"

// ShutDownToRestart is ShutDown for a task that stops a guest only for its own work. Whatever the
// result, the task or its repair has to call RunAgain, unless the guest has gone to another node.
func (j Job) ShutDownToRestart(ctx context.Context, guest Stopper, timeout time.Duration, force bool) error {
	note := "" // a backup task may have the note of its last guest
	earlier := guest.Shutdowns().Current(j.VMID)
	isRestarting := earlier != nil && earlier.Restarts // as after a second click on Reboot; this task takes that over
	if power.IsOff(j.Tree, j.VMID) && !isRestarting {
		note = noOwnWrite
	}
	if err := j.Keep(ownWriteKey, note); err != nil {
		return err
	}
	return j.shutDown(ctx, guest, power.Terms{Timeout: timeout, Force: force, Restarts: true})
}

// asOwnWrite wraps a step that writes "stopped" on behalf of the task.
func (j Job) asOwnWrite(write func() error) func() error {
	return func() error {
		if j.IsStopRequested() {
			return write()
		}
		if j.Text(ownWriteKey) != "" {
			if err := j.Keep(ownWriteKey, ""); err != nil {
				return err
			}
		}
		if err := write(); err != nil {
			return err
		}
		return j.Keep(ownWriteKey, power.LastWrite(j.Tree, j.VMID))
	}
}

// IsStopRequested reports whether somebody else wants the guest off that the task has shut down to restart it.
func (j Job) IsStopRequested() bool {
	own := j.Text(ownWriteKey)
	return own != "" && power.IsOff(j.Tree, j.VMID) && power.WrittenSince(j.Tree, j.VMID, own)
}

// RunAgain ends what ShutDownToRestart has begun. It calls start, which has to write the power file, unless
// somebody has asked for "stopped" meanwhile. A guest that is still shutting down is started by its agent afterwards.
func (j Job) RunAgain(ctx context.Context, start func() error) error {
	if j.IsStopRequested() {
		j.Log.Printf("%s is not started again, because it was asked to stop meanwhile", j.Name())
		return nil
	}
	if guest, ok := j.Guest.(Stopper); ok {
		j.takeBack(context.WithoutCancel(ctx), guest)
	}
	return start()
}

// StartAgain is RunAgain for a start that is waited for. Unlike that of a command, a start that fails is not
// withdrawn: the agent goes on trying, and the guest's status has the error.
func (j Job) StartAgain(ctx context.Context, start func() error) error {
	return j.RunAgain(ctx, func() error {
		failure := start()
		if failure == nil || ctx.Err() != nil || errors.Is(failure, power.ErrWithdrawn) {
			return failure
		}
		return errors.Join(failure, j.writePower(ctx, power.Running))
	})
}

func (j Job) writePower(ctx context.Context, s power.State) error {
	return j.Tree.Retry(context.WithoutCancel(ctx), func() error { return power.WriteIfConfigured(j.Tree, j.VMID, s) })
}

// takeBack cancels the shutdown of a guest that has not obeyed it yet.
func (j Job) takeBack(ctx context.Context, guest Stopper) {
	s := guest.Shutdowns().Current(j.VMID)
	isRunning, _ := guest.Running(ctx, j.VMID) // the start reports that error
	if s == nil || !s.Restarts || !isRunning {
		return
	}
	j.Log.Printf("%s has not shut down yet; if it still does, it is started again", j.Name())
	if err := j.cancelShutdown(ctx, guest, s); err != nil { // the start's write ends the shutdown too
		j.Log.Printf("%s", err)
	}
}

// RestorePower is RunAgain for a task that does not wait for the start.
func (j Job) RestorePower(ctx context.Context, s power.State) error {
	return j.RunAgain(ctx, func() error { return j.writePower(ctx, s) })
}

// Reboot calls shutDown, which has to use ShutDownToRestart, and then start.
func (j Job) Reboot(ctx context.Context, shutDown, start func() error) error {
	if err := j.Keep(BegunKey, "1"); err != nil {
		return err
	}
	if err := cmp.Or(shutDown(), ctx.Err()); err != nil {
		return errors.Join(err, j.RepairReboot(ctx))
	}
	if j.IsStopRequested() {
		j.Log.Warnf("%s was not rebooted: it was stopped meanwhile, and stays off", j.Name())
		return nil
	}
	return j.StartAgain(ctx, start)
}

// RepairReboot does not leave a guest off that was to come back.
func (j Job) RepairReboot(ctx context.Context) error {
	if !j.Bool(BegunKey) {
		return nil
	}
	return j.RestorePower(ctx, power.Running)
}
