package zfspool

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path"
	"slices"

	"etcpve/agents/storage"
	"etcpve/agents/storage/mounts"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/layout/mounttable"
)

func isRootOf(dataset string, m mounttable.Mount) bool {
	return m.FSType == "zfs" && m.Source == dataset && m.Root == "/"
}

// directory returns where a dataset is mounted, and refuses a path that leads to another file system.
// It asks the kernel's list of mounts, which answers even while a pool is suspended.
func (p Plugin) directory(dataset string) (string, error) {
	table, err := p.mounts()
	if err != nil {
		return "", err
	}
	first := slices.IndexFunc(table, func(m mounttable.Mount) bool { return isRootOf(dataset, m) }) // later ones are bind mounts
	if first < 0 {
		return "", fmt.Errorf("the dataset '%s' %w", dataset, storage.ErrNotMounted)
	}
	m := table[first]
	if cover := (mounts.Table{Table: table}).Visible(m); !isRootOf(dataset, cover) || cover.Mountpoint != m.Mountpoint {
		return "", fmt.Errorf("the dataset '%s' is hidden by '%s', which is mounted over it; run 'umount %s', then 'zfs unmount %[1]s'",
			dataset, cover.Source, cover.Mountpoint)
	}
	return m.Mountpoint, nil
}

// A fileSystem is a dataset with the properties that say where and whether ZFS mounts it.
type fileSystem struct{ name, mountpoint, canmount string }

// fileSystems lists the datasets that arguments of "zfs list" select, parents before children.
func (p Plugin) fileSystems(ctx context.Context, args ...string) (all []fileSystem, _ error) {
	rows, err := p.ask(ctx, append([]string{"zfs", "list", "-H", "-t", "filesystem", "-s", "name", "-o", "name,mountpoint,canmount"}, args...)...)
	for _, row := range rows {
		if len(row) != 3 {
			return nil, fmt.Errorf("cannot understand this output of 'zfs list': %q", row)
		}
		all = append(all, fileSystem{name: row[0], mountpoint: row[1], canmount: row[2]})
	}
	return all, err
}

// checkMountable refuses a dataset that ZFS does not mount, or whose mount would hide another one.
func (p Plugin) checkMountable(f fileSystem) error {
	switch {
	case !path.IsAbs(f.mountpoint):
		return fmt.Errorf("the dataset '%s' is not mounted, and has mountpoint=%s; give it or its parent a directory with 'zfs set mountpoint=DIR'", f.name, f.mountpoint)
	case f.canmount == "off":
		return fmt.Errorf("the dataset '%s' cannot be mounted; run 'zfs set canmount=on %[1]s'", f.name)
	}
	table, err := p.mounts()
	for _, m := range table {
		if guest.Covers(f.mountpoint, m.Mountpoint) {
			return fmt.Errorf("mounting the dataset '%s' at %s would hide '%s'; run 'umount %s' first", f.name, f.mountpoint, m.Source, m.Mountpoint)
		}
	}
	return err
}

// mountIfPossible mounts a dataset around or inside a volume. The volume is usable without it, as when only that
// dataset lacks its key, and directory notices if a later mount hides the volume.
func (p Plugin) mountIfPossible(ctx context.Context, f fileSystem) {
	if p.checkMountable(f) == nil {
		_ = p.do(ctx, "zfs", "mount", f.name)
	}
}

// mountParents precedes every command that mounts a container's volume. A parent that was mounted
// later, as by "zfs mount -a", would hide the volume. Dir is the volume's mount point, or "" if it inherits that.
func (p Plugin) mountParents(ctx context.Context, c *storage.Config, dir string) error {
	var names []string
	for name := c.Value("pool"); name != "." && name != "/"; name = path.Dir(name) {
		names = append(names, name)
	}
	parents, err := p.fileSystems(ctx, names...)
	for _, f := range parents {
		if guest.Covers(f.mountpoint, cmp.Or(dir, parents[len(parents)-1].mountpoint)) {
			p.mountIfPossible(ctx, f)
		}
	}
	return err
}

// mount makes a container's volume visible at its mount point, with the datasets above and inside it.
func (p Plugin) mount(ctx context.Context, c *storage.Config, dataset string) error {
	if _, err := p.directory(dataset); !errors.Is(err, storage.ErrNotMounted) {
		return err
	}
	all, err := p.fileSystems(ctx, "-r", dataset)
	if err != nil {
		return err
	}
	if len(all) == 0 || all[0].name != dataset {
		return fmt.Errorf("the dataset '%s' is not a file system", dataset)
	}
	volume, children := all[0], all[1:]
	if err := p.mountParents(ctx, c, volume.mountpoint); err != nil {
		return err
	}
	failure := p.checkMountable(volume)
	if failure == nil {
		failure = p.do(ctx, "zfs", "mount", dataset)
	}
	if _, err := p.directory(dataset); err != nil { // else another task may have mounted it meanwhile
		return cmp.Or(p.requireKey(ctx, dataset), failure, err)
	}
	for _, f := range children {
		if f.canmount == "on" && guest.Covers(volume.mountpoint, f.mountpoint) {
			p.mountIfPossible(ctx, f)
		}
	}
	return nil
}

// mountSnapshot has ZFS mount a snapshot of a container's volume, which it does at the first access. An access
// from another mount namespace, such as that of a backup, may get an empty directory instead.
func (p Plugin) mountSnapshot(ctx context.Context, c *storage.Config, v storage.Volume, snapshot string) error {
	dir, err := p.Path(c, v, snapshot)
	if err != nil {
		return err
	}
	if err := p.do(ctx, "stat", dir+"/."); err != nil {
		return err
	}
	table, err := p.mounts()
	if err != nil {
		return err
	}
	name := set(c, v.File) + "@" + snapshot
	if !slices.ContainsFunc(table, func(m mounttable.Mount) bool { return isRootOf(name, m) && m.Mountpoint == dir }) {
		return fmt.Errorf("ZFS has not mounted the snapshot '%s' at %s; if the mount point has changed, restart the container", name, dir)
	}
	return nil
}
