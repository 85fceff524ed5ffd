package replication

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"etcpve/agents/kit/guests/replica"
	"etcpve/agents/replication/drives"
	"etcpve/cfs/format/view"
)

// A Restoration asks for a new guest with the disks of one state of this node's copy.
type Restoration struct {
	VMID, NewID uint32
	State       string // the Name of a replica.OlderState
	Force       bool   // also if the state is damaged
	Say         Say
}

// Restore creates the guest. Neither the original nor its copy changes. Runs wait meanwhile, unless the
// state is pinned: the guest may run on this node then.
func (n Node) Restore(ctx context.Context, q Restoration) error {
	v := view.Of(n.Tree)
	g, found, err := v.Locate(q.VMID)
	if err != nil || !found {
		return errors.Join(err, fmt.Errorf("guest %d does not exist", q.VMID))
	}
	k := &keeper{node: n, guest: n.guest(g.Kind, q.VMID)}
	states, isPinned, err := n.FindState(q.VMID, q.State)
	if err == nil && !isPinned {
		release, failure := n.Turns.Seize(ctx, q.VMID)
		if failure != nil {
			return failure
		}
		defer release()
		if err = k.settle(ctx); err == nil {
			states, isPinned, err = n.FindState(q.VMID, q.State)
		}
	}
	original, _, e := v.Guest(g)
	if err = cmp.Or(err, e); err != nil {
		return err
	}
	isDamaged := states[len(states)-1].Damaged
	for _, d := range states[len(states)-1].Disks {
		isDamaged = isDamaged || !isPinned && k.isModified(states[0].State, d.Volume)
	}
	if isDamaged && !q.Force {
		return fmt.Errorf("state '%s' may be damaged, because one of its volumes has been changed or deleted; use --force to restore it anyway", q.State)
	}
	order := restoreOrder{From: k.guest, To: n.guest(g.Kind, q.NewID), Images: n.Images, States: states, Activate: n.Kinds[g.Kind].Activate, Say: q.Say}
	return order.Create(ctx, drives.IsolatedCopy(original, q.NewID), func() error {
		_, _, err := n.FindState(q.VMID, q.State) // a run may have deleted a pinned state while it was read
		return err
	})
}

// FindState returns this node's states of a guest, from the newest to the one with a name.
func (n Node) FindState(vmid uint32, name string) (states []replica.OlderState, isPinned bool, err error) {
	r, err := replica.Read(view.Of(n.Tree), vmid)
	states = r.StatesOn(n.Name)
	i := slices.IndexFunc(states, func(o replica.OlderState) bool { return o.Time != 0 && o.Name() == name })
	own := r.Copies[n.Name]
	switch isPinned = i > len(own.Older); {
	case err != nil:
		return nil, false, err
	case !isPinned && !own.IsComplete() && (i >= 0 || len(states) == 1):
		return nil, false, fmt.Errorf("node '%s' has no complete copy of guest %d; see 'pvesr states %[2]d'", n.Name, vmid)
	case i < 0:
		return nil, false, fmt.Errorf("node '%s' has no state '%s' of guest %d; see 'pvesr states %[3]d'", n.Name, name, vmid)
	}
	return states[:i+1], isPinned, nil
}
