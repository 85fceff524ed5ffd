package methods

import (
	"cmp"
	"context"
	"fmt"
	"path/filepath"
	"slices"

	"etcpve/agents/kit/host"
	"etcpve/agents/kit/task"
	"etcpve/cfs/format/baselun"
	"etcpve/cfs/format/view"
)

// wipeable returns the disk, partition or LUN at a path, unless it is in use.
func (d domain) wipeable(ctx context.Context, path string) (block, error) {
	b, notLocal := d.device(ctx, path)
	if notLocal == nil {
		return b, b.free(false)
	}
	l, isLUN, err := d.findLUN(ctx, path)
	if err != nil || !isLUN {
		return b, cmp.Or(err, notLocal)
	}
	return d.wipeableLUN(ctx, l)
}

// wipeableLUN returns the device of a LUN, unless this node has it open, or a storage or guest of any node is on it.
func (d domain) wipeableLUN(ctx context.Context, l sanLUN) (b block, err error) {
	if use := cmp.Or(l.Storage, l.Process); use != "" {
		return b, fmt.Errorf("LUN %s is in use (%s)", l.WWID, use)
	}
	if err := d.checkNoGuestNames(l); err != nil {
		return b, err
	}
	found, err := d.lsblk(ctx, l.DevPath)
	if err != nil {
		return b, err
	}
	if len(found) != 1 {
		return b, fmt.Errorf("lsblk lists %d devices for LUN %s, want one", len(found), l.WWID)
	}
	b = found[0]
	if err := d.checkNoStorageOn(ctx, l, b); err != nil {
		return b, err
	}
	if b.Type != "mpath" || len(b.Children) == 0 {
		return b, b.free(false)
	}
	for _, part := range b.Children { // the partitions of a map are maps too, and always claim it
		if part.Type != "part" {
			return b, fmt.Errorf("LUN %s is in use (%s)", l.WWID, part.Path)
		}
		if err := part.free(false); err != nil {
			return b, err
		}
	}
	return b, nil
}

// checkNoStorageOn refuses a LUN that has the volume group of a storage, even of one that is disabled or for other nodes.
func (d domain) checkNoStorageOn(ctx context.Context, l sanLUN, b block) error {
	members, err := d.members(ctx)
	if err != nil {
		return err
	}
	members = slices.DeleteFunc(members, func(m member) bool { return !b.contains(m.Disk) })
	storages, err := view.Of(d.Tree).Storages()
	if err != nil {
		return err
	}
	for _, s := range storages.Sections {
		group, _ := s.Get("vgname")
		base, _ := s.Get("base")
		hasGroup := slices.ContainsFunc(members, func(m member) bool { return m.Group == group })
		if hasGroup || baselun.WWID(base) == l.WWID {
			return fmt.Errorf("storage '%s' is on LUN %s; remove it first", s.ID, l.WWID)
		}
	}
	return nil
}

// contains reports whether a path leads to the device or to one of its partitions.
func (b block) contains(path string) bool {
	resolved := func(path string) string {
		device, _ := filepath.EvalSymlinks(path) // then the path is compared as it is
		return cmp.Or(device, path)
	}
	return resolved(path) == resolved(b.Path) || slices.ContainsFunc(b.Children, func(part block) bool { return part.contains(path) })
}

// wipe erases the signatures on a device and on its partitions. The kernel refuses that for one that is in use.
func (d domain) wipe(ctx context.Context, r task.Request, log *task.Log) error {
	b, err := d.wipeable(ctx, r.Params["disk"])
	if err != nil {
		return err
	}
	for _, argv := range wipeCommands(b) {
		if err := d.told(ctx, log, host.Command{Argv: argv}); err != nil {
			return err
		}
	}
	return nil
}

func wipeCommands(b block) [][]string {
	wipefs := func(paths ...string) []string { return append([]string{"wipefs", "--all"}, paths...) }
	var parts []string
	for _, part := range b.Children {
		parts = append(parts, part.Path)
	}
	switch {
	case len(parts) == 0:
		return [][]string{wipefs(b.Path)}
	case b.Type == "mpath":
		return [][]string{wipefs(parts...), {"kpartx", "-d", b.Path}, wipefs(b.Path)}
	}
	return [][]string{wipefs(append(parts, b.Path)...), {"blockdev", "--rereadpt", b.Path}}
}
