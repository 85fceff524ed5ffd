package methods

import (
	"context"
	"errors"

	"etcpve/agents/guest/guestkit"
	"etcpve/agents/guest/job"
	guests "etcpve/agents/guest/methods"
	"etcpve/agents/kit/method"
	"etcpve/agents/qemu/live/snapshot"
	"etcpve/cfs/format/tasks"
)

// one is where a VM is in the API.
const one = " /nodes/{node}/qemu/{vmid}"

// power are the methods that only QEMU's guests have, or have in another way.
func (d domain) power() []method.Method {
	needs := method.On("/vms/{vmid}", "VM.PowerMgmt")
	return []method.Method{
		{At: "POST" + one + "/status/reset", Tool: "qm reset <vmid>", Text: "Reset a VM without a clean shutdown. This is like pressing the reset button.", Needs: needs, Do: d.Task("reset", guests.Unlocked, guests.Running), Keys: tasks.Parameters("qmreset")},
		{At: "POST" + one + "/status/suspend", Tool: "qm suspend <vmid>", Text: "Pause a VM, or with todisk hibernate it: save its state to a volume and stop it.",
			Needs: needs, Do: d.Task("suspend", guests.Unlocked, guests.Running, suspend), Keys: tasks.Parameters("qmsuspend")},
		{At: "POST" + one + "/status/resume", Tool: "qm resume <vmid>", Text: "Resume a paused or suspended VM.",
			Needs: needs, Do: d.Task("resume", resume), Keys: tasks.Parameters("qmresume")},
	}
}

// starting says who may give the parameters of a start.
func starting() guests.Extra {
	return guests.Extra{Check: arriving,
		Root: "stateuri skiplock migratedfrom migration_type migration_network targetstorage force-cpu with-conntrack-state nets-host-mtu"}
}

// arriving judges the parameters of a VM that comes from elsewhere.
func arriving(_ context.Context, a *guests.Asked) error {
	if a.Values["targetstorage"] != "" && a.Values["migratedfrom"] == "" {
		return method.BadParameter(map[string]string{"targetstorage": "targetstorage can only by used with migratedfrom."})
	}
	a.BypassHA = a.Values["stateuri"] != ""
	return nil
}

// stopping says who may give the parameters of a stop.
func stopping() guests.Extra {
	return guests.Extra{Root: "skiplock keepActive migratedfrom",
		Check: func(_ context.Context, a *guests.Asked) error {
			a.BypassHA = a.Values["migratedfrom"] != "" && a.Values["migratedfrom"] != a.Node
			return nil
		}}
}

// resume also starts a VM that was suspended to a volume.
func resume(ctx context.Context, a *guests.Asked) error {
	if a.Guest.Main.Get("lock") == guestkit.LockSuspended || a.Bool("nocheck") {
		return nil
	}
	if err := guests.Unlocked(ctx, a); err != nil {
		return err
	}
	return guests.Running(ctx, a)
}

// suspend needs more if the state is saved: that is a volume of the VM.
func suspend(_ context.Context, a *guests.Asked) error {
	if !a.Bool("todisk") {
		return nil
	}
	managed, err := a.Managed()
	switch {
	case err != nil:
		return err
	case managed:
		return job.Wording("Cannot suspend HA managed VM to disk")
	case len(a.Guest.Main.Series("hostpci")) > 0:
		return errors.New("cannot suspend VM to disk due to passed-through PCI device(s), which lack the possibility to save/restore their internal state")
	}
	j := a.Authorizer()
	if err := j.Has(false, "VM.Config.Disk"); err != nil {
		return err
	}
	id := a.Values["statestorage"]
	if id == "" {
		if id, err = snapshot.StateStorage(j.Storages, a.Guest.Config); err != nil {
			return err
		}
	}
	return a.May(method.Need{Path: "/storage/" + id, Privileges: []string{"Datastore.AllocateSpace"}})
}
