package qemu

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"etcpve/agents/guest/guestkit"
	"etcpve/agents/guest/power"
	"etcpve/agents/kit/reconcile"
	"etcpve/agents/kit/wait"
	"etcpve/agents/qemu/live/hold"
	"etcpve/agents/qemu/live/record"
)

// BackupExt begins the endings of the files in the run directory that a backup removes itself.
const BackupExt = "backup"

// Taking or releasing a hold raises no event.
const (
	holdPoll = 250 * time.Millisecond // while a guest waits to run
	keptPoll = 5 * time.Second        // while QEMU waits to be ended
)

func (a *Agent) holds() hold.Dir { return hold.Dir(a.Locks) }

// planPower is power.Plan for a VM that a backup or a replication run may hold.
func planPower(d Desired, s State) power.Decision {
	goal, status := d.goal(), s.runStatus()
	if d.file != nil && !status.Phase.Alive() {
		goal.Unusable = cmp.Or(goal.Unusable, guestkit.CheckSavedMemory(d.file))
	}
	hasBackupLock := goal.StartLock == guestkit.LockBackup
	isKept := s.HasBackup && !d.overridesBackup()
	if hasBackupLock && s.HasBackup {
		goal.StartLock = ""
	}
	switch {
	case s.Record.SwitchedOff && s.Status != "":
		return planSwitchedOff(goal, s.Record, isKept)
	case s.IsHalted && status.Phase.Alive():
		goal.StartLock = cmp.Or(goal.StartLock, string(hold.Halt))
	}
	run := power.Plan(goal, status)
	for i, step := range run.Steps {
		if step.Verb == power.DoCleanUp && isKept && s.Status != "" {
			run.Steps[i].Verb = KeepForBackup
		}
	}
	waitsToRun := goal.Power.On() && slices.Contains([]string{"", "prelaunch", "paused"}, s.Status)
	if waitsToRun && goal.StartLock != "" && (hasBackupLock || s.IsHalted) {
		run.Again = holdPoll
	}
	return run
}

// overridesBackup reports whether the VM is to be stopped although that fails its backup.
func (d Desired) overridesBackup() bool { return d.SkipLock && d.Power == power.Stopped }

// planSwitchedOff is for a QEMU that has outlived its guest.
func planSwitchedOff(g power.Goal, r record.Record, isKept bool) (run power.Decision) {
	switch {
	case !isKept:
		run.Steps = []power.Transition{{Verb: power.DoCleanUp}}
	case !g.Power.On() || g.Elsewhere != "" || g.Departing:
		run.Again = keptPoll
	case !r.IsStartable():
		run.Pending, run.Again = []reconcile.Pending{{Key: "power", Reason: "the VM cannot be reset, so it starts when its backup has ended"}}, keptPoll
	case g.Deferred != "":
		run.Pending, run.Again = []reconcile.Pending{{Key: "power", Reason: g.Deferred}}, holdPoll
	default:
		run.Steps = []power.Transition{{Verb: BootAgain}}
	}
	return run
}

// cleanUp leaves the QEMU to a backup that has begun since the step was planned.
func (a *Agent) cleanUp(ctx context.Context, vmid uint32, action Action) error {
	_, runs, _ := a.records().Process(vmid) // reap reports a record that cannot be read
	if runs && a.holds().Has(hold.Backup, vmid) && !action.Desired.overridesBackup() {
		return nil
	}
	return a.reap(ctx, vmid, action)
}

func (a *Agent) keepForBackup(_ context.Context, vmid uint32, _ Action) error {
	return a.records().Update(vmid, func(r *record.Record) { r.SwitchedOff = true })
}

// bootAgain resets a guest that has switched off. The next round finds it as after a start, and resumes it.
func (a *Agent) bootAgain(ctx context.Context, vmid uint32, _ Action) error {
	if err := a.command(ctx, vmid, "system_reset", nil, nil); err != nil {
		return err
	}
	if err := a.awaitReset(ctx, vmid); err != nil {
		return err
	}
	return a.records().Update(vmid, func(r *record.Record) { r.SwitchedOff = false; r.ForgetStopping() })
}

// awaitReset waits because QEMU answers system_reset before it has carried it out.
func (a *Agent) awaitReset(ctx context.Context, vmid uint32) error {
	waiting, cancel := context.WithTimeout(ctx, commandTimeout)
	defer cancel()
	for {
		var vm struct{ Status string }
		if err := a.command(ctx, vmid, "query-status", nil, &vm); err != nil || vm.Status != "shutdown" {
			return err
		}
		if err := wait.Sleep(waiting, 10*time.Millisecond); err != nil {
			return fmt.Errorf("QEMU has not reset the VM: %w", err)
		}
	}
}
