package qemu

import (
	"context"
	"errors"
	"slices"
	"syscall"

	"etcpve/agents/guest/guestkit"
	"etcpve/agents/guest/holder/keeper"
	"etcpve/agents/kit/host"
	"etcpve/agents/qemu/machine/cmdline"
)

// held is an agent as the keeper of its VMs' holder records sees it.
type held struct{ *Agent }

func (h held) Recorded() ([]uint32, error) { return h.records().VMIDs() }

func (h held) Local(vmid uint32) (keeper.Local, error) {
	r, known, err := h.records().Load(vmid)
	if errors.Is(err, guestkit.ErrUnrecorded) {
		return keeper.Unrecorded, nil
	}
	return keeper.Local{
		Alive: r.Process.PID != 0 && host.Proc.Alive(r.Process), Busy: known && r.Crash == "", Arriving: !r.Begun, Volumes: disksOf(r.Config),
	}, err
}

func (h held) Kill(ctx context.Context, vmid uint32) error {
	return h.endBySignals(ctx, vmid, syscall.SIGKILL)
}

// disksOf returns the sorted volumes of a configuration that a VM writes to.
func disksOf(c cmdline.Config) (all []string) {
	for _, v := range c.Volumes() {
		if !v.IsCDROM() && v.Volume != "none" {
			all = append(all, v.Volume)
		}
	}
	slices.Sort(all)
	return all
}

// claim makes this node the holder of a VM that it is about to start, if the start still holds.
func (a *Agent) claim(ctx context.Context, d Desired) (bool, error) {
	_, restarts, _ := a.records().Load(d.VMID) // the start reports a record that cannot be read
	return a.locking().ClaimStart(ctx, d.VMID, d.Text, disksOf(d.Config), restarts)
}
