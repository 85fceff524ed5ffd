// Package node gives VM tasks access to a VM's configuration, power file, process and monitor by
// VMID. A monitor connection is held only for one exchange.
package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"etcpve/agents/guest/conf"
	"etcpve/agents/guest/guestkit"
	"etcpve/agents/guest/job"
	"etcpve/agents/guest/power"
	"etcpve/agents/kit/host"
	"etcpve/agents/kit/task"
	"etcpve/agents/kit/wait"
	"etcpve/agents/qemu"
	"etcpve/agents/qemu/live/bitmaps"
	"etcpve/agents/qemu/live/hold"
	"etcpve/agents/qemu/live/monitor"
	"etcpve/agents/qemu/live/record"
	"etcpve/agents/qemu/machine/cmdline"
	"etcpve/agents/storage"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout"
)

// A Node is one node's VMs. All fields but Bitmaps are required; Catalog runs the
// commands.
type Node struct {
	conf.Files
	RunDir  string // of the node's VMs
	Catalog storage.Catalog
	Bitmaps bitmaps.Keeper
	Log     *slog.Logger

	taskLog *task.Log // of the task that this copy works for, or nil
}

// Waits.
const (
	monitorWait = 30 * time.Second // for a monitor that another client holds
	commandWait = 30 * time.Second // for the answer to one command
)

// Job is a task about one of the VMs.
func (p Node) Job(vmid uint32, params map[string]string, log *task.Log) job.Job {
	p.Catalog, p.taskLog = p.Catalog.For(vmid), log
	return job.Job{Files: p.Files, Catalog: p.Catalog, Guest: p, VMID: vmid, Params: params, Log: log}
}

// Of returns the place of a task, which has to be about a VM.
func Of(j job.Job) Node { return j.Guest.(Node) }

// Record returns what the agent remembers of a VM it started; ok is false if
// there is nothing.
func (p Node) Record(vmid uint32) (r record.Record, ok bool, err error) {
	return record.Dir(p.RunDir).Load(vmid)
}

// Adopt notes what of a running VM is in effect since a verb changed it, so
// that the agent does not change it once more. The caller holds the lock.
func (p Node) Adopt(vmid uint32, key string, change func(inEffect string) string) error {
	return p.note(vmid, func(r *record.Record) {
		if r.Config[key] = change(r.Config[key]); r.Config[key] == "" {
			delete(r.Config, key)
		}
		r.Moving = without(r.Moving, key)
	})
}

// Hold keeps the agent from changing a disk of a running VM until Adopt or
// Release, also when the task that asks for it dies meanwhile: until its repair
// has looked, nobody knows which volume QEMU uses. The caller holds the lock.
func (p Node) Hold(vmid uint32, key string) error {
	return p.note(vmid, func(r *record.Record) { r.Moving = append(without(r.Moving, key), key) })
}

// Release takes a Hold back.
func (p Node) Release(ctx context.Context, vmid uint32, key string) error {
	return p.lockAndNote(ctx, vmid, func(r *record.Record) { r.Moving = without(r.Moving, key) })
}

// SetConntrack sets whether the live migration of a running VM takes its tracked connections along.
func (p Node) SetConntrack(ctx context.Context, vmid uint32, on bool) error {
	return p.lockAndNote(ctx, vmid, func(r *record.Record) { r.Conntrack = on })
}

func (p Node) lockAndNote(ctx context.Context, vmid uint32, change func(*record.Record)) error {
	unlock, err := p.Lock(ctx, vmid)
	if err != nil {
		return fmt.Errorf("vm %d: %w", vmid, err)
	}
	defer unlock()
	return p.note(vmid, change)
}

func without(keys []string, key string) []string {
	return slices.DeleteFunc(keys, func(k string) bool { return k == key })
}

// note changes what is remembered of a VM, if anything is.
func (p Node) note(vmid uint32, change func(*record.Record)) error {
	if _, ok, err := p.Record(vmid); !ok {
		return guestkit.UnlessUnrecorded(err)
	}
	return record.Dir(p.RunDir).Update(vmid, change)
}

// Process returns the QEMU of a VM; ok is false if none runs.
func (p Node) Process(vmid uint32) (process host.Process, ok bool, err error) {
	return record.Dir(p.RunDir).Process(vmid)
}

// Running reports whether a VM runs, paused or not.
func (p Node) Running(_ context.Context, vmid uint32) (bool, error) {
	_, ok, err := p.Process(vmid)
	return ok, err
}

// QMP holds a conversation with a VM's QEMU.
func (p Node) QMP(ctx context.Context, vmid uint32, talk func(*monitor.Monitor) error) error {
	m, err := p.dial(ctx, vmid)
	if err != nil {
		return err
	}
	defer m.Close()
	return talk(m)
}

// dial connects to the monitor of a VM, once no other client holds it.
func (p Node) dial(ctx context.Context, vmid uint32) (*monitor.Monitor, error) {
	dial, cancel := context.WithTimeout(ctx, monitorWait)
	defer cancel()
	m, err := monitor.Dial(dial, cmdline.RunFile(p.RunDir, vmid, "qmp"))
	for err != nil && dial.Err() == nil {
		if running, e := p.Running(ctx, vmid); e != nil || !running {
			return nil, errors.Join(fmt.Errorf("VM %d not running", vmid), e)
		}
		wait.Pause(dial, 50*time.Millisecond)
		m, err = monitor.Dial(dial, cmdline.RunFile(p.RunDir, vmid, "qmp"))
	}
	if err != nil {
		return nil, fmt.Errorf("vm %d: %w", vmid, err)
	}
	m.CheckDisks = func(ctx context.Context) error { return record.Dir(p.RunDir).CheckStorages(ctx, p.Catalog, vmid) }
	return m, nil
}

// Command runs one QMP command against a VM.
func (p Node) Command(ctx context.Context, vmid uint32, command string, args map[string]any, result any) error {
	return p.QMP(ctx, vmid, func(m *monitor.Monitor) error {
		return Command(ctx, m, command, args, result)
	})
}

// Command runs one QMP command in a conversation.
func Command(ctx context.Context, m *monitor.Monitor, command string, args map[string]any, result any) error {
	ctx, cancel := context.WithTimeout(ctx, commandWait)
	defer cancel()
	if args == nil {
		return m.Run(ctx, command, nil, result)
	}
	return m.Run(ctx, command, args, result)
}

// Status returns QEMU's word for what a VM does, "stopped" if it does not run.
func (p Node) Status(ctx context.Context, vmid uint32) (string, error) {
	running, err := p.Running(ctx, vmid)
	if err != nil || !running {
		return "stopped", err
	}
	var status struct{ Status string }
	err = p.Command(ctx, vmid, "query-status", nil, &status)
	return status.Status, err
}

// HasEnded reports whether the QEMU of a VM is gone, for a caller whose command or block job has
// failed. A QEMU that exits cancels its jobs and closes its monitor first, so HasEnded waits for the
// process unless the monitor shows that the VM goes on.
func (p Node) HasEnded(ctx context.Context, vmid uint32) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, endWait)
	defer cancel()
	for {
		status, err := p.Status(ctx, vmid)
		if err == nil && status != "shutdown" {
			return status == "stopped", nil
		}
		if wait.Sleep(ctx, 20*time.Millisecond) != nil {
			running, err := p.Running(ctx, vmid)
			return !running && err == nil, err
		}
	}
}

// Holds are those of the node's VMs.
func (p Node) Holds() hold.Dir { return hold.Dir(p.Locks) }

// WhilePaused calls do while the CPUs of a VM stand still, and returns for how long it has stopped them.
// If this process dies meanwhile, the VM's agent resumes it.
func (p Node) WhilePaused(ctx context.Context, vmid uint32, talk bitmaps.Talk, do func() error) (paused time.Duration, err error) {
	unlock, err := p.Lock(ctx, vmid)
	if err != nil {
		return 0, err
	}
	defer unlock()
	if status, err := p.Status(ctx, vmid); err != nil {
		return 0, err
	} else if status != "running" {
		return 0, do()
	}
	began := time.Now()
	if err = talk(ctx, "stop", nil, nil); err == nil {
		err = do()
	}
	err = errors.Join(err, talk(context.WithoutCancel(ctx), "cont", nil, nil))
	return time.Since(began), err
}

// Power says what a VM shall do.
func (p Node) Power(ctx context.Context, vmid uint32, s power.State) error {
	return p.Tree.Retry(ctx, func() error { return power.Write(p.Tree, vmid, s) })
}

// Talker returns Command for one conversation.
func Talker(m *monitor.Monitor) func(ctx context.Context, command string, args map[string]any, result any) error {
	return func(ctx context.Context, command string, args map[string]any, result any) error {
		return Command(ctx, m, command, args, result)
	}
}

// HookOutput has what the VMs' hookscripts have printed.
func (p Node) HookOutput() guestkit.HookOutput { return guestkit.HookOutput(p.RunDir) }

// Rehearse implements readiness.Rehearser.
func (p Node) Rehearse(ctx context.Context, v *view.View, g layout.Guest) ([]string, error) {
	return qemu.NewRehearsal(p.Catalog, "").StartHere(ctx, v, g)
}
