package lxc

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"

	"etcpve/agents/guest/guestkit"
	"etcpve/agents/guest/holder"
	"etcpve/agents/guest/power"
	"etcpve/agents/guest/rehearsal"
	"etcpve/agents/lxc/cgroup"
	"etcpve/agents/lxc/hold"
	"etcpve/agents/lxc/nic"
	"etcpve/agents/lxc/settings"
	"etcpve/agents/network/sdn/guestport"
	"etcpve/agents/storage"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout"
)

// Rehearsal returns the function that goes through the start of a container of a catalog's tree; see package rehearsal.
func Rehearsal(storages storage.Catalog) rehearsal.Start {
	return func(ctx context.Context, v *view.View, g layout.Guest) ([]string, error) {
		a := &Agent{Options: Options{Tree: storages.Tree, Node: g.Node, Storages: storages}}
		a.Storages.Node = g.Node
		d, err := a.Desired(v, fmt.Sprint(g.VMID))
		if err != nil {
			return nil, err
		}
		d.Standing, d.Request = holder.Standing{}, power.Request{Power: power.Running}
		d.SkipLock = d.Config["lock"] == guestkit.LockMounted // the start command undoes "pct mount"
		d = a.Forecast(d)
		_, decision := plan(d, State{})
		refusals := map[string]error{}
		_, out, err := a.describe(ctx, g.VMID, d, a.assumedHost(refusals))
		for _, key := range slices.Sorted(maps.Keys(refusals)) {
			if refusals[key] != nil {
				err = errors.Join(err, &settings.KeyError{Key: key, Err: refusals[key]})
			}
		}
		return append(out.Warnings, settings.Unapplied(d.Main)...), errors.Join(rehearsal.WhyWaiting(d.goal(), decision), err)
	}
}

// assumedHost is a node that has every volume, bridge, device and kernel feature that the tree names.
// It notes by key why the tree keeps a volume or NIC from being used, and lets describe go on, so that all are found.
func (a *Agent) assumedHost(refusals map[string]error) startHost {
	return startHost{
		mount: func(_ context.Context, v guest.Volume, _ []guest.IDMap) (hold.Mount, error) {
			if !filepath.IsAbs(v.Volume) {
				refusals[v.Key] = cmp.Or(rehearsal.VolumeError(a.checkStorage(v)), a.Storages.CheckDrive(v))
			}
			return hold.Mount{Key: v.Key, Target: v.Options["mp"]}, nil
		},
		admit: func(_ context.Context, n *nic.NIC) error {
			refusals[n.Port.Key] = guestport.New(a.Tree, a.Node).Check(n.Port)
			return nil
		},
		device: func(*guest.Section, string, hold.Owner, []guest.IDMap) (hold.Device, settings.Device, error) {
			return hold.Device{}, settings.Device{}, nil
		},
		cpus: func(*guest.Section) string { return "" },
		node: func(context.Context, uint32) (settings.Node, error) {
			return settings.Node{
				Groups:   cgroup.Versions{"cpu": 2, "cpuset": 2, "devices": 2, "memory": 2},
				Has:      func(string) bool { return true },
				Confines: func(string) bool { return true },
				Hook:     func(string) string { return "" },
			}, nil
		},
	}
}
