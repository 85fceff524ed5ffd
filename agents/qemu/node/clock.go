package node

import (
	"context"
	"os"

	"etcpve/agents/qemu"
	"etcpve/agents/qemu/live/agentchannel"
	"etcpve/agents/qemu/machine/cmdline"
)

// SyncClock sets the clock of a running guest that a task has halted for a while, if its setting agent
// asks for that. A failure is only logged, because the task's own work is done.
func (p Node) SyncClock(ctx context.Context, vmid uint32, say func(format string, args ...any)) {
	r, _, err := p.Record(vmid)
	if err != nil || !agentchannel.SyncsTime(r.Config["agent"]) {
		return
	}
	if status, _ := p.Status(ctx, vmid); status != "running" {
		return
	}
	if err := agentchannel.SetTime(ctx, cmdline.RunFile(p.RunDir, vmid, "qga")); err != nil {
		say("the guest's clock was not set: %s", err)
		return
	}
	say("the guest's clock was set")
}

// WithSyncTime tells the agent whether to set the guest's clock if resume makes the VM continue.
// The choice is a boolean, or "" to leave it to the VM's setting.
func (p Node) WithSyncTime(vmid uint32, choice string, resume func() error) error {
	if choice == "" {
		return resume()
	}
	name := cmdline.RunFile(p.RunDir, vmid, qemu.SyncTimeExt)
	if err := os.WriteFile(name, []byte(choice), 0o600); err != nil {
		return err
	}
	defer os.Remove(name) // the agent removes it if it has resumed the VM
	return resume()
}
