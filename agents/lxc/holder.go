package lxc

import (
	"context"
	"errors"
	"slices"

	"etcpve/agents/guest/guestkit"
	"etcpve/agents/guest/holder/keeper"
	"etcpve/agents/kit/host"
	ctnode "etcpve/agents/lxc/node"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/layout"
)

// held is an agent as the keeper of its containers' holder records sees it.
type held struct{ *Agent }

func (h held) Recorded() ([]uint32, error) { return h.records().VMIDs() }

func (h held) Local(vmid uint32) (keeper.Local, error) {
	r, known, err := h.records().Load(vmid)
	if errors.Is(err, guestkit.ErrUnrecorded) {
		return keeper.Unrecorded, nil
	}
	return keeper.Local{
		Alive: r.Holder.PID != 0 && host.Proc.Alive(r.Holder), Busy: known && (r.Crash == "" || !r.Again.IsZero()), Volumes: volumesOf(r.Section(), r.Detached...),
	}, err
}

func (h held) Kill(_ context.Context, vmid uint32) error {
	defer h.groups.LetDie(vmid)
	return ctnode.Node{RunDir: h.RunDir}.Kill(vmid)
}

// volumesOf returns the sorted volumes and host paths that a container mounts, or has detached.
func volumesOf(s *guest.Section, detached ...string) []string {
	all := slices.Clone(detached)
	for _, v := range guest.Volumes(layout.LXC, s) {
		all = append(all, v.Volume)
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// claim makes this node the holder of a container that it is about to start, if the start still holds.
func (a *Agent) claim(ctx context.Context, d Desired) (bool, error) {
	_, restarts, _ := a.records().Load(d.VMID) // the start reports a record that cannot be read
	return a.locking().ClaimStart(ctx, d.VMID, d.Text, volumesOf(d.Main), restarts)
}
