package qemu

import (
	"context"
	"maps"
	"slices"

	"etcpve/agents/qemu/machine/cmdline"
	guestfile "etcpve/cfs/format/guest"
	"etcpve/cfs/layout"
)

// owners are Volumes that know which guest may write to a volume.
type owners interface {
	CheckDrives(ctx context.Context, c *guestfile.Config, exact bool) (map[string]error, error)
}

// checkOwner refuses drives of a VM, given by their settings, that another guest owns or has open.
func checkOwner(ctx context.Context, volumes Volumes, vmid uint32, drives map[string]string) error {
	o, ok := volumes.(owners)
	if !ok {
		return nil
	}
	c := guestfile.New(layout.QEMU, vmid)
	for key, value := range drives {
		c.Main.Set(key, value)
	}
	refused, err := o.CheckDrives(ctx, c, true)
	for _, key := range slices.Sorted(maps.Keys(refused)) {
		return &cmdline.KeyError{Key: key, Err: refused[key]}
	}
	return err
}
