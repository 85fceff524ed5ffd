package methods

import (
	"context"
	"fmt"
	"strings"

	"etcpve/agents/guest/snapshot"
	"etcpve/agents/guest/view"
	"etcpve/agents/kit/method"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/layout"
)

// snapshots are the methods about snapshots.
func (d Domain) snapshots() []method.Method {
	const named = one + "/snapshot/{snapname}"
	change := method.On("/vms/{vmid}", "VM.Snapshot")
	back := method.OneOn("/vms/{vmid}", "VM.Snapshot", "VM.Snapshot.Rollback")
	return []method.Method{
		{At: "GET" + one + "/snapshot", Tool: "{tool} listsnapshot <vmid>", Text: "List the snapshots of a guest as a tree.", Needs: audit(), Below: "name", Do: d.About(listSnapshots)},
		{At: "POST" + one + "/snapshot", Tool: "{tool} snapshot <vmid> <snapname>", Text: "Create a snapshot of a guest.", Needs: change, Do: d.Task("snapshot", Unlocked, reserved),
			Keys: d.taskKeys("snapshot")},
		{At: "GET" + named, Text: "List the API paths for a snapshot.", Below: "cmd"},
		{At: "DELETE" + named, Tool: "{tool} delsnapshot <vmid> <snapname>", Text: "Delete a snapshot.", Needs: change, Do: d.Task("delsnapshot", Unlocked),
			Keys: d.taskKeys("delsnapshot")},
		{At: "GET" + named + "/config", Text: "Show the configuration of a snapshot.", Needs: method.OneOn("/vms/{vmid}", "VM.Snapshot", "VM.Snapshot.Rollback", "VM.Audit"), MayChange: d.mayChange, Do: d.About(snapshotConfig)},
		{At: "PUT" + named + "/config", Text: "Change the description of a snapshot.", Needs: change, Do: d.About(describe),
			Keys: schema.Keys{"description": schema.Text().Help("A description of the snapshot.")}},
		{At: "POST" + named + "/rollback", Tool: "{tool} rollback <vmid> <snapname>", Text: "Roll back a guest to a snapshot. If the snapshot includes the memory state, the guest is running afterwards; otherwise it is stopped, unless start is set.",
			Needs: back, Do: d.Task("rollback", Unlocked, mayStart, authorizeRollback), Keys: d.taskKeys("rollback")},
	}
}

func reserved(_ context.Context, a *Asked) error {
	if name := a.Values["snapname"]; name == snapshot.Current || strings.EqualFold(name, "pending") {
		return fmt.Errorf("unable to use snapshot name '%s' (reserved name)", name)
	}
	return nil
}

// mayStart judges a wish to have the guest started too.
func mayStart(_ context.Context, a *Asked) error {
	if !a.Bool("start") {
		return nil
	}
	return a.Authorizer().Has(false, "VM.PowerMgmt")
}

// listSnapshots shows the snapshots, and the guest as it is behind them.
func listSnapshots(ctx context.Context, a *Asked) (any, error) {
	if err := a.Domain.requireOnline(a.Node); err != nil && !a.Shell() { // tools do not show "running"
		return nil, err
	}
	all := []method.Record{}
	for _, s := range snapshot.Tree(a.Guest.Config) {
		r := method.Record{"name": s.Name, "description": view.Description(a.Domain.Kind, s.Description)}
		r.Put("parent", s.Parent)
		r.Put("snapstate", s.State)
		if s.Name == snapshot.Current {
			r["description"], r["digest"], r["running"] = "You are here!", a.Guest.Digest, method.Flag(a.Runs(ctx))
		} else {
			r["snaptime"] = s.Time
			if a.Domain.Kind == layout.QEMU {
				r["vmstate"] = method.Flag(s.Memory)
			}
		}
		all = append(all, r)
	}
	return all, nil
}

func snapshotConfig(_ context.Context, a *Asked) (any, error) {
	s, err := a.Guest.Snapshot(a.Values["snapname"])
	if err != nil {
		return nil, err
	}
	return a.Domain.Settings(s), nil
}

// describe changes the description of a snapshot.
func describe(ctx context.Context, a *Asked) (any, error) {
	text, given := a.Values["description"]
	if !given {
		return nil, nil
	}
	if err := Unlocked(ctx, a); err != nil {
		return nil, err
	}
	return nil, a.Files().Edit(ctx, a.Guest.VMID, func(c *guest.Config) error {
		s := c.Snapshots[a.Values["snapname"]]
		if s == nil {
			return fmt.Errorf("snapshot '%s' does not exist", a.Values["snapname"])
		}
		s.Set("description", text)
		return nil
	})
}
