package zfspool

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"etcpve/agents/storage"
)

// quotaProperty records in a snapshot the size of a container's volume, which ZFS does not roll back.
// Proxmox VE uses the same property.
const quotaProperty = "pve-storage:refquota"

// Snapshot keeps the state of a volume.
func (p Plugin) Snapshot(ctx context.Context, c *storage.Config, v storage.Volume, name string) error {
	argv := []string{"zfs", "snapshot"}
	if v.Format == storage.Subvol {
		size, err := p.Size(ctx, c, v)
		if err != nil {
			return err
		}
		argv = append(argv, "-o", fmt.Sprint(quotaProperty, "=", size))
	}
	return p.do(ctx, append(argv, set(c, v.File)+"@"+name)...)
}

// restoreQuota gives a container's volume the size that a snapshot has recorded, if it has.
func (p Plugin) restoreQuota(ctx context.Context, dataset, snapshot string) error {
	recorded, err := p.property(ctx, dataset+"@"+snapshot, quotaProperty)
	if number(recorded) == 0 && recorded != "0" {
		return err
	}
	err = p.do(ctx, "zfs", "set", "refquota="+quota(number(recorded)), dataset)
	if err != nil && strings.Contains(err.Error(), "size is less than current used") { // a full volume can exceed its quota
		return nil
	}
	return err
}

// DeleteSnapshot removes a state, but never the one that makes a base.
func (p Plugin) DeleteSnapshot(ctx context.Context, c *storage.Config, v storage.Volume, name string) error {
	if v.IsBase && name == baseSnapshot {
		return fmt.Errorf("'%s' is a base image, which needs its snapshot '%s'", v.File, name)
	}
	err := p.destroy(ctx, set(c, v.File)+"@"+name)
	if err != nil && strings.Contains(err.Error(), "could not find any snapshots to destroy") { // as after "zfs rollback -r"
		return nil
	}
	return err
}

// snapshots returns the states of a volume, oldest first.
func (p Plugin) snapshots(ctx context.Context, c *storage.Config, v storage.Volume) (names []string, err error) {
	rows, err := p.ask(ctx, "zfs", "list", "-Hp", "-d", "1", "-t", "snapshot", "-s", "createtxg", "-o", "name", set(c, v.File))
	for _, row := range rows {
		if _, name, ok := strings.Cut(row[0], "@"); ok {
			names = append(names, name)
		}
	}
	return names, err
}

// RollbackPossible names the newer states that ZFS would have to destroy, except for those of replication jobs.
func (p Plugin) RollbackPossible(ctx context.Context, c *storage.Config, v storage.Volume, name string) error {
	names, err := p.snapshots(ctx, c, v)
	if err != nil {
		return err
	}
	if err := rollbackPossible(v, names, name); err != nil {
		return err
	}
	return p.checkNewerMarks(ctx, set(c, v.File), name)
}

func rollbackPossible(v storage.Volume, names []string, name string) error {
	names = slices.DeleteFunc(names, func(other string) bool { return other != name && strings.HasPrefix(other, storage.ReplicationPrefix) })
	i := slices.Index(names, name)
	switch {
	case i < 0:
		return storage.NoSnapshotError{Volume: v.Name, Snapshot: name}
	case i < len(names)-1:
		return &storage.BlockedError{Volume: v.Name, Snapshot: name, Blockers: names[i+1:]}
	}
	return nil
}

// Rollback returns a volume to its newest state.
func (p Plugin) Rollback(ctx context.Context, c *storage.Config, v storage.Volume, name string) error {
	names, err := p.snapshots(ctx, c, v)
	if err == nil {
		err = rollbackPossible(v, slices.Clone(names), name)
	}
	if err != nil {
		return err
	}
	for _, newer := range names[slices.Index(names, name)+1:] { // of replication jobs
		if err := p.DeleteSnapshot(ctx, c, v, newer); err != nil {
			return err
		}
	}
	if err := p.do(ctx, "zfs", "rollback", set(c, v.File)+"@"+name); err != nil || v.Format != "subvol" {
		return err
	}
	if err := p.restoreQuota(ctx, set(c, v.File), name); err != nil {
		return err
	}
	// Without that, a directory that was mounted shows the old content.
	if err := p.doUnmounting(ctx, set(c, v.File), "zfs", "unmount", set(c, v.File)); err != nil {
		return nil // it was not mounted, or a guest keeps it busy and sees the new content
	}
	return p.mount(ctx, c, set(c, v.File))
}

// CreateBase renames a volume and keeps its state.
func (p Plugin) CreateBase(ctx context.Context, c *storage.Config, v storage.Volume) (string, error) {
	if v.IsBase {
		return "", errors.New("create_base not possible with base image")
	}
	base := "base-" + strings.TrimPrefix(v.File, "vm-")
	if v.Format == "subvol" {
		base = "basevol-" + strings.TrimPrefix(v.File, "subvol-")
	}
	if err := p.rename(ctx, set(c, v.File), set(c, base)); err != nil {
		return "", err
	}
	if err := p.do(ctx, "zfs", "snapshot", set(c, base)+"@"+baseSnapshot); err != nil {
		return "", errors.Join(err, p.rename(context.WithoutCancel(ctx), set(c, base), set(c, v.File)))
	}
	if v.Base != "" { // a base may itself be a linked clone
		base = v.Base + "/" + base
	}
	return base, nil
}

// Clone creates a volume on top of a base.
func (p Plugin) Clone(ctx context.Context, c *storage.Config, v storage.Volume, r storage.Request, snapshot string) (string, error) {
	switch {
	case !v.IsBase:
		return "", errors.New("clone_image only works on base images")
	case snapshot != "" && snapshot != baseSnapshot:
		return "", fmt.Errorf("clones of snapshot '%s' are %w", snapshot, storage.ErrUnsupported)
	}
	prefix := "vm"
	argv := []string{"zfs", "clone"}
	if v.Format == "subvol" {
		prefix = "subvol"
		size, err := p.Size(ctx, c, v)
		if err != nil {
			return "", err
		}
		argv = append(argv, containerProperties(size)...) // not inherited by clones
	}
	file, err := p.vacant(ctx, c, r, prefix)
	if err != nil {
		return "", err
	}
	name := v.File + "/" + file
	if err := r.Choose(name); err != nil {
		return "", err
	}
	return name, p.create(ctx, c, append(argv, set(c, v.File)+"@"+baseSnapshot), set(c, file), prefix == "vm")
}
