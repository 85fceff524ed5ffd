package methods

import (
	"context"

	guests "etcpve/agents/guest/methods"
	"etcpve/agents/kit/method"
	"etcpve/agents/qemu/verbs"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/format/tasks"
)

// Commands are methods that only a tool knows. None has a path.
func Commands(of guests.Domain, run string) []method.Method {
	d := newDomain(of, run)
	all := []method.Method{
		{Tool: "qm disk import <vmid> <source> <storage>", Text: "Import a disk image into a storage and add it to the VM as an unused disk.", Do: d.Task("", guests.Unlocked, by(verbs.ImportDisk)), Keys: tasks.Parameters(verbs.ImportDisk)},
		{Tool: "qm unlock <vmid>", Text: "Remove a stale lock from a VM. A hibernated VM and a standby keep their locks.", Do: d.About(unlock)},
		{Tool: "qmrestore <archive> <vmid>", Text: "Restore a VM from a vzdump backup.", Do: d.create, Keys: tasks.Parameters(verbs.Restore)},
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
	return nil, a.Files().Unlock(ctx, a.Guest.VMID)
}
