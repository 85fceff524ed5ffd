package methods

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"strings"

	"etcpve/agents/guest/guestkit"
	"etcpve/agents/guest/verbs"
	"etcpve/agents/kit/method"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/format/tasks"
	"etcpve/cfs/format/user"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout"
)

// provisioning are the methods that copy guests, change what they are made of, and remove
// them.
func (d Domain) provisioning() []method.Method {
	allocate := method.On("/vms/{vmid}", "VM.Allocate")
	mayClone := append(method.On("/vms/{vmid}", "VM.Clone"), method.Need{Or: append(method.On("/vms/{newid}", "VM.Allocate"), method.On("/pool/{pool}", "VM.Allocate")...)})
	// Where one tool says "disk resize", the other has no word for disks.
	resizes := map[layout.Kind]string{layout.QEMU: "disk resize", layout.LXC: "resize"}[d.Kind]
	return []method.Method{
		{At: "DELETE" + one, Tool: "{tool} destroy <vmid>", Text: "Destroy a stopped guest and delete its volumes.", Needs: allocate, Do: d.Task("destroy", Unlocked, removable),
			Keys: d.taskKeys("destroy")},
		{At: "POST" + one + "/clone", Tool: "{tool} clone <vmid> <newid>", Text: "Clone a guest, a template or a snapshot into a new guest. Cloning a template creates a linked clone where possible, unless full is set.",
			Needs: mayClone, Do: d.Task("clone", Unlocked, cloneable), Keys: d.taskKeys("clone")},
		{At: "POST" + one + "/template", Tool: "{tool} template <vmid>", Text: "Convert a guest to a template.", Needs: allocate, Do: d.Task("template", Unlocked), Keys: d.taskKeys("template")},
		{At: "PUT" + one + "/resize", Tool: "{tool} " + resizes + " <vmid> <disk> <size>", Text: "Increase the size of a disk.", Needs: method.On("/vms/{vmid}", "VM.Config.Disk"),
			Do: d.Task("resize", Unlocked, resizable), Keys: tasks.ResizeKeys(d.Kind)},
		d.renumbering(),
		d.rescanning(),
		d.previewing(),
		{At: "GET" + one + "/feature", Text: "Check whether a guest's disks support snapshots, linked clones or full copies.", Needs: audit(), Do: d.About(feature), Keys: schema.Keys{
			"feature":  schema.Choice("snapshot", "clone", "copy").Must().Help("The feature to check for."),
			"snapname": tasks.SnapshotName(),
		}},
	}
}

// Vacant refuses a VMID that a guest has, wherever it is, or that the option next-id does not allow.
func (d Domain) Vacant(vmid uint32) error {
	all, err := guestkit.All(d.Tree)
	for _, g := range all {
		if g.VMID == vmid {
			name := fmt.Sprintf("%s %d", guestkit.Noun(d.Kind), vmid)
			return fmt.Errorf("unable to create %s - %s already exists on node '%s'", name, name, g.Node)
		}
	}
	if err != nil {
		return err
	}
	return view.Of(d.Tree).CheckNewVMID(vmid)
}

// HasPool refuses a pool that does not exist.
func (a *Asked) HasPool() error {
	name := a.Values["pool"]
	if name == "" {
		return nil
	}
	text, err := a.Domain.Tree.ReadFile(user.File)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := guestkit.HasPool(string(text), name); err != nil {
		return &method.Refusal{Status: http.StatusForbidden, Text: err.Error()}
	}
	return nil
}

func removable(ctx context.Context, a *Asked) error {
	services, err := a.services()
	switch {
	case err != nil:
		return err
	case a.Guest.Main.Bool(a.Domain.Kind, "protection"):
		return fmt.Errorf("can't remove %s - %w", a.Name(), verbs.ErrProtected)
	case services.Named(a.sid()) && !a.Bool("purge"):
		return fmt.Errorf("unable to remove %s - used in HA resources and purge parameter not set", a.Name())
	case a.Runs(ctx) && !a.Bool("force"):
		return a.ByRunState(verbs.StillRunning(a.Domain.Kind, a.Guest.VMID))
	}
	return nil
}

func cloneable(_ context.Context, a *Asked) error {
	if err := a.HasPool(); err != nil {
		return err
	}
	if err := a.Domain.Vacant(VMIDOf(a.Call, "newid")); err != nil {
		return err
	}
	source := a.Guest.Main
	if name := a.Values["snapname"]; name != "" {
		var err error
		if source, err = a.Guest.Snapshot(name); err != nil {
			return err
		}
	}
	if err := a.authorizeClone(source); err != nil {
		return err
	}
	if a.Values["full"] == "0" && a.Domain.Kind == layout.LXC && a.Values["storage"] == "" { // clients look for this in the answer
		return verbs.Linkable(a.Authorizer().Storages, a.Domain.Kind, source, a.Values["snapname"])
	}
	return nil
}

// StorageOf is that of a disk.
func (a *Asked) StorageOf(key string) (string, error) {
	value, ok := a.Guest.Main.Lookup(key)
	if !ok {
		return "", fmt.Errorf("disk '%s' does not exist", key)
	}
	id, _, ok := strings.Cut(strings.TrimPrefix(value, "file="), ":")
	if !ok {
		return "", fmt.Errorf("disk '%s' has no associated volume", key)
	}
	return id, nil
}

// resizable chooses the task too, whose type is the same for all kinds of guest.
func resizable(_ context.Context, a *Asked) error {
	a.Task = "resize"
	id, err := a.StorageOf(a.Values["disk"])
	if err != nil {
		return err
	}
	return a.Authorizer().Space(id)
}

// feature says whether all disks of a guest can have a snapshot, a clone or a copy, and
// which nodes see them.
func feature(_ context.Context, a *Asked) (any, error) {
	section := a.Guest.Main
	if name := a.Values["snapname"]; name != "" {
		var err error
		if section, err = a.Guest.Snapshot(name); err != nil {
			return nil, err
		}
	}
	storages := a.Authorizer().Storages
	can := true
	for _, v := range guest.Volumes(a.Domain.Kind, section) {
		if v.IsCDROM() {
			continue
		}
		ok, err := storages.Can(a.Values["feature"], v.Volume, a.Values["snapname"])
		can = can && ok && err == nil
	}
	nodes, err := a.reach(section)
	return method.Record{"hasFeature": method.Flag(can), "nodes": nodes}, err
}
