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

// runPreStart runs the hookscript before anything that the VM needs is looked for: it may provide a
// PCI device, a shared directory or a bridge, or unlock a storage.
func (a *Agent) runPreStart(ctx context.Context, vmid uint32, c cmdline.Config) error {
	if c["hookscript"] == "" {
		return nil
	}
	for _, v := range c.Volumes() {
		_, _ = a.guestOf(ctx, vmid, c).Volume(v.Volume) // activated for scripts that use it; tried again afterwards
	}
	if err := a.hooks().Ask(ctx, vmid, c["hookscript"], guestkit.PreStart); err != nil {
		return &cmdline.KeyError{Key: "hookscript", Err: err}
	}
	return nil
}

// told runs the hookscript in a phase whose failure stops nothing.
func (a *Agent) told(ctx context.Context, vmid uint32, c cmdline.Config, p guestkit.Phase) {
	a.hooks().Tell(ctx, vmid, c["hookscript"], p)
}

// started runs post-start once, when the VM runs or is paused as it shall be.
func (a *Agent) started(ctx context.Context, vmid uint32) error {
	r, ok, err := a.records().Load(vmid)
	if err != nil || !ok || r.Hooked {
		return err
	}
	// First, so that the hooks of a stop run even if this agent dies during the script.
	if err := a.records().Update(vmid, func(r *record.Record) { r.Hooked = true }); err != nil {
		return err
	}
	warning := a.boot.RunPostStart(ctx, a.hooks(), vmid, r.Config["hookscript"], r.Process)
	if warning == "" {
		return nil
	}
	return a.records().Update(vmid, func(r *record.Record) { r.Warnings = append(r.Warnings, warning) })
}
