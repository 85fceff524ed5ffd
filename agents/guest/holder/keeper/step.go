package keeper

import (
	"context"
	"fmt"

	"etcpve/agents/guest/guestkit"
	"etcpve/agents/guest/power"
	"etcpve/agents/kit/reconcile"
)

// A Step is one action of the agent of a guest.
type Step struct {
	VMID    uint32
	Verb    power.Verb
	Request power.Request        // for which the step was planned
	Claim   func() (bool, error) // makes the node the holder, and reports whether the start still holds
	Do      func() error
}

// RunStep carries out a step under the node's lock of the guest, whose record is not released meanwhile.
// It skips a step that is outdated by then; the agent's next round plans anew.
func (k *Keeper) RunStep(ctx context.Context, s Step) error {
	unlock, err := k.agentFiles.Lock(ctx, s.VMID)
	if err != nil {
		return reconcile.Abandon(fmt.Errorf("%s: %w", guestkit.Label(k.files.Kind, s.VMID), err))
	}
	defer unlock()
	k.working.Store(s.VMID, nil)
	defer k.Wake(s.VMID)
	defer k.working.Delete(s.VMID)
	if s.Verb == power.DoStart {
		if isClaimed, err := s.Claim(); err != nil {
			return reconcile.Abandon(err)
		} else if !isClaimed {
			return nil
		}
	}
	if s.Request.Withdrawn(k.files.Tree, s.VMID, s.Verb) {
		return nil
	}
	return s.Do()
}
