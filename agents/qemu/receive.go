package qemu

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"syscall"

	"etcpve/agents/guest/guestkit"
	"etcpve/agents/kit/host"
	"etcpve/agents/qemu/live/agentchannel"
	"etcpve/agents/qemu/live/record"
	"etcpve/agents/qemu/live/state"
	"etcpve/agents/qemu/machine/cmdline"
)

// An Arrival is a VM that runs on another node and is about to go on here.
type Arrival struct {
	VMID   uint32
	Config cmdline.Config    // in effect there, with the volumes it has here
	On     guestkit.Hardware // what its state needs
	Accel  string            // kvm or tcg, which have to be the same

	CopiesDisks bool `json:"-"` // some of its disks are mirrored to this node
}

// Receive starts a QEMU that waits for the state of a VM. The VM has no
// configuration here yet; when it has, and is not locked, the agent takes it on:
// until then it leaves alone what it does not find configured.
func (a *Agent) Receive(ctx context.Context, v Arrival) error {
	unlock, err := a.locking().Lock(ctx, v.VMID)
	if err != nil {
		return fmt.Errorf("vm %d: %w", v.VMID, err)
	}
	defer unlock()
	if r, ok, err := a.records().Load(v.VMID); err != nil || ok && host.Proc.Alive(r.Process) {
		if err == nil {
			err = fmt.Errorf("vm %d: already runs on this node as process %d", v.VMID, r.Process.PID)
		}
		return err
	}
	if err := a.foreign(v.VMID); err != nil {
		return err
	}
	if _, accel, err := a.hostFor(ctx, v.Config); err != nil || !strings.HasPrefix(accel, v.Accel) {
		return errors.Join(err, fmt.Errorf("vm %d: it runs with the accelerator %s on the source node, but would use %s on this node", v.VMID, v.Accel, accel))
	}
	d := Desired{VMID: v.VMID, Config: v.Config}
	action := Action{Desired: d}
	from := state.Resumption{Machine: v.On.Machine, CPU: v.On.CPU, HostMTU: v.On.HostMTU, Arrives: true}
	if err := a.reap(ctx, v.VMID, action); err != nil { // what a crash left behind
		return a.at(d, err)
	}
	// Its hookscript is told of a start only, and its cloud-init image came along.
	command, err := a.raise(ctx, v.VMID, action, d, from, func() error { return nil })
	if err != nil {
		return a.at(d, err)
	}
	for _, tap := range command.Taps {
		if err := a.Ports.Plug(ctx, tap); err != nil {
			return a.at(d, a.failStart(ctx, v.VMID, action, &cmdline.KeyError{Key: tap.Key, Err: err}))
		}
	}
	trim := v.CopiesDisks && agentchannel.TrimsCopies(v.Config["agent"])
	return errors.Join(a.shareAtStart(ctx, v.VMID, v.Config), a.records().Update(v.VMID, func(r *record.Record) { r.Hooked, r.Trim = true, trim }))
}

// Discard ends a QEMU in which no guest runs: the source of a finished migration, or the target of a failed one.
func (a *Agent) Discard(ctx context.Context, vmid uint32) error {
	unlock, err := a.locking().Lock(ctx, vmid)
	if err != nil {
		return fmt.Errorf("vm %d: %w", vmid, err)
	}
	defer unlock()
	ctx, end := a.useVolumes(ctx, vmid)
	defer end()
	// SIGTERM lets QEMU close its disks. A killed QEMU keeps its lock on a Ceph image until the lock
	// times out, and the guest's first write on the other node would wait 30 seconds for that.
	if err := a.endBySignals(ctx, vmid, syscall.SIGTERM, syscall.SIGKILL); err != nil {
		return fmt.Errorf("vm %d: %w", vmid, err)
	}
	return a.reap(ctx, vmid, Action{})
}

// endBySignals sends a VM's QEMU one signal after the other until it has exited. It does not use
// the monitor, which a task may hold.
func (a *Agent) endBySignals(ctx context.Context, vmid uint32, signals ...syscall.Signal) error {
	r, ok, err := a.records().Load(vmid)
	if err != nil || !ok {
		return err
	}
	for _, signal := range signals {
		if !host.Proc.Alive(r.Process) {
			return nil
		}
		if err := host.Proc.Signal(r.Process, signal); err != nil && !errors.Is(err, host.ErrGone) {
			return err
		}
		wait, cancel := context.WithTimeout(ctx, quitWait)
		err = host.Proc.WaitExit(wait, r.Process)
		cancel()
	}
	return err
}
