package qemu

import (
	"context"
	"os"

	"etcpve/agents/qemu/live/agentchannel"
	"etcpve/agents/qemu/machine/cmdline"
	"etcpve/cfs/format/schema"
)

// SyncTimeExt is the ending of the file in which a task says, with 1 or 0, whether the next resume of
// a VM sets the guest's clock. It overrides the VM's setting once.
const SyncTimeExt = "synctime"

// wantsClockSet reports whether the clock of a halted guest is to be set when it continues.
// The clock of a guest that has yet to boot is not behind.
func (a *Agent) wantsClockSet(ctx context.Context, vmid uint32) bool {
	name := cmdline.RunFile(a.RunDir, vmid, SyncTimeExt)
	override, _ := os.ReadFile(name) // there usually is none
	_ = os.Remove(name)
	r, _, err := a.records().Load(vmid)
	if err != nil || !agentchannel.Enabled(r.Config["agent"]) {
		return false
	}
	if !schema.IsTrue(string(override), agentchannel.SyncsTime(r.Config["agent"])) {
		return false
	}
	var vm struct{ Status string }
	return a.command(ctx, vmid, "query-status", nil, &vm) == nil && vm.Status != "prelaunch"
}

// setClock sets the clock of a guest. A guest without a running agent just keeps its time.
func (a *Agent) setClock(ctx context.Context, vmid uint32) {
	if err := agentchannel.SetTime(ctx, cmdline.RunFile(a.RunDir, vmid, "qga")); err != nil {
		a.Log.Warn("cannot set the guest's clock", "vmid", vmid, "err", err)
	}
}
