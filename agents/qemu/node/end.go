package node

import (
	"context"
	"errors"
	"syscall"

	"golang.org/x/sys/unix"

	"etcpve/agents/kit/host"
	"etcpve/agents/qemu/machine/cmdline"
	"etcpve/agents/qemu/prepare/tpm"
)

// awaitTPM waits for a write that the TPM of a killed QEMU has begun, unless its storage hangs.
func (p Node) awaitTPM(ctx context.Context, vmid uint32) {
	ctx, cancel := context.WithTimeout(ctx, endWait)
	defer cancel()
	_ = tpm.Hold(ctx, cmdline.TPMSocket(p.RunDir, vmid), func() error { return nil }) // the image's own lock still protects it
}

// end ends the QEMU of a VM, and keeps its dirty bitmaps.
func (p Node) end(ctx context.Context, vmid uint32, process host.Process, say func(format string, args ...any)) error {
	defer p.awaitTPM(ctx, vmid)
	if !p.Bitmaps.For(vmid).MayHaveBitmaps() {
		return endProcess(ctx, process, say)
	}
	resume, e1 := p.PauseReplication(ctx, vmid)
	defer resume()
	unlock, e2 := p.Lock(ctx, vmid)
	if e2 == nil {
		defer unlock()
	}
	r, _, e3 := p.Record(vmid)
	if errors.Join(e1, e2, e3) != nil || !host.Proc.Alive(process) {
		return endProcess(ctx, process, say)
	}
	seal := p.Bitmaps.For(vmid).Save(ctx, (&Line{Node: p, VMID: vmid}).Command, r.Config)
	err := endProcess(ctx, process, say)
	if err == nil {
		seal()
	}
	return err
}

// endProcess ends a QEMU with signals, the polite one first.
func endProcess(ctx context.Context, process host.Process, say func(format string, args ...any)) (err error) {
	for _, signal := range []syscall.Signal{syscall.SIGTERM, syscall.SIGKILL} {
		if !host.Proc.Alive(process) {
			return nil
		}
		say("stopping QEMU (process %d) with %s", process.PID, unix.SignalName(signal))
		if err := host.Proc.Signal(process, signal); err != nil && !errors.Is(err, host.ErrGone) {
			return err
		}
		wait, cancel := context.WithTimeout(ctx, endWait)
		err = host.Proc.WaitExit(wait, process)
		cancel()
	}
	return err
}
