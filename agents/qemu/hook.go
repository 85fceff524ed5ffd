package qemu

import (
	"context"

	book "etcpve/agents/guest"
	"etcpve/agents/qemu/live/record"
	"etcpve/agents/qemu/machine/cmdline"
)

func (a *Agent) hooks() book.Hooks {
	return book.Hooks{Run: a.system.Run, Log: a.Log, Output: book.HookOutput(a.RunDir), Path: func(ctx context.Context, volume string) (string, error) {
		script, err := a.Volumes.Resolve(ctx, volume)
		return script.Path, err
	}}
}

// hook runs the hookscript of a VM, whose failure is about its key.
func (a *Agent) hook(ctx context.Context, vmid uint32, c cmdline.Config, p book.Phase) error {
	if err := a.hooks().Ask(ctx, vmid, c["hookscript"], p); err != nil {
		return &cmdline.KeyError{Key: "hookscript", Err: err}
	}
	return nil
}

// told runs it in a phase whose failure stops nothing.
func (a *Agent) told(ctx context.Context, vmid uint32, c cmdline.Config, p book.Phase) {
	a.hooks().Tell(ctx, vmid, c["hookscript"], p)
}

// started runs post-start once, when the VM runs or is paused as it shall be.
func (a *Agent) started(ctx context.Context, vmid uint32) error {
	r, ok, err := a.records().Load(vmid)
	if err != nil || !ok || r.Hooked {
		return err
	}
	a.told(ctx, vmid, r.Config, book.PostStart)
	return a.records().Update(vmid, func(r *record.Record) { r.Hooked = true })
}
