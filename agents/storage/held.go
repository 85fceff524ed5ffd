package storage

import (
	"context"
	"fmt"
)

// A Holdable is a type of storage whose volumes and snapshots other programs can keep from being changed,
// as kpartx, a mount on the node and "zfs hold" do.
type Holdable interface {
	// CheckVolumeNotHeld refuses a volume that is held. With guestRuns, its guest may have it open.
	CheckVolumeNotHeld(ctx context.Context, c *Config, v Volume, guestRuns bool) error

	// CheckSnapshotNotHeld refuses a snapshot that cannot be deleted. One that does not exist passes.
	CheckSnapshotNotHeld(ctx context.Context, c *Config, v Volume, name string) error
}

// CheckVolumeNotHeld refuses a volume that something other than its guest uses; see Holdable.
func (c Catalog) CheckVolumeNotHeld(ctx context.Context, volume string, guestRuns bool) error {
	return c.checkHeld(ctx, volume, func(ctx context.Context, at Located, p Holdable) error {
		return p.CheckVolumeNotHeld(ctx, at.Config, at.Volume, guestRuns)
	})
}

// CheckSnapshotNotHeld refuses a snapshot that its storage would not delete; see Holdable.
func (c Catalog) CheckSnapshotNotHeld(ctx context.Context, volume, name string) error {
	return c.checkHeld(ctx, volume, func(ctx context.Context, at Located, p Holdable) error {
		return p.CheckSnapshotNotHeld(ctx, at.Config, at.Volume, name)
	})
}

func (c Catalog) checkHeld(ctx context.Context, volume string, check func(context.Context, Located, Holdable) error) error {
	at, err := c.Locate(volume)
	if err != nil {
		return err
	}
	p, ok := at.Plugin.(Holdable)
	if !ok {
		return nil
	}
	if err := at.guarded().Run(ctx, func(ctx context.Context) error { return check(ctx, at, p) }); err != nil {
		return fmt.Errorf("volume '%s': %w", volume, err)
	}
	return nil
}
