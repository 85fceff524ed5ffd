package conf

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"etcpve/agents/guest/guestkit"
	"etcpve/agents/guest/holder"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/holding"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout"
)

// MoveWithoutVolumes gives the file of a stopped guest to another node without a migration, so that
// the guest runs from the replicated copy there. moved is called before the guest is unlocked there.
// isFenced says that an offline node which has the guest is known to be switched off.
//
// The lock keeps the old node from starting the guest and from migrating it to its file, which would
// overwrite the copy.
func (f Files) MoveWithoutVolumes(ctx context.Context, vmid uint32, to string, isFenced bool, moved func() error) error {
	g, found, err := f.Find(ctx, vmid)
	if err != nil || !found {
		return errors.Join(err, fmt.Errorf("guest %d does not exist", vmid))
	}
	if !isFenced {
		_ = f.AwaitRelease(ctx, vmid, holding.Record.Runs) // it may just have been stopped; if not, it is refused below
	}
	held, err := holding.Read(view.Of(f.Tree), vmid)
	if err != nil {
		return err
	}
	from := cmp.Or(held.Node, g.Node)
	members, err := view.Of(f.Tree).Members()
	if err != nil {
		return err
	}
	member, isMember := members.Nodes[from]
	isOffline := isMember && !member.Online
	if isOffline && !isFenced {
		return fmt.Errorf("node '%s' is offline and may still run the guest; switch it off, and confirm that with --fenced", from)
	}
	refuseRunning := func(r holding.Record) error {
		if r.Runs() && (!isOffline || r.Node != from) {
			return fmt.Errorf("%s; stop it first", holder.Describe(r, vmid))
		}
		return nil
	}
	at := Files{Tree: f.Tree, Node: g.Node, Kind: f.Kind}
	err = at.Edit(ctx, vmid, func(c *guest.Config) error {
		if err := guestkit.CheckLock(c); err != nil && !isOffline {
			return err
		}
		c.Main.Set("lock", guestkit.LockMigrate)
		return refuseRunning(held)
	})
	if err != nil {
		return err
	}
	if err = f.moveAndRelease(ctx, g, to, refuseRunning); err == nil {
		err = moved()
	}
	return errors.Join(err, f.UnlockMigrated(context.WithoutCancel(ctx), vmid))
}

// MoveLocked gives the file of a locked guest that runs nowhere to another node, without its volumes.
func (f Files) MoveLocked(ctx context.Context, g layout.Guest, to string) error {
	return f.moveAndRelease(ctx, g, to, func(holding.Record) error { return nil })
}

// moveAndRelease renames the file of a locked guest, and removes its holder record unless refuse objects.
func (f Files) moveAndRelease(ctx context.Context, g layout.Guest, to string, refuse func(holding.Record) error) error {
	held, err := holding.Read(view.Of(f.Tree), g.VMID) // a start may have come before the lock
	if err = cmp.Or(err, refuse(held)); err != nil {
		return err
	}
	if there := (layout.Guest{VMID: g.VMID, Node: to, Kind: g.Kind}); there != g {
		if err := f.Tree.Rename(g.Path(), there.Path()); err != nil {
			return err
		}
	}
	// The rename creates a record, which the kernel's cache may hide for a moment. Only a write proves that there is none.
	var refusal error
	_, err = holder.Update(ctx, f.Tree, g.VMID, func(r *holding.Record) bool {
		*r, refusal = holding.Record{}, refuse(*r)
		return refusal == nil
	})
	return cmp.Or(err, refusal)
}

// UnlockMigrated removes the lock of a migration from a guest, on whichever node its file is.
func (f Files) UnlockMigrated(ctx context.Context, vmid uint32) error {
	at, found, err := f.Find(ctx, vmid)
	if err != nil || !found {
		return err
	}
	f.Node = at.Node
	return f.RemoveLock(ctx, vmid, guestkit.LockMigrate)
}
