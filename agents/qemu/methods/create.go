package methods

import (
	"context"
	"errors"

	"etcpve/agents/guest/conf"
	guests "etcpve/agents/guest/methods"
	"etcpve/agents/guest/view"
	"etcpve/agents/kit/method"
	"etcpve/agents/qemu/node"
	"etcpve/agents/qemu/verbs"
	"etcpve/agents/qemu/verbs/provision"
	config "etcpve/cfs/format/guest"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/layout"
)

// creation makes VMs, or restores them. The node itself is asked: it has the archive.
func (d domain) creation() []method.Method {
	return []method.Method{
		{At: "POST /nodes/{node}/qemu", Tool: "qm create <vmid>", OnNode: true, Do: d.create,
			Text: "Create a VM. A disk is made where a setting asks for STORAGE:SIZE in GiB, or for STORAGE:0,import-from=VOLUME.",
			Keys: Settable().With(schema.Keys{
				"vmid":                   method.VMID().Must(),
				"start":                  schema.Truth().Else(0).Says("Start it too."),
				"bwlimit":                guests.Bandwidth(),
				"pool":                   guests.Pool(),
				"ha-managed":             schema.Truth().Else(0).Says("Have HA look after it."),
				"storage":                guests.StorageID("Storage of the disks of an archive; default their own."),
				"archive":                schema.Text().Long(255).Says("Restore this archive: a volume, a path, or - for standard input."),
				"force":                  schema.Truth().Needs("archive").Says("Replace a VM that exists."),
				"unique":                 schema.Truth().Needs("archive").Says("Give it addresses of its own."),
				"live-restore":           schema.Truth().Says("Start it at once; its disks are restored meanwhile."),
				"import-working-storage": guests.StorageID("Storage to unpack an image on that comes from an appliance."),
			})},
	}
}

func (d domain) create(ctx context.Context, c *method.Call) (any, error) {
	vmid := guests.VMIDOf(c, "vmid")
	a := d.For(c, view.Guest{Config: config.New(layout.QEMU, vmid)})
	a.Task = verbs.Create
	change, _, err := d.Driver.Change(a.Params, a.Guest.Config)
	wanted := a.Wanted()
	if c.Values["archive"] != "" {
		a.Task = verbs.Restore
		for key := range wanted {
			if config.IsVolume(layout.QEMU, key) {
				return nil, method.Unfit(map[string]string{key: "option conflicts with option 'archive'"})
			}
		}
	}
	if err == nil {
		err = change.CheckValues(change.Set)
	}
	if err != nil {
		return nil, guests.Unfit(err)
	}
	judge, err := a.MayCreate(ctx, c.Values["archive"] != "")
	if err != nil {
		return nil, err
	}
	if err := judge.Create(wanted, c.Values["import-working-storage"]); err != nil {
		return nil, err
	}
	if c.Values["archive"] != "" {
		if err := d.mayRestore(ctx, a, wanted); err != nil {
			return nil, err
		}
	}
	if !c.Truth("force") {
		if err := d.Vacant(vmid); err != nil {
			return nil, err
		}
	}
	return a.Hand(ctx)
}

// mayRestore judges an archive: the caller uses what the VM in it uses.
func (d domain) mayRestore(ctx context.Context, a *guests.Asked, wanted map[string]string) error {
	if a.Values["archive"] == "-" {
		return errors.New("pipe requires cli environment")
	}
	j := a.Judge()
	if err := j.Volume(a.Values["archive"], "backup"); err != nil || a.Root() {
		return err
	}
	at := node.Node{Files: conf.Files{Tree: d.Tree, Node: a.Node, Kind: layout.QEMU}, RunDir: d.run, Catalog: j.Storages, Log: d.Log}
	text, err := provision.Of(at.Job(a.Guest.VMID, map[string]string{"archive": a.Values["archive"]}, nil)).Archived(ctx)
	if err != nil {
		return err
	}
	c, _ := config.Parse(layout.QEMU, a.Guest.VMID, text) // the task refuses what cannot be used
	for key := range wanted {
		c.Main.Delete(key) // it was judged
	}
	return j.Copy(c.Main, a.Values["storage"])
}
