package provision

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"slices"

	"etcpve/agents/guest/guestkit"
	"etcpve/agents/guest/job"
	"etcpve/agents/kit/guests/inventory"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/inventoryfile"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout"
	"etcpve/cfs/layout/statefile"
)

// A replacedVM has the files of the VM that a live restore replaces. The restored VM is in effect
// before it is complete, so they are kept on the node until then.
type replacedVM struct {
	Config   string `json:"config"`
	Firewall string `json:"firewall"`
}

const (
	replacedFormat = 1
	replacedKey    = "replaced-vm" // where a task notes the path of that file
)

func (j Work) saveReplaced(ctx context.Context) error {
	if !j.Replaces() {
		return nil
	}
	config, err := j.Files.Read(ctx, j.Path(j.VMID))
	if err != nil {
		return err
	}
	firewall, err := j.Files.Read(ctx, layout.FirewallPath(j.VMID))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	dir, err := os.MkdirTemp(overlayDir, fmt.Sprintf("qmrestore-%d-replaced-", j.VMID))
	if err != nil {
		return err
	}
	return errors.Join(j.Keep(replacedKey, dir), statefile.Save(replacedFile(dir), replacedFormat, replacedVM{string(config), string(firewall)}))
}

func replacedFile(dir string) string { return dir + "/vm.json" }

func (j Work) forgetReplaced() error {
	dir := j.Text(replacedKey)
	if dir == "" {
		return nil
	}
	return job.Gone(errors.Join(os.Remove(replacedFile(dir)), os.Remove(dir)))
}

func (j Work) removeScratchFiles() error { return errors.Join(j.removeOverlays(), j.forgetReplaced()) }

// bringBackReplaced puts the replaced VM into effect again, unlocked, with some more unused volumes.
func (j Work) bringBackReplaced(ctx context.Context, unused []string) error {
	var saved replacedVM
	if err := errors.Join(statefile.Load(replacedFile(j.Text(replacedKey)), replacedFormat, &saved), j.Incomplete(ctx)); err != nil {
		return err
	}
	old, _ := view.Of(j.Tree).ParseGuest(j.Kind, j.VMID, saved.Config) // it was in effect as it is
	err := j.Edit(ctx, j.VMID, func(c *guest.Config) error {
		c.Main, c.Pending, c.Snapshots, c.Special = old.Main.Clone(), old.Pending, maps.Clone(old.Snapshots), maps.Clone(old.Special)
		c.Main.Delete("lock")
		for _, volume := range unused {
			if err := guestkit.AddUnused(c.Main, volume); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	j.Log.Printf("the replaced VM %d is back", j.VMID)
	if saved.Firewall != "" {
		err = j.Write(ctx, layout.FirewallPath(j.VMID), saved.Firewall)
	} else {
		err = job.Gone(j.Remove(ctx, layout.FirewallPath(j.VMID)))
	}
	return errors.Join(err, j.forgetReplaced(), inventory.Update(ctx, j.Tree, j.VMID, func(r *inventory.Record) {
		for name, s := range old.Snapshots {
			r.DeletedSnapshots = slices.DeleteFunc(r.DeletedSnapshots, func(id string) bool { return id == inventoryfile.SnapshotID(name, s.Get("snaptime")) })
		}
	}))
}

// undoLive takes back a VM that could not be started.
func (j Work) undoLive(ctx context.Context) error {
	if err := j.stopLive(ctx); err != nil {
		return err
	}
	if j.Replaces() {
		if err := j.bringBackReplaced(ctx, nil); err != nil {
			return err
		}
	}
	return errors.Join(j.removeOverlays(), j.Keep(liveKey, ""), j.UndoReplace(ctx))
}

// giveUpLive stops a VM whose disks cannot be completed, and sees to it that it does not start on
// them again. They are kept, because the guest may have written to them.
func (j Work) giveUpLive(ctx context.Context, cause error) error {
	err := j.stopLive(ctx)
	for _, o := range j.overlays() {
		j.Log.Warnf("%s: the data that the guest has written since the restore began is left in %s", o.key, o.path)
	}
	outcome := fmt.Sprintf("it stays locked; run 'qm unlock %d', and restore it again with force or destroy it", j.VMID)
	if err == nil && j.Text(replacedKey) != "" {
		var made []string
		if made, err = j.Made(); err == nil {
			made = slices.DeleteFunc(made, guest.IsCloudInit)
			err = j.bringBackReplaced(ctx, made)
		}
		if err == nil {
			outcome, err = "the replaced VM is back, and lists the incomplete disks as unused", j.Discard(ctx)
		}
	}
	return fmt.Errorf("VM %d has stopped before its disks were completely restored: %s: %w", j.VMID, outcome, errors.Join(cause, err))
}

// stopLive stops the VM of a live restore that has failed, and keeps HA from starting it again.
func (j Work) stopLive(ctx context.Context) error {
	return errors.Join(j.RequestHAState(ctx, "stopped"), j.VM.Stop(ctx, j.VMID, j.Log.Printf), j.leaveOverlays(ctx))
}
