package methods

import (
	"context"
	"fmt"

	guests "etcpve/agents/guest/methods"
	"etcpve/agents/kit/method"
	"etcpve/agents/kit/task"
	"etcpve/agents/qemu/verbs"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/format/tasks"
	"etcpve/cfs/layout"
)

// settings are the methods that change configurations and disks as only VMs have them.
func (d domain) settings() []method.Method {
	disks := method.On("/vms/{vmid}", "VM.Config.Disk")
	return []method.Method{
		{At: "POST" + one + "/config", Text: "Change the configuration of a VM asynchronously, in a task.", Needs: guests.Changers(layout.QEMU), Do: d.About(setLater), TakesEmpty: true, HasPart: d.HasPart,
			Keys: tasks.Parameters(verbs.Configure).With(schema.Keys{
				"background_delay":       schema.Integer().Min(1).Max(30).Help("Seconds to wait for the task to finish before returning its ID."),
				"import-working-storage": tasks.WorkingStorage(),
			})},
		{At: "PUT" + one + "/unlink", Tool: "qm disk unlink <vmid>", Text: "Detach disks from a VM. An attached disk becomes an unused disk; an unused disk is deleted with its data.", Needs: disks, Do: d.About(unlink),
			Keys: schema.Keys{
				"idlist": schema.Named("pve-configid-list").Must().Help("Configuration keys of the disks, such as scsi1 or unused0."),
				"force":  schema.Bool().Help("Delete the disks' data instead of keeping them as unused disks."),
			}},
		{At: "POST" + one + "/move_disk", Tool: "qm disk move <vmid> <disk> <storage>", Text: "Move a disk to another storage or format, or to another VM.",
			Needs: disks, Do: d.Task("move", guests.Unlocked, guests.MoveDisk, moving), Keys: tasks.Parameters(verbs.Move)},
	}
}

// setLater has settings changed. The answer is the UPID, or nothing if it was done
// within the time that the caller has for that.
func setLater(ctx context.Context, a *guests.Asked) (any, error) {
	delay := a.Values["background_delay"]
	delete(a.Params, "background_delay")
	if _, err := a.Change(ctx); err != nil {
		return nil, err
	}
	upid, err := a.Hand(ctx)
	if err != nil || upid == nil {
		return nil, err
	}
	answer, err := task.Delayed(ctx, a.Domain.Tree, upid.(string), delay)
	if err != nil {
		return nil, fmt.Errorf("failed to update VM %d: %w", a.Guest.VMID, err)
	}
	return answer, nil
}

// unlink takes disks out of a VM.
func unlink(ctx context.Context, a *guests.Asked) (any, error) {
	list := a.Values["idlist"]
	if err := guests.Unlocked(ctx, a); err != nil {
		return nil, err
	}
	for _, key := range schema.SplitList(list) {
		if !a.Guest.Main.Has(key) {
			return nil, fmt.Errorf("disk '%s' does not exist", key)
		}
	}
	delete(a.Values, "idlist")
	delete(a.Params, "idlist")
	a.Values["delete"], a.Params["delete"] = list, list
	return guests.Set(ctx, a)
}

// moving names the task, whose type is no guest's but QEMU's.
func moving(_ context.Context, a *guests.Asked) error {
	a.Task = verbs.Move
	return nil
}
