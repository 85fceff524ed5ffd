package lxc

import (
	"context"
	"maps"
	"slices"

	"etcpve/agents/lxc/settings"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/layout"
)

// checkOwner refuses volumes of a container, given by their settings, that another guest owns or has open.
func (a *Agent) checkOwner(ctx context.Context, vmid uint32, volumes map[string]string) error {
	c := guest.New(layout.LXC, vmid)
	for key, value := range volumes {
		c.Main.Set(key, value)
	}
	refused, err := a.Storages.CheckDrives(ctx, c, true)
	for _, key := range slices.Sorted(maps.Keys(refused)) {
		return &settings.KeyError{Key: key, Err: refused[key]}
	}
	return err
}
