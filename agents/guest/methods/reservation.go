package methods

import (
	"context"
	"slices"
	"time"

	"etcpve/agents/guest/guestkit"
	"etcpve/agents/kit/task"
	"etcpve/agents/kit/wait"
	"etcpve/cfs/layout"
	"etcpve/cfs/layout/pvefs"
)

// Times of the wait for the file of a new guest. Clients give up on an answer after 30 seconds or so.
const (
	reservationTimeout = 10 * time.Second
	reservationPoll    = 10 * time.Millisecond
)

// AwaitReservation returns when the task of an answer has written the file of its new guest, or has
// ended. Clients of Proxmox VE take the VMID for used as soon as they have the task's UPID. The task
// goes on in any case, so a wait that fails is no error.
func AwaitReservation(ctx context.Context, tree pvefs.Tree, node string, answer any, vmid uint32) {
	upid, _ := answer.(string) // there is none if the caller has waited for the end
	ctx, cancel := context.WithTimeout(ctx, reservationTimeout)
	defer cancel()
	for upid != "" {
		all, err := guestkit.All(tree)
		if err == nil && slices.ContainsFunc(all, func(g layout.Guest) bool { return g.VMID == vmid }) {
			return
		}
		if f, err := task.Named(tree, node, upid); err != nil || f.Status != "" || wait.Sleep(ctx, reservationPoll) != nil {
			return
		}
	}
}

// HandCreation is Hand for a task that creates the guest with a VMID.
func (a *Asked) HandCreation(ctx context.Context, vmid uint32) (any, error) {
	answer, err := a.Hand(ctx)
	if err == nil {
		AwaitReservation(ctx, a.Domain.Tree, a.By, answer, vmid)
	}
	return answer, err
}
