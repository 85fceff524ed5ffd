package node

import (
	"context"
	"time"

	"etcpve/agents/guest/job"
	"etcpve/agents/guest/power"
	"etcpve/agents/qemu/live/record"
)

var _ job.Stopper = Node{}

// Shutdowns are the shutdowns of VMs that are under way.
func (p Node) Shutdowns() power.Shutdowns { return power.Shutdowns{Tree: p.Tree, RunDir: p.RunDir} }

// AwaitStopped waits until a VM is off.
func (p Node) AwaitStopped(ctx context.Context, vmid uint32, since time.Time, limit time.Duration) error {
	return p.Await(ctx, vmid, since, limit, func(status string) bool { return status == "stopped" })
}

// ForgetStopping removes the note that a VM was asked to switch off.
func (p Node) ForgetStopping(vmid uint32) error { return p.note(vmid, (*record.Record).ForgetStopping) }
