package migrate

import (
	"context"
	"errors"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"

	"etcpve/agents/guest/guestkit"
	"etcpve/agents/guest/job"
	"etcpve/agents/guest/remote"
	"etcpve/agents/qemu"
	"etcpve/agents/qemu/live/agentchannel"
	"etcpve/agents/qemu/live/livecopy"
	"etcpve/agents/qemu/machine/cmdline"
	"etcpve/agents/qemu/node"
	"etcpve/cfs/format/guest"
)

// Remote is QEMU's part in the move of a running VM between clusters.
type Remote struct{ Arrivals Receiver }

var _ remote.Live = Remote{}

// accel returns the accelerator of a running VM: kvm or tcg.
func (Remote) accel(j job.Job) (string, error) {
	r, ok, err := node.Of(j).Record(j.VMID)
	if err != nil {
		return "", err
	}
	if !ok {
		return "", errors.New("there is no record of how the VM was started, so it cannot migrate live; restart it first")
	}
	accel, _, _ := strings.Cut(r.Accel, " ")
	return accel, nil
}

// Hardware returns the machine and CPU of a running VM. An emulated VM stays emulated: KVM
// cannot load its state.
func (r Remote) Hardware(ctx context.Context, j job.Job, c *guest.Config) (guestkit.Hardware, error) {
	accel, err := r.accel(j)
	if err != nil {
		return guestkit.Hardware{}, err
	}
	if accel == "tcg" {
		c.Main.Set("kvm", "0")
	}
	return node.Of(j).Hardware(ctx, j.VMID)
}

// Paused refuses a VM that neither runs nor is paused.
func (Remote) Paused(ctx context.Context, j job.Job) (bool, error) { return isPaused(ctx, j) }

// Send mirrors the drives, then sends the memory.
func (r Remote) Send(ctx context.Context, j job.Job, t remote.Transfer) error {
	accel, err := r.accel(j)
	if err != nil {
		return err
	}
	relays, end := context.WithCancel(ctx)
	var running sync.WaitGroup
	defer running.Wait()
	defer end()
	vm := machine(j)
	if err := vm.Relay(relays, &running, livecopy.Memory, t.Memory); err != nil {
		return err
	}
	return vm.WhileMirroring(ctx, livecopy.Mirrors{Drives: t.Drives, Limit: t.Limit, Join: t.Disks}, func(ctx context.Context) error {
		return vm.Send(ctx, t.Config, accel, t.Limit, nil)
	})
}

// Stay cancels the migration and lets the VM go on as before.
func (r Remote) Stay(ctx context.Context, j job.Job, ran bool) error {
	return machine(j).Keep(ctx, ran)
}

// Start starts a QEMU that waits for the state of the VM, and exports its drives.
func (r Remote) Start(ctx context.Context, j job.Job, c *guest.Config, on guestkit.Hardware, drives map[string]int64) (remote.Waiting, error) {
	settings := qemu.Settings(c)
	delete(settings, "lock")
	accel := "kvm" // an emulator cannot take over from it
	if !settings.Bool("kvm", true) {
		accel = "tcg"
	}
	if err := r.Arrivals.Receive(ctx, qemu.Arrival{VMID: j.VMID, Config: settings, On: on, Accel: accel}); err != nil {
		return remote.Waiting{}, err
	}
	vm := machine(j)
	in := vm.Incoming()
	w := remote.Waiting{Memory: in.Memory, Disks: in.Disks, Failure: in.Failure, Exports: map[string]string{}}
	for key := range drives {
		w.Exports[key] = livecopy.Export(key)
	}
	return w, vm.Open(ctx, settings, drives)
}

// Loaded fails unless QEMU has the state.
func (r Remote) Loaded(ctx context.Context, j job.Job) error { return machine(j).Loaded(ctx) }

// TakeOver activates the disks of the VM, and with run resumes it.
func (Remote) TakeOver(ctx context.Context, j job.Job, run bool) error {
	if !run {
		return machine(j).TakeDisks(ctx)
	}
	if err := node.Of(j).Command(ctx, j.VMID, "cont", nil, nil); err != nil {
		return err
	}
	node.Of(j).SyncClock(ctx, j.VMID, j.Log.Printf)
	return nil
}

// Trim asks the guest agent to discard unused blocks: a mirror has them all.
func (Remote) Trim(ctx context.Context, j job.Job) {
	c, err := agentchannel.Dial(ctx, cmdline.RunFile(node.Of(j).RunDir, j.VMID, "qga"))
	if err == nil {
		err = errors.Join(c.Run(ctx, "guest-fstrim", nil, nil), c.Close())
	}
	if err != nil && !errors.Is(err, os.ErrNotExist) && !errors.Is(err, net.ErrClosed) {
		j.Log.Warnf("fstrim failed: %s", err)
	}
}

// Discard ends the QEMU that waits, and removes its logs: the VM has never been this cluster's.
func (r Remote) Discard(ctx context.Context, j job.Job) error {
	if err := errors.Join(machine(j).CloseDisks(ctx), r.Arrivals.Discard(ctx, j.VMID)); err != nil {
		return err
	}
	logs, err := filepath.Glob(cmdline.RunFile(node.Of(j).RunDir, j.VMID, "*log"))
	for _, name := range logs {
		err = errors.Join(err, os.RemoveAll(name))
	}
	return err
}
