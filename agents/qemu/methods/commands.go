package methods

import (
	"context"

	guests "etcpve/agents/guest/methods"
	"etcpve/agents/kit/method"
	"etcpve/agents/qemu/verbs"
	config "etcpve/cfs/format/guest"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/format/tasks"
)

// Commands are methods that only a tool knows. None has a path.
func Commands(of guests.Domain, run string) []method.Method {
	d := newDomain(of, run)
	all := []method.Method{
		{Tool: "qm disk import <vmid> <source> <storage>", Text: "Copy an image to a storage, as an unused disk.", Do: d.Task("", guests.Unlocked, by(verbs.ImportDisk)), Keys: tasks.Parameters(verbs.ImportDisk)},
		{Tool: "qm enroll-efi-keys <vmid>", Do: d.Task("", guests.Unlocked, by(verbs.Enroll)),
			Text: "Add Microsoft's certificates of 2023 to the variables on the EFI disk of a stopped VM, which has to have pre-enrolled-keys. Those that this node has are taken; the log names the others."},
		{Tool: "qm unlock <vmid>", Text: "Remove the lock of a VM.", Do: d.About(unlock)},
		{Tool: "qmrestore <archive> <vmid>", Text: "Make a VM of an archive that vzdump has made.", Do: d.create, Keys: tasks.Parameters(verbs.Restore)},
	}
	for i := range all {
		all[i].Keys = all[i].Keys.With(schema.Keys{"node": method.Node().Must(), "vmid": method.VMID().Must()})
	}
	return all
}

// by chooses a task.
func by(task string) guests.Check {
	return func(_ context.Context, a *guests.Asked) error {
		a.Task = task
		return nil
	}
}

func unlock(ctx context.Context, a *guests.Asked) (any, error) {
	return nil, a.Files().Edit(ctx, a.Guest.VMID, func(now *config.Config) error {
		now.Main.Delete("lock")
		return nil
	})
}
