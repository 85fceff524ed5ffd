package lvm

import (
	"context"
	"slices"

	"etcpve/agents/storage"
	"etcpve/plugins/storage/block"
)

var _ storage.Holdable = Thin{}

// CheckVolumeNotHeld refuses a volume that LVM could not replace, even once its guest has stopped.
func (p Thin) CheckVolumeNotHeld(ctx context.Context, c *storage.Config, v storage.Volume, guestRuns bool) error {
	return p.checkNotHeld(ctx, c, v.File, guestRuns)
}

// CheckSnapshotNotHeld refuses a snapshot whose device is open.
func (p Thin) CheckSnapshotNotHeld(ctx context.Context, c *storage.Config, v storage.Volume, name string) error {
	return p.checkNotHeld(ctx, c, lvOf(v, name), false)
}

func (p Thin) checkNotHeld(ctx context.Context, c *storage.Config, name string, guestRuns bool) error {
	openedBy := func() (string, error) {
		all, err := p.volumes(ctx, c.Value("vgname"))
		if !slices.ContainsFunc(all, func(l logical) bool { return l.Name == name && l.open() }) {
			return "", err
		}
		return "a mount in another namespace, or another user in the kernel", nil // the users that CheckUnused cannot name
	}
	users, err := openedBy()
	if err != nil {
		return err
	}
	if users == "" {
		return nil
	}
	if err := block.CheckUnused(ctx, p.run, device(c, name), guestRuns); err != nil {
		return err
	}
	if guestRuns {
		return nil
	}
	return block.AwaitClosed(ctx, device(c, name), openedBy)
}
