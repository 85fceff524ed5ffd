package qemu

import (
	"context"

	"etcpve/agents/guest/guestkit"
	"etcpve/agents/qemu/live/record"
	"etcpve/agents/qemu/machine/cmdline"
)

func (a *Agent) hooks() guestkit.Hooks {
	return guestkit.Hooks{Run: a.system.Run, Log: a.Log, Output: guestkit.HookOutput(a.RunDir), Path: func(ctx context.Context, volume string) (string, error) {
		script, err := a.Volumes.Resolve(ctx, volume)
		return script.Path, err
	}}
}

// hook runs the hookscript of a VM, whose failure is about its key.
func (a *Agent) hook(ctx context.Context, vmid uint32, c cmdline.Config, p guestkit.Phase) error {
	if err := a.hooks().Ask(ctx, vmid, c["hookscript"], p); err != nil {
		return &cmdline.KeyError{Key: "hookscript", Err: err}
	}
	return nil
}

// told runs it in a phase whose failure stops nothing.
func (a *Agent) told(ctx context.Context, vmid uint32, c cmdline.Config, p guestkit.Phase) {
	a.hooks().Tell(ctx, vmid, c["hookscript"], p)
}

// started runs post-start once, when the VM runs or is paused as it shall be.
func (a *Agent) started(ctx context.Context, vmid uint32) error {
	r, ok, err := a.records().Load(vmid)
	if err != nil || !ok || r.Hooked {
		return err
	}
	a.told(ctx, vmid, r.Config, guestkit.PostStart)
	return a.records().Update(vmid, func(r *record.Record) { r.Hooked = true })
}
