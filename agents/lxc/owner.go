package lxc

import (
	"context"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"etcpve/agents/guest/guestkit"
	"etcpve/agents/kit/guests/inventory"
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

// checkPrivilege refuses to start a container whose files belong to other users than it would have.
func (a *Agent) checkPrivilege(d Desired) error {
	r, err := inventory.Load(a.Tree, d.VMID)
	if err != nil {
		return err
	}
	if err := r.CheckPrivilege(guestkit.AsStarted(d.file)); err != nil {
		return &settings.KeyError{Key: "unprivileged", Err: err}
	}
	return nil
}

// checkReplacement refuses to unmount a mount point while a volume that is new in the file cannot be
// found: the line may have been renamed, with a typing error.
func (a *Agent) checkReplacement(ctx context.Context, d Desired, inEffect map[string]string) error {
	for _, v := range guest.Volumes(layout.LXC, d.Main) {
		if !guestkit.IsNewVolume(v, inEffect) {
			continue
		}
		_, err := os.Stat(v.Volume)
		if !filepath.IsAbs(v.Volume) {
			_, err = a.Storages.LookUp(ctx, v.Volume)
		}
		if err != nil {
			return fmt.Errorf("it is kept until %s can be mounted: %w", v.Key, err)
		}
	}
	return nil
}
