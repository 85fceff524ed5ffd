package methods

import (
	"context"
	"fmt"

	"etcpve/agents/guest/job"
	guests "etcpve/agents/guest/methods"
	"etcpve/agents/kit/method"
	"etcpve/agents/lxc/verbs"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/format/tasks"
)

func fsckMethod(d guests.Domain) method.Method {
	return method.Method{At: "POST" + extension + "/fsck", Tool: "pct fsck <vmid>", Text: "Run a file system check (fsck) on a volume of a stopped container.",
		Needs: method.On("/vms/{vmid}", "VM.Config.Disk"), Do: d.Task("fsck", guests.Unlocked, authorizeFsck), Keys: tasks.Parameters(verbs.Fsck)}
}

// authorizeFsck leaves to root what a repair could change for others: a device of the node, and a volume that is only lent for reading.
func authorizeFsck(_ context.Context, a *guests.Asked) error {
	v, err := verbs.FsckVolume(a.Guest.Config, a.Values["device"])
	if err != nil || a.Root() {
		return err
	}
	if _, _, isOfStorage := v.Storage(); !isOfStorage || schema.IsTrue(v.Options["ro"], false) {
		return method.Forbid(fmt.Errorf("%s: only root can check a path of the node or a read-only volume", v.Key))
	}
	return nil
}

func previewFsck(ctx context.Context, j job.Job, c *guest.Config) error {
	_, err := verbs.CheckFsck(ctx, j, c, j.Text("disk"))
	return err
}
