package lxc

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"syscall"
	"time"

	"etcpve/agents/guest/guestkit"
	"etcpve/agents/guest/holder/keeper"
	"etcpve/agents/guest/job"
	"etcpve/agents/guest/power"
	"etcpve/agents/kit/host"
	"etcpve/agents/kit/reconcile"
	"etcpve/agents/lxc/hold"
	"etcpve/agents/lxc/mounted"
	"etcpve/agents/lxc/nic"
	"etcpve/agents/lxc/record"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/layout"
)

// killWait is how long a killed container may take to be gone.
const killWait = 10 * time.Second

// heldPoll is how often the volumes of a container that has ended are looked at.
const heldPoll = 10 * time.Millisecond

// Apply carries out one step under the node's lock of the container.
func (a *Agent) Apply(ctx context.Context, key string, action Action) error {
	vmid, err := vmidOf(key)
	if err != nil {
		return err
	}
	switch action.Verb { // a lease has to be kept while a task holds the lock
	case StartDHCP:
		return a.startDHCP(vmid, action.NIC)
	case StopDHCP:
		a.stopDHCP(vmid, action.NIC)
		return nil
	}
	leavesVolumes := action.Verb == power.DoResume || action.Verb == Reconnect || action.Verb == Change && !guest.IsVolume(layout.LXC, action.Change.Key)
	if !leavesVolumes { // a replication run gives way
		resume, _ := a.locking().PauseReplication(ctx, vmid) // a run that hangs must not keep the guest from its change
		defer resume()
	}
	step := keeper.Step{
		VMID: vmid, Verb: action.Verb, Request: action.Desired.Request,
		Claim: func() (bool, error) { return a.claim(ctx, action.Desired) },
		Do: func() error {
			return a.TaskList.Run(ctx, vmid, action.Verb, action.Desired.Request, func() error { return a.applyLocked(ctx, vmid, action) })
		},
	}
	return a.failedStarts.Run(vmid, action.Verb, action.Desired.Request, func() error { return a.keeper.RunStep(ctx, step) })
}

func (a *Agent) applyLocked(ctx context.Context, vmid uint32, action Action) error {
	ctx, end := a.Storages.Use(ctx, func() []string { return a.volumes(vmid) })
	defer func() {
		if err := end(); err != nil {
			a.Log.Warn("cannot deactivate a volume", "vmid", vmid, "err", err)
		}
	}()
	steps := map[power.Verb]func(context.Context, uint32, Action) error{
		power.DoStart: a.start, power.DoShutdown: a.shutdown, power.DoKill: a.kill, power.DoCancelShutdown: a.runOn, power.DoWriteOff: a.writeOff,
		power.DoCleanUp: a.reap, power.DoRecordCrash: a.blame, power.DoRestartLater: a.comeBack, Change: a.change, power.DoAdopt: a.adoptOrphan,
		Reconnect: a.reconnect,
		power.DoPause: func(ctx context.Context, vmid uint32, _ Action) error {
			return a.groups.Freeze(ctx, a.groups.Versions(), vmid)
		},
		power.DoResume: func(_ context.Context, vmid uint32, _ Action) error { return a.groups.Thaw(a.groups.Versions(), vmid) },
	}
	if err := steps[action.Verb](ctx, vmid, action); err != nil {
		err = a.at(action.Desired, err)
		if action.Verb != Change {
			err = reconcile.Abandon(err)
		}
		return err
	}
	return nil
}

func (a *Agent) hooks() guestkit.Hooks { return job.Hooks(a.Storages, a.RunDir, a.Log) }

// stopping notes that a container was asked to switch off, and tells its hookscript.
func (a *Agent) stopping(ctx context.Context, vmid uint32) (record.Record, error) {
	r, _, err := a.records().Load(vmid)
	if err != nil || !r.Stopping.IsZero() {
		return r, err
	}
	a.hooks().Tell(ctx, vmid, r.Config["hookscript"], guestkit.PreStop)
	r.Stopping, r.Unsent = time.Now().Truncate(time.Second), true
	return r, a.records().Save(vmid, r)
}

// shutdown asks the first process of a container to switch off, in the way it listens to.
func (a *Agent) shutdown(ctx context.Context, vmid uint32, action Action) error {
	r, err := a.stopping(ctx, vmid)
	if err != nil {
		return err
	}
	task := action.Desired.Shutdown
	if task != nil && r.Stopping.Before(task.Begun.Truncate(time.Second)) { // the note is of an earlier request
		r.Stopping, r.Unsent = time.Now().Truncate(time.Second), true
		if err := a.records().Save(vmid, r); err != nil {
			return err
		}
	}
	listens := usualEars(ctx, func() ears { return earsOf(r.Init) })
	signal, err := haltSignal(r, listens)
	if err != nil {
		return err
	}
	if !listens.hears(signal) {
		if task != nil {
			return nil // it may still be starting: the signal is sent as soon as it listens
		}
		a.Log.Info("the container's init process does not handle the shutdown signal, so it is killed", "vmid", vmid, "signal", int(signal))
		return a.kill(ctx, vmid, Action{})
	}
	if err := host.Proc.Signal(r.Init, signal); err != nil && !errors.Is(err, host.ErrGone) {
		return err
	}
	return a.records().Update(vmid, func(r *record.Record) { r.Unsent = false })
}

// runOn cancels a shutdown whose task has died.
func (a *Agent) runOn(_ context.Context, vmid uint32, action Action) error {
	_, err := a.shutdowns().Cancel(vmid, action.Desired.Shutdown, func() error { return a.records().Update(vmid, (*record.Record).ForgetStopping) })
	return err
}

// kill ends a container with its first process; what holds it cleans up, or is ended too.
func (a *Agent) kill(ctx context.Context, vmid uint32, _ Action) error {
	r, err := a.stopping(ctx, vmid)
	if err != nil {
		return err
	}
	for _, p := range []host.Process{r.Init, r.Holder} {
		if err := host.Proc.Signal(p, syscall.SIGKILL); err != nil && !errors.Is(err, host.ErrGone) {
			return err
		}
		a.groups.LetDie(vmid)
		wait, cancel := context.WithTimeout(ctx, killWait)
		err = host.Proc.WaitExit(wait, r.Holder)
		cancel()
		if err == nil {
			return nil
		}
	}
	return fmt.Errorf("kill: %w", err)
}

// writeOff writes "stopped" for a container that has ended by itself, and notes that write and the program's failure.
func (a *Agent) writeOff(_ context.Context, vmid uint32, action Action) error {
	if err := power.WriteOff(a.Tree, a.Node, vmid, action.Desired.Mark); err != nil {
		return err
	}
	if !power.IsOff(a.Tree, vmid) {
		return nil
	}
	return a.records().SaveExit(vmid, record.Exit{Failure: action.Failure, Power: power.LastWrite(a.Tree, vmid)})
}

// reap removes the traces of a container that has ended.
func (a *Agent) reap(ctx context.Context, vmid uint32, _ Action) error {
	r, _, err := a.records().Load(vmid)
	if err != nil {
		return err
	}
	if r.Begun {
		a.hooks().Tell(ctx, vmid, r.Config["hookscript"], guestkit.PostStop)
	}
	return a.clean(ctx, vmid)
}

// clean removes what is left of a container that does not run: a holder that was killed
// leaves its control groups, which would keep the next one from starting.
func (a *Agent) clean(ctx context.Context, vmid uint32) error {
	r, _, err := a.records().Load(vmid)
	if err != nil {
		return err
	}
	if r.Holder.PID != 0 && host.Proc.Alive(r.Holder) {
		return fmt.Errorf("the process that supervises the container (%d) has not exited yet", r.Holder.PID)
	}
	a.groups.LetDie(vmid)
	for end := time.Now().Add(killWait); r.Begun && mounted.Held(a.Storages, r.Section()); time.Sleep(heldPoll) {
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if time.Now().After(end) {
			a.Log.Warn("a volume is still mounted after its container has ended", "vmid", vmid)
			break
		}
	}
	a.mu.Lock()
	delete(a.watched, vmid)
	a.mu.Unlock()
	for _, key := range r.Section().Series("net") {
		err = errors.Join(err, nic.RemoveOf(ctx, vmid, key))
	}
	if isThere(a.configFile(vmid)) {
		if err := a.writeStoppedConfig(vmid); err != nil { // a full disk must not keep the container from its clean-up
			a.Log.Warn("cannot replace liblxc's file of a stopped container", "vmid", vmid, "err", err)
		}
	}
	return errors.Join(err, a.groups.Remove(vmid), a.records().Forget(vmid))
}

// blame records that a container is gone though nobody asked it to go.
func (a *Agent) blame(_ context.Context, vmid uint32, action Action) error {
	return a.records().Update(vmid, func(r *record.Record) {
		r.Crash, r.Mark = fmt.Sprintf("the container's monitor (process %d) has disappeared", r.Holder.PID), action.Desired.Mark
		if said := (hold.Order{Traces: strings.TrimSuffix(a.records().File(vmid, ""), ".")}).Errors(); said != "" {
			r.Crash += ": " + said
		}
	})
}
