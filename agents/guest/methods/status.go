package methods

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"etcpve/agents/guest/view"
	versions "etcpve/agents/kit/guests/history"
	"etcpve/agents/kit/method"
	"etcpve/agents/kit/sample"
	"etcpve/cfs/layout"
)

// current is all that is known of what a guest does.
func current(ctx context.Context, a *Asked) (any, error) {
	if err := a.Domain.passOn(a.Call); err != nil {
		return nil, err
	}
	samples := a.Domain.on(a.Node).Samples()
	r := method.Record(a.Domain.Driver.Figures(ctx, a.Node, a.withSizeInEffect(), samples[a.Guest.VMID], true))
	maps.Copy(r, a.Domain.Driver.Abilities(a.Guest))
	r.Put("uid", a.Guest.Main.Identity().UID)
	if a.Domain.Care != nil {
		r["ha"] = a.Domain.Care(a.sid())
	}
	return r, nil
}

// withSizeInEffect returns the guest with the memory and the CPUs that it runs with, and not those that wait for a restart.
func (a *Asked) withSizeInEffect() view.Guest {
	g := a.Guest
	g.Config = g.Clone()
	for key, value := range a.Domain.on(a.Node).Waiting(a.Guest) {
		switch {
		case !slices.Contains([]string{"memory", "swap", "balloon", "cores", "sockets", "vcpus"}, key):
		case value == "":
			g.Main.Delete(key)
		default:
			g.Main.Set(key, value)
		}
	}
	return g
}

// history is what a guest took; every node has it.
func history(ctx context.Context, a *Asked) (any, error) {
	if !a.Root() { // not the samples of an earlier guest with the VMID
		l, err := versions.GuestLifetime(a.Domain.Tree, a.Guest.VMID)
		if err != nil {
			return nil, err
		}
		a.Values[sample.Since] = fmt.Sprint(l.Created.Time)
	}
	return a.Domain.History(ctx, fmt.Sprintf("%s/%d", sample.GuestForm, a.Guest.VMID), a.Values)
}

// historyOfEitherKind answers for a container below qemu/ too, and for a VM below lxc/. Proxmox VE
// looks only at the VMID, and clients rely on that.
func (d Domain) historyOfEitherKind(ctx context.Context, c *method.Call) (any, error) {
	for _, kind := range []layout.Kind{layout.QEMU, layout.LXC} {
		node := d.on(c.Values["node"])
		node.Kind = kind
		if g, err := node.Load(VMIDOf(c, "vmid")); err == nil {
			return history(ctx, d.For(c, g))
		}
	}
	return d.About(history)(ctx, c) // fails with the error for this kind of guest
}

// shown are the settings of a guest, or those of a snapshot.
func shown(_ context.Context, a *Asked) (any, error) {
	name, current := a.Values["snapshot"], a.Bool("current")
	switch {
	case name != "" && current:
		const text = "cannot use 'snapshot' parameter with 'current'"
		return nil, method.BadParameter(map[string]string{"snapshot": text, "current": text})
	case name != "":
		s, err := a.Guest.Snapshot(name)
		if err != nil {
			return nil, err
		}
		return a.Domain.Settings(s), nil
	}
	section := a.Guest.Wanted()
	if current {
		if err := a.Domain.requireOnline(a.Node); err != nil {
			return nil, err
		}
		section = a.Domain.on(a.Node).InEffect(a.Guest)
	}
	all := a.Domain.Settings(section)
	all["digest"] = a.Guest.Digest
	return all, nil
}

func pending(_ context.Context, a *Asked) (any, error) {
	if err := a.Domain.requireOnline(a.Node); err != nil {
		return nil, err
	}
	return a.Domain.Entries(a.Domain.on(a.Node).Changes(a.Guest)), nil
}
