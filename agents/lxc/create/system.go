package create

import (
	"context"
	"errors"
	"fmt"

	"etcpve/agents/guest/job"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/layout"
)

// Provision is the type of the task that does what ostemplate or clone-from in a container's file asks for.
const Provision = "vzprovision"

func (w work) provision(ctx context.Context) error {
	if w.Text(guest.CloneFrom) != "" {
		clone := w.cloning(w.Job)
		return clone.CreateSystem(ctx, clone.CloneInPlace)
	}
	w.byRoot = false // anybody may have saved the file
	return w.CreateSystem(ctx, w.unpackInPlace)
}

// unpackInPlace unpacks the template into the new volumes that a container's file asks for.
// Mount points that exist already are left alone.
func (w work) unpackInPlace(ctx context.Context, file *guest.Config) (*guest.Section, error) {
	requests := job.VolumeRequests(layout.LXC, file.Main)
	if requests["rootfs"] == "" {
		return nil, errors.New("a new system needs a new root volume: add a line rootfs: STORAGE:SIZE")
	}
	for _, key := range file.Main.Series("mp") {
		if w.Params[key] = requests[key]; requests[key] == "" {
			file.Main.Delete(key)
		}
	}
	from, err := w.source(ctx)
	if err != nil {
		return nil, err
	}
	defer from.Close()
	file.Main.Delete(guest.OSTemplate)
	w.defaults(file.Main)
	return file.Main, w.fill(ctx, file, from)
}

func (w work) repairProvision(ctx context.Context) error {
	w.Params["newid"] = fmt.Sprint(w.VMID)
	if err := errors.Join(w.unmount(ctx), w.cloning(w.Job).Cloner.Abandon(ctx)); err != nil {
		return err
	}
	return w.RepairSystem(ctx)
}
