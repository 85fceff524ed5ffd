package methods

import (
	"context"
	"log/slog"

	guests "etcpve/agents/guest/methods"
	"etcpve/agents/kit/guests/inventory"
	"etcpve/agents/kit/method"
	"etcpve/agents/qemu"
	"etcpve/agents/qemu/live/figures"
	"etcpve/agents/qemu/prepare/storages"
	"etcpve/agents/qemu/verbs"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/format/view"
)

// cloudInit are the methods about what a guest is told at its first boot.
func (d domain) cloudInit() []method.Method {
	audit := method.On("/vms/{vmid}", "VM.Audit")
	return []method.Method{
		{At: "GET" + one + "/cloudinit", Tool: "qm cloudinit pending <vmid>", Text: "Show the cloud-init settings of a VM, including pending values that are not on its cloud-init drive yet.",
			Needs: audit, Do: d.About(func(_ context.Context, a *guests.Asked) (any, error) {
				r, err := inventory.Read(view.Of(d.Tree), a.Guest.VMID)
				if err != nil {
					return nil, err
				}
				return a.Domain.Entries(figures.CloudInit(a.Guest, r.CloudInit)), nil
			})},
		{At: "PUT" + one + "/cloudinit", Tool: "qm cloudinit update <vmid>", Needs: method.On("/vms/{vmid}", "VM.Config.Cloudinit"),
			Text: "Regenerate the cloud-init drive of a VM. A running guest sees a media change. The drive is also regenerated automatically when the VM starts, and on every change if hotplug includes cloudinit.",
			Do: d.About(func(ctx context.Context, a *guests.Asked) (any, error) {
				if err := guests.Unlocked(ctx, a); err != nil {
					return nil, err
				}
				a.Task = verbs.CloudInit
				return nil, a.Finish(ctx)
			})},
		{At: "GET" + one + "/cloudinit/dump", Tool: "qm cloudinit dump <vmid> <type>", Text: "Show the cloud-init data that is generated from the VM's current settings.",
			Needs: audit, OnNode: true, Do: d.About(d.dump), Keys: schema.Keys{"type": schema.Choice("user", "network", "meta").Must().Help("The part of the cloud-init data to show.")}},
	}
}

// dump shows a part of what the drive holds from its next making on.
func (d domain) dump(ctx context.Context, a *guests.Asked) (any, error) {
	reader, err := qemu.New(qemu.Options{Tree: d.Tree, Node: a.Node, RunDir: d.run, Locks: d.run, Volumes: storages.Resolver{Catalog: d.Storages}, Log: slog.New(slog.DiscardHandler)})
	if err != nil {
		return nil, err
	}
	defer reader.Close()
	data, err := reader.CloudInitOf(ctx, a.Guest.VMID, !a.Can("/vms/"+a.Values["vmid"], "VM.Config.Cloudinit"))
	if err != nil {
		return nil, err
	}
	return string(map[string][]byte{"user": data.User, "network": data.Network, "meta": data.Meta}[a.Values["type"]]), nil
}
