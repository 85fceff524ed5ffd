package lxc

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"

	"etcpve/agents/guest/holder"
	"etcpve/agents/guest/power"
	"etcpve/agents/guest/rehearsal"
	"etcpve/agents/lxc/cgroup"
	"etcpve/agents/lxc/nic"
	"etcpve/agents/lxc/settings"
	"etcpve/agents/lxc/setup"
	"etcpve/agents/network/sdn/guestport"
	"etcpve/agents/storage"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout"
)

// Rehearsal returns the function that goes through the start of a container of a catalog's tree; see package rehearsal.
func Rehearsal(storages storage.Catalog) rehearsal.Start {
	return func(_ context.Context, v *view.View, g layout.Guest) ([]string, error) {
		a := &Agent{Options: Options{Tree: storages.Tree, Node: g.Node, Storages: storages}}
		a.Storages.Node = g.Node
		d, err := a.Desired(v, fmt.Sprint(g.VMID))
		if err != nil {
			return nil, err
		}
		d.Standing, d.Request = holder.Standing{}, power.Request{Power: power.Running}
		d = a.Forecast(d)
		_, decision := plan(d, State{})
		out, err := settings.Build(settings.Container{VMID: g.VMID, Main: d.Main}, completeNode)
		return append(out.Warnings, settings.Unapplied(d.Main)...), errors.Join(rehearsal.WhyWaiting(d.goal(), decision), a.checkSettings(d), err)
	}
}

// completeNode has everything that a container may ask for.
var completeNode = settings.Node{
	Groups:   cgroup.Versions{"cpu": 2, "cpuset": 2, "devices": 2, "memory": 2},
	Has:      func(string) bool { return true },
	Confines: func(string) bool { return true },
	Hook:     func(string) string { return "" },
}

// checkSettings makes those checks of describe that need nothing but the tree.
func (a *Agent) checkSettings(d Desired) error {
	_, e1 := setup.Read(d.Main, setup.Node{})
	_, e2 := settings.IgnoredGroups(d.Main)
	all := []error{checkRoot(d.Main), e1, e2}
	for _, v := range guest.Volumes(layout.LXC, d.Main) {
		if filepath.IsAbs(v.Volume) {
			continue
		}
		if err := cmp.Or(rehearsal.VolumeError(a.checkStorage(v)), a.Storages.CheckDrive(v)); err != nil {
			all = append(all, &settings.KeyError{Key: v.Key, Err: err})
		}
	}
	for _, key := range d.Main.Series("net") {
		n, err := nic.Of(d.VMID, key, d.Main)
		if err == nil {
			err = guestport.New(a.Tree, a.Node).Check(n.Port)
		}
		if err != nil {
			all = append(all, &settings.KeyError{Key: key, Err: err})
		}
	}
	return errors.Join(all...)
}
