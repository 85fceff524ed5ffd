// Package methods defines the API methods that only VMs have, and extends those of
// agents/guest/methods. Tasks on the VM's node make the changes.
package methods

import (
	"cmp"
	"context"
	"slices"

	"etcpve/agents/guest/edit"
	guests "etcpve/agents/guest/methods"
	"etcpve/agents/guest/remote"
	"etcpve/agents/guest/view"
	"etcpve/agents/kit/method"
	"etcpve/agents/qemu/live/agentchannel"
	"etcpve/agents/qemu/live/figures"
	"etcpve/agents/qemu/machine/rules"
	"etcpve/agents/qemu/migrate"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/layout"
)

// A domain is the VMs, as they are asked about on one node.
type domain struct {
	guests.Domain
	run string // where the node's VMs have their sockets
}

func newDomain(d guests.Domain, run string) domain {
	d.Kind, d.Driver, d.Extras = layout.QEMU, driver{d, run}, extras()
	d.Obstacles = map[string]guests.Obstacle{"enroll-efi-keys": previewEnroll}
	return domain{d, run}
}

// Table returns all methods about VMs. Their kind, its driver and its extras are filled
// in; run is where the node's VMs have their sockets.
func Table(of guests.Domain, run string) []method.Method {
	d := newDomain(of, run)
	own := slices.Concat(d.power(), d.settings(), d.creation(), []method.Method{remote.Method(d.Domain), d.enrollMethod()}, d.cloudInit(), d.monitors(), d.agents())
	return append(guests.Table(d.Domain), method.Table(guests.Names(), own...)...)
}

// A driver answers what only QEMU knows of a VM.
type driver domain

// at is a node as its VMs are looked at.
func (d driver) at(node string) figures.Node {
	return figures.Node{Node: view.Node{Tree: d.Tree, Name: node, Kind: layout.QEMU}, Remote: node != d.Node, RunDir: d.run}
}

func (d driver) Observe(ctx context.Context, node string, vmid uint32) (status string, runs bool) {
	o := d.at(node).Observe(ctx, vmid)
	return o.Status, o.Runs()
}

func (d driver) Figures(ctx context.Context, node string, g view.Guest, sample view.Figures, all bool) view.Figures {
	at := d.at(node)
	o := at.Observe(ctx, g.VMID)
	if all {
		return at.AllFigures(ctx, g, o, sample)
	}
	return at.Figures(g, o, sample)
}

// Change also wakes a VM whose saved state is given up.
func (driver) Change(params map[string]string, now *guest.Config) (ch edit.Change, unlocks bool, err error) {
	write(params, now.Main)
	if ch, err = rules.Read(params); err == nil {
		unlocks = rules.Awakes(&ch, now)
	}
	return ch, unlocks, err
}

// write makes of parameters what the file of a task may have: the hash of a password. Users
// know ide2 as "cdrom", too.
func write(params map[string]string, now *guest.Section) {
	if password := params["cipassword"]; password != "" {
		params["cipassword"] = rules.Password(password, cmp.Or(params["ostype"], now.Get("ostype")))
	}
	if value, ok := params["cdrom"]; ok {
		delete(params, "cdrom")
		if value != "" || params["ide2"] == "" {
			params["ide2"] = rules.AsCDROM(value)
		}
	}
}

func (driver) Devices(c *guest.Config) []string { return migrate.LocalDevices(c) }

// Abilities are an agent in the guest, and what its display can.
func (driver) Abilities(g view.Guest) method.Record {
	r := method.Record{}
	if agentchannel.Enabled(g.Main.Get("agent")) {
		r["agent"] = 1
	}
	vga, err := g.Main.Values(layout.QEMU, "vga")
	if err != nil {
		return r // the agent of VMs says so
	}
	switch vga["type"] {
	case "qxl", "qxl2", "qxl3", "qxl4", "virtio", "virtio-gl":
		r["spice"] = 1
	}
	r.Put("clipboard", vga["clipboard"])
	return r
}
