package qemu

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"etcpve/agents/guest/guestkit"
	"etcpve/agents/qemu/machine/cmdline"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/layout"
)

// owners are Volumes that know which guest may write to a volume.
type owners interface {
	CheckDrives(ctx context.Context, c *guest.Config, exact bool) (map[string]error, error)
}

// checkOwner refuses drives of a VM, given by their settings, that another guest owns or has open.
func checkOwner(ctx context.Context, volumes Volumes, vmid uint32, drives map[string]string) error {
	o, ok := volumes.(owners)
	if !ok {
		return nil
	}
	c := guest.New(layout.QEMU, vmid)
	for key, value := range drives {
		c.Main.Set(key, value)
	}
	refused, err := o.CheckDrives(ctx, c, true)
	for _, key := range slices.Sorted(maps.Keys(refused)) {
		return &cmdline.KeyError{Key: key, Err: refused[key]}
	}
	return err
}

// checkReplacement refuses to unplug a disk while a disk that is new in the file cannot be opened: the
// line may have been renamed, with a typing error.
func (a *Agent) checkReplacement(ctx context.Context, d Desired, vmid uint32) error {
	r, err := a.records().Must(vmid)
	if err != nil {
		return err
	}
	for _, v := range d.Config.Volumes() {
		if !guestkit.IsNewVolume(v, r.Config) {
			continue
		}
		if _, err := a.Volumes.Resolve(ctx, v.Volume); err != nil {
			return fmt.Errorf("it is kept until %s can be opened: %w", v.Key, err)
		}
	}
	return nil
}
