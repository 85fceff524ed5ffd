// Package power starts and stops a VM, and suspends it to memory or to disk, with timeouts. It
// writes the power file and waits for the VM agent.
package power

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"etcpve/agents/guest/guestkit"
	"etcpve/agents/guest/job"
	"etcpve/agents/guest/power"
	"etcpve/agents/guest/readiness"
	"etcpve/agents/qemu/live/hold"
	"etcpve/agents/qemu/live/monitor"
	"etcpve/agents/qemu/live/record"
	"etcpve/agents/qemu/live/state"
	"etcpve/agents/qemu/node"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/tasks"
	"etcpve/cfs/layout"
)

// Work is one task.
type Work struct {
	job.Job
	VM node.Node
}

// Of returns the work of a task.
func Of(j job.Job) Work { return Work{j, node.Of(j)} }

// Become makes a VM be as wanted, though it is locked if the task is to skip that.
func (j Work) Become(ctx context.Context, s power.State, limit time.Duration, wanted string) error {
	become := func() error { return j.VM.Become(ctx, j.VMID, s, limit, wanted) }
	return j.skippingLock(limit, func() error { return j.VM.WithSyncTime(j.VMID, j.Text(tasks.SyncTime), become) })
}

// skippingLock lets the agent ignore the VM's lock during do, if the task has skiplock.
func (j Work) skippingLock(limit time.Duration, do func() error) (err error) {
	if j.Bool("skiplock") {
		undo, err := j.VM.SkipLock(j.VMID, limit)
		if err != nil {
			return err
		}
		defer func() { err = errors.Join(err, undo()) }()
	}
	return do()
}

func (j Work) Start(ctx context.Context) (failure error) {
	j.AwaitArrival(ctx)
	c, err := j.Load(ctx, j.VMID)
	if err != nil {
		return err
	}
	otherwise, err := j.otherwise()
	if err := cmp.Or(j.refuseStart(ctx, c), err); err != nil {
		return err
	}
	if otherwise != nil {
		if err := j.VM.ResumeFrom(j.VMID, *otherwise); err != nil {
			return err
		}
		// A start that failed is no rule for the next one.
		defer func() { failure = errors.Join(failure, j.VM.ForgetResume(j.VMID)) }()
	}
	j.VM.CountsHookTime = j.Seconds("timeout", 0) > 0
	start := func() error {
		return j.Become(ctx, power.Running, j.Seconds("timeout", j.VM.StartTimeout(j.VMID)), "running")
	}
	if err := j.StartUnlessInterrupted(ctx, start); err != nil {
		return power.StartError{Cause: err}
	}
	return nil
}

func (j Work) refuseStart(ctx context.Context, c *guest.Config) error {
	if !record.Dir(j.VM.RunDir).IsStartable(j.VMID) {
		if err := j.RefuseRunning(ctx); err != nil {
			return err
		}
	}
	if err := cmp.Or(j.RefuseStandby(ctx, j.VMID), j.RefuseLeaving(j.VMID), c.StartError(), guestkit.CheckSavedMemory(c)); err != nil {
		return err
	}
	switch lock, holds := c.Main.Get("lock"), j.VM.Holds(); {
	case lock == "", j.Bool("skiplock"):
	case lock == guestkit.LockSuspended: // a start is what ends it
	case lock == guestkit.LockBackup && (holds.Has(hold.Backup, j.VMID) || holds.Has(hold.Halt, j.VMID)):
	default:
		return fmt.Errorf("VM is locked (%s)", lock)
	}
	return nil
}

// arriving are the options of a start that a migration of Proxmox VE's makes.
var arriving = []string{"migratedfrom", "migration_network", "migration_type", "targetstorage", "with-conntrack-state"}

// otherwise is what this start does in another way than configured.
func (j Work) otherwise() (*state.Resumption, error) {
	for _, key := range arriving {
		if j.Text(key) != "" && j.Text(key) != "0" {
			return nil, fmt.Errorf("%s: a VM cannot be started as a migration target by hand: run 'qm migrate' on its current node", key)
		}
	}
	r := state.Resumption{Volume: j.Text("stateuri"), Machine: j.Text("machine"), CPU: j.Text("force-cpu"), HostMTU: j.Text("nets-host-mtu")}
	switch {
	case slices.Contains([]string{"tcp", "unix"}, r.Volume):
		return nil, fmt.Errorf("stateuri: '%s' is reserved for migrations: run 'qm migrate' on the VM's current node", r.Volume)
	case r.Volume == "" && r.Machine == "" && r.CPU == "" && r.HostMTU == "":
		return nil, nil
	}
	return &r, nil
}

// Stop ends a VM at once.
func (j Work) Stop(ctx context.Context) error {
	if from := j.Text("migratedfrom"); from != "" && from != j.Node {
		return j.leave(ctx, from)
	}
	if isStray, err := j.EndStray(ctx, "stop", nil); isStray {
		return err
	}
	if err := j.OverruleShutdown(ctx); err != nil {
		return err
	}
	if _, err := j.Unlocked(ctx); err != nil {
		return err
	}
	if limit := j.Seconds("timeout", 0); limit > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, limit)
		defer cancel()
	}
	if err := j.StopAtOnce(ctx); err != nil {
		return fmt.Errorf("VM stop failed - %w", err)
	}
	return nil
}

func (j Work) Shutdown(ctx context.Context) error {
	if isStray, err := j.EndStray(ctx, "shutdown", func(stray job.Job) error { return Of(stray).shutDownHere(ctx) }); isStray {
		return err
	}
	return j.shutDownHere(ctx)
}

func (j Work) shutDownHere(ctx context.Context) error {
	c, err := j.Unlocked(ctx)
	if err != nil {
		return err
	}
	running, err := j.Running(ctx, j.VMID)
	if err != nil || !running && !power.IsOn(j.Tree, j.VMID) {
		return err
	}
	return j.shutDownBy(ctx, j.ShutDown, j.Seconds("timeout", power.DownTime(c.Main.Get("startup"))), j.Bool("forceStop"))
}

// shutDownBy calls a job's ShutDown or ShutDownToRestart.
func (j Work) shutDownBy(ctx context.Context, shutDown func(context.Context, job.Stopper, time.Duration, bool) error, timeout time.Duration, force bool) error {
	err := j.skippingLock(timeout+j.VM.StartTimeout(j.VMID), func() error { return shutDown(ctx, j.VM, timeout, force) })
	if err == nil || ctx.Err() != nil {
		return err
	}
	return fmt.Errorf("VM quit/powerdown failed - %w", err)
}

// ShutDownFor shuts the VM down for the work of a task, which has to call RunAgain.
func (j Work) ShutDownFor(ctx context.Context, task job.Job, timeout time.Duration, force bool) error {
	return j.shutDownBy(ctx, task.ShutDownToRestart, timeout, force)
}

func (j Work) Reboot(ctx context.Context) error {
	c, err := j.Live(ctx)
	if err != nil {
		return err
	}
	timeout := j.Seconds("timeout", power.DownTime(c.Main.Get("startup")))
	if err := readiness.CheckReboot(ctx, j.Job); err != nil {
		return err
	}
	shutDown := func() error { return j.ShutDownFor(ctx, j.Job, timeout, false) }
	return j.Job.Reboot(ctx, shutDown, func() error { return j.Become(ctx, power.Running, j.VM.StartTimeout(j.VMID), "running") })
}

func (j Work) Reset(ctx context.Context) error {
	if _, err := j.Live(ctx); err != nil {
		return err
	}
	return j.VM.Command(ctx, j.VMID, "system_reset", nil, nil)
}

func (j Work) Suspend(ctx context.Context) error {
	resume, err := j.PauseReplication(ctx, j.VMID)
	defer resume()
	if err != nil {
		return err
	}
	c, err := j.Live(ctx)
	if err != nil {
		return err
	}
	if j.Bool("todisk") {
		return j.hibernate(ctx, c)
	}
	return j.Become(ctx, power.Paused, power.StartTimeout, "paused")
}

func (j Work) Resume(ctx context.Context) error {
	c, err := j.Load(ctx, j.VMID)
	if errors.Is(err, os.ErrNotExist) && j.Bool("nocheck") {
		return j.VM.Command(ctx, j.VMID, "cont", nil, nil)
	}
	if err != nil {
		return err
	}
	running, err := j.Running(ctx, j.VMID)
	if err != nil {
		return err
	}
	if !running && c.Main.Get("lock") == "suspended" {
		return j.Become(ctx, power.Running, j.VM.StartTimeout(j.VMID), "running")
	}
	if _, err := j.Live(ctx); err != nil {
		return err
	}
	if status, err := j.VM.Status(ctx, j.VMID); err != nil || status == monitor.StatusIOError || status == "prelaunch" && !c.Main.Has("lock") {
		return errors.Join(err, j.retry(ctx))
	}
	return j.Become(ctx, power.Running, j.VM.StartTimeout(j.VMID), "running")
}

// leave ends what still runs here of a VM that another node has.
func (j Work) leave(ctx context.Context, node string) error {
	path := layout.Guest{VMID: j.VMID, Node: node, Kind: layout.QEMU}.Path()
	if _, err := j.Tree.Stat(path); err != nil {
		return job.Wording("Configuration file '" + path + "' does not exist")
	}
	if err := j.VM.EndHere(ctx, j.VMID, j.Log.Printf); err != nil {
		return fmt.Errorf("VM stop failed - %w", err)
	}
	return nil
}
