package node

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"time"

	"etcpve/agents/guest/guestkit"
	"etcpve/agents/guest/job"
	"etcpve/agents/guest/power"
	"etcpve/agents/kit/host"
	"etcpve/agents/kit/reconcile"
	"etcpve/agents/qemu"
	"etcpve/agents/qemu/live/hotplug"
	"etcpve/agents/qemu/live/record"
	"etcpve/agents/qemu/live/state"
	"etcpve/agents/qemu/machine/cmdline"
	"etcpve/cfs/format/guest"
)

// Hardware returns what a running VM's state can be resumed on: its machine
// type with the version, the CPU as given to QEMU, and the MTU that each NIC
// offers, without which QEMU refuses the state of the NIC.
func (p Node) Hardware(ctx context.Context, vmid uint32) (on guestkit.Hardware, err error) {
	err = p.Command(ctx, vmid, "qom-get", map[string]any{"path": "/machine", "property": "type"}, &on.Machine)
	if err != nil {
		return on, err
	}
	r, _, err := p.Record(vmid)
	if err != nil {
		return on, err
	}
	on.Machine = cmp.Or(r.ProxmoxMachine, strings.TrimSuffix(on.Machine, "-machine"))
	process, _, err := p.Process(vmid)
	if err != nil {
		return on, err
	}
	argv, err := host.Proc.Argv(process)
	if err != nil {
		return on, err
	}
	if i := slices.Index(argv, "-cpu"); i >= 0 && i+1 < len(argv) {
		on.CPU = argv[i+1]
	}
	on.HostMTU = p.hostMTU(ctx, vmid, r)
	return on, nil
}

// Behind returns the settings that a running VM has otherwise than its configuration, with
// the values in effect.
func (p Node) Behind(c *guest.Config) (map[string]string, error) {
	r, ok, err := p.Record(c.VMID)
	if err != nil || !ok {
		return nil, err
	}
	return hotplug.Behind(r.Config, qemu.Settings(c)), nil
}

// hostMTU lists the MTU of the NICs that have one to offer, as "net0=1500".
func (p Node) hostMTU(ctx context.Context, vmid uint32, r record.Record) string {
	var nics []string
	for _, key := range slices.Sorted(maps.Keys(r.Config)) {
		if model, _, _ := strings.Cut(r.Config[key], "="); !strings.HasPrefix(key, "net") || model != "virtio" {
			continue
		}
		var mtu int
		// A NIC that is not plugged in yet has no state to fit.
		if p.Command(ctx, vmid, "qom-get", map[string]any{"path": "/machine/peripheral/" + key, "property": "host_mtu"}, &mtu) == nil {
			nics = append(nics, fmt.Sprintf("%s=%d", key, mtu))
		}
	}
	return strings.Join(nics, ",")
}

// ResumeFrom lets the next start of a VM on this node begin in a saved state, or
// on another machine.
func (p Node) ResumeFrom(vmid uint32, r state.Resumption) error {
	content, err := json.Marshal(r)
	if err != nil {
		return err
	}
	return os.WriteFile(cmdline.RunFile(p.RunDir, vmid, qemu.ResumeExt), content, 0o600)
}

// ForgetResume lets it boot.
func (p Node) ForgetResume(vmid uint32) error {
	err := os.Remove(cmdline.RunFile(p.RunDir, vmid, qemu.ResumeExt))
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	return err
}

// SkipLock lets the agent start and stop a VM though it is locked, for a time or
// until undo.
func (p Node) SkipLock(vmid uint32, limit time.Duration) (undo func() error, err error) {
	name := cmdline.RunFile(p.RunDir, vmid, qemu.SkipLockExt)
	until := time.Now().Add(limit).Format(time.RFC3339)
	return func() error { return os.Remove(name) }, os.WriteFile(name, []byte(until+"\n"), 0o600)
}

// EndHere ends the QEMU of a VM whose configuration is on another node by now: what
// is wanted of the VM stays as it is.
func (p Node) EndHere(ctx context.Context, vmid uint32, say func(format string, args ...any)) error {
	process, running, err := p.Process(vmid)
	if err != nil || !running {
		return err
	}
	// Without the note, the agent would conclude that the guest has switched itself off.
	if err := p.noteStop(ctx, vmid, time.Now().Truncate(time.Second)); err != nil {
		return err
	}
	return endProcess(ctx, process, say)
}

// powerPoll is how often a VM that is waited for is looked at.
const powerPoll = 100 * time.Millisecond

// Await polls until a VM's status is as wanted. It ends early with what the
// agent has said since then stands in the way.
func (p Node) Await(ctx context.Context, vmid uint32, since time.Time, limit time.Duration, wanted func(status string) bool) error {
	return p.AwaitAgent(ctx, vmid, since, limit, powerPoll, func(ctx context.Context) bool {
		status, err := p.Status(ctx, vmid)
		return err == nil && wanted(status)
	})
}

// Begin writes what a VM shall do and returns when that was.
func (p Node) Begin(ctx context.Context, vmid uint32, s power.State) (since time.Time, err error) {
	return reconcile.Now(), p.Power(ctx, vmid, s)
}

// Waits for the end of QEMU.
const endWait = 10 * time.Second

// Stop ends a VM at once. The record and the power file say so first, so that the
// agent sees an end that was wanted: not a crash, nobody to press the button for,
// and not a guest that switched itself off after a start that is asked for before
// the agent has looked.
func (p Node) Stop(ctx context.Context, vmid uint32, say func(format string, args ...any)) error {
	process, running, err := p.Process(vmid)
	if err != nil {
		return err
	}
	if running {
		if r, _, err := p.Record(vmid); err == nil && (r.Hooked || r.Begun) && r.Stopping.IsZero() {
			job.RunPreStop(ctx, p.Catalog, p.RunDir, vmid, r.Config["hookscript"], say)
		}
		err = p.noteStop(ctx, vmid, time.Now().Truncate(time.Second))
	}
	if err == nil {
		err = p.Tree.Retry(ctx, func() error { return power.WriteIfConfigured(p.Tree, vmid, power.Stopped) })
	}
	if err != nil {
		return errors.Join(err, p.noteStop(context.WithoutCancel(ctx), vmid, time.Time{}))
	}
	if err := p.ForgetResume(vmid); err != nil || !running {
		return err
	}
	return p.end(ctx, vmid, process, say)
}

// noteStop notes when a VM was made to stop. An agent that holds the lock for too
// long does not keep the VM alive.
func (p Node) noteStop(ctx context.Context, vmid uint32, when time.Time) error {
	unlock, err := p.Lock(ctx, vmid)
	if err != nil {
		return nil
	}
	defer unlock()
	return p.note(vmid, func(r *record.Record) { r.Stopping, r.Pressed = when, when })
}
