package verbs

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"

	"etcpve/agents/guest/guestkit"
	"etcpve/agents/guest/job"
	"etcpve/agents/storage"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/layout"
)

// Template makes the disks of a stopped guest bases that clones stand on.
func (j Work) Template(ctx context.Context) error {
	c, err := j.Unlocked(ctx)
	if err != nil {
		return err
	}
	if err := j.checkTemplate(ctx, c); err != nil {
		return err
	}
	j.LogHostPaths(c.Main, "will be shared by all clones")
	return j.toTemplate(ctx)
}

func (j Work) checkTemplate(ctx context.Context, c *guest.Config) error {
	disks := j.toConvert(c)
	if c.Main.Bool(j.Kind, "template") && j.Text("disk") == "" {
		if disks = j.convertible(disks); len(disks) == 0 {
			return errors.New("you can't convert a template to a template")
		}
	}
	return j.checkConversion(ctx, c, disks)
}

// checkConversion refuses to make bases of some disks of a guest.
func (j Work) checkConversion(ctx context.Context, c *guest.Config, disks []guest.Volume) error {
	running, err := j.Running(ctx, j.VMID)
	switch {
	case err != nil:
		return err
	case len(c.Snapshots) > 0:
		return fmt.Errorf("you can't convert a %s to template if %[1]s has snapshots", guestkit.Noun(j.Kind))
	case running:
		return fmt.Errorf("you can't convert a %s to template if %[1]s is running", guestkit.Noun(j.Kind))
	}
	if err := j.Replicated(ctx); err != nil { // no job can copy a base volume
		return err
	}
	if err := j.CheckRootOnStorage(c.Main, "make a template of"); err != nil {
		return err
	}
	for _, v := range disks {
		if err := j.CheckOwner(ctx, v.Volume, storage.Delete); err != nil {
			return fmt.Errorf("%s: can't convert '%s' to a base volume: %w", v.Key, v.Volume, err)
		}
	}
	return j.CheckNotNested(ctx, disks...)
}

// isConvertible reports whether a disk is no base, and can become one.
func isConvertible(storages storage.Catalog, v guest.Volume) bool {
	at, err := storages.Locate(v.Volume)
	can, _ := storages.Can("template", v.Volume, "") // it fails as Locate does
	return err == nil && can && !at.Volume.IsBase
}

func (j Work) convertible(disks []guest.Volume) []guest.Volume {
	return slices.DeleteFunc(disks, func(v guest.Volume) bool { return !isConvertible(j.Catalog, v) })
}

// convertNewDisks makes bases of the disks that a task has created for a VM template. Those that the
// VM's file has asked for keep their names, by which the next save of that file finds them.
func (j Work) convertNewDisks(ctx context.Context) error {
	if j.Kind != layout.QEMU || j.Bool(FromFile) {
		return nil
	}
	made, err := j.Made()
	if err != nil || len(made) == 0 {
		return err
	}
	c, err := j.Load(ctx, j.VMID)
	if err != nil || !c.Main.Bool(j.Kind, "template") {
		return job.Gone(err)
	}
	disks := slices.DeleteFunc(j.convertible(j.toConvert(c)), func(v guest.Volume) bool { return !slices.Contains(made, v.Volume) })
	if len(disks) == 0 {
		return nil
	}
	if err := j.checkConversion(ctx, c, disks); err != nil {
		j.Log.Warnf("the new disks cannot have linked clones: %s", err)
		return nil
	}
	return j.convert(ctx, disks)
}

// toConvert returns the disks that a task is about.
func (j Work) toConvert(c *guest.Config) []guest.Volume {
	return slices.DeleteFunc(guest.Volumes(j.Kind, c.Main), func(v guest.Volume) bool {
		_, _, ok := v.Storage()
		return !ok || v.IsCDROM() || j.Text("disk") != "" && j.Text("disk") != v.Key
	})
}

// toTemplate converts disk by disk. It may be repeated: a disk of which only the
// name in the configuration is left to be changed is found under its new one.
func (j Work) toTemplate(ctx context.Context) error {
	err := j.Edit(ctx, j.VMID, func(c *guest.Config) error { c.Main.Set("template", "1"); return nil })
	if err != nil {
		return err
	}
	c, err := j.Load(ctx, j.VMID)
	if err != nil {
		return err
	}
	return j.convert(ctx, j.toConvert(c))
}

func (j Work) convert(ctx context.Context, disks []guest.Volume) error {
	for _, v := range disks {
		at, err := j.Catalog.Locate(v.Volume)
		if err != nil {
			return err
		}
		if at.Volume.IsBase {
			continue
		}
		if can, _ := j.Catalog.Can("template", v.Volume, ""); !can { // it was found above
			j.Log.Printf("%s: '%s' is not converted to a base image: its storage only supports full clones", v.Key, v.Volume)
			continue
		}
		if v.Volume, err = j.ConvertToBase(ctx, v.Volume); err != nil {
			return fmt.Errorf("%s: %w", v.Key, err)
		}
		err = j.Edit(ctx, j.VMID, func(c *guest.Config) error { c.Main.Set(v.Key, v.String()); return nil })
		if err != nil {
			return err
		}
	}
	return nil
}

// RepairTemplate converts the remaining disks of a template. If its file is gone, a new base goes to the trash,
// whose entry for the guest has the old name.
func (j Work) RepairTemplate(ctx context.Context) error {
	c, err := j.Load(ctx, j.VMID)
	if errors.Is(err, os.ErrNotExist) {
		return j.TrashClaimed(ctx)
	}
	if err != nil || !c.Main.Bool(j.Kind, "template") {
		return err
	}
	return j.toTemplate(ctx)
}
