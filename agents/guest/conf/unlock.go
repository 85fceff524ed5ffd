package conf

import (
	"context"
	"errors"
	"slices"

	"etcpve/agents/guest/guestkit"
	"etcpve/agents/kit/task"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout"
)

// Unlock is "qm unlock": it removes the "lock" line of a guest, and frees the guest from tasks whose repair has failed.
// It refuses to remove the lock of a standby or of a hibernated VM.
func (f Files) Unlock(ctx context.Context, vmid uint32) error {
	nodes, err := view.Of(f.Tree).List("nodes")
	for _, node := range slices.DeleteFunc(nodes, func(name string) bool { return !layout.IsNodeName(name) }) {
		err = errors.Join(err, task.GiveUpFailedRepairs(f.Tree, node, vmid))
	}
	if err != nil {
		return f.about(vmid, err)
	}
	if err := f.RefuseStandby(ctx, vmid); err != nil {
		return err
	}
	return f.Edit(ctx, vmid, func(c *guest.Config) error {
		if guestkit.IsHibernated(c) {
			return errors.New(guestkit.DescribeHibernation(vmid))
		}
		c.Main.Delete("lock")
		return nil
	})
}

// SetLock locks a guest for an operation, unless it is locked already.
func (f Files) SetLock(ctx context.Context, vmid uint32, operation string) error {
	return f.Edit(ctx, vmid, func(c *guest.Config) error { return c.Lock(operation) })
}

// RemoveLock removes the lock of an operation from a guest, and leaves any other.
func (f Files) RemoveLock(ctx context.Context, vmid uint32, operation string) error {
	return f.Edit(ctx, vmid, func(c *guest.Config) error { c.Unlock(operation); return nil })
}
