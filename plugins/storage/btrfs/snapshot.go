package btrfs

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"etcpve/agents/storage"
	"etcpve/agents/storage/subvolumes"
)

// Snapshot keeps the state of a volume as a subvolume that cannot be written.
func (p Plugin) Snapshot(ctx context.Context, c *storage.Config, v storage.Volume, name string) error {
	if !ours(v) {
		return p.Plugin.Snapshot(ctx, c, v, name)
	}
	path, err := p.subvolume(c, v, "")
	if err != nil {
		return err
	}
	if _, err := os.Lstat(path + "@" + name); !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("snapshot '%s' of '%s' already exists", name, v.Name)
	}
	take := func() error { return p.btrfs(ctx, "subvolume", "snapshot", "-r", path, path+"@"+name) }
	if v.Format != storage.Subvol {
		return take()
	}
	isTaken, err := subvolumes.SnapshotUnlessNested(ctx, path, path+"@"+name, take)
	if err != nil {
		return err
	}
	if isTaken {
		return nil
	}
	return p.staged(ctx, path+"@"+name, func(stage string) error {
		if err := subvolumes.Snapshot(ctx, p.Run, path, stage); err != nil {
			return err
		}
		return errors.Join(os.Rename(stage, path+"@"+name), subvolumes.Sync(path))
	})
}

// DeleteSnapshot removes a state, if it exists.
func (p Plugin) DeleteSnapshot(ctx context.Context, c *storage.Config, v storage.Volume, name string) error {
	if !ours(v) {
		return p.Plugin.DeleteSnapshot(ctx, c, v, name)
	}
	path, err := p.subvolume(c, v, name)
	if err != nil {
		return err
	}
	if _, err := os.Lstat(path); errors.Is(err, fs.ErrNotExist) {
		return removeStage(ctx, stageOf(path)) // left by an agent that was killed
	}
	return subvolumes.Delete(ctx, path)
}

// RollbackPossible refuses a state that does not exist. Newer states are never in the way.
func (p Plugin) RollbackPossible(ctx context.Context, c *storage.Config, v storage.Volume, name string) error {
	if !ours(v) {
		return p.Plugin.RollbackPossible(ctx, c, v, name)
	}
	path, err := p.subvolume(c, v, name)
	if err != nil {
		return err
	}
	if _, err := os.Lstat(path); errors.Is(err, fs.ErrNotExist) {
		return storage.NoSnapshotError{Volume: v.Name, Snapshot: name}
	} else if err != nil {
		return err
	}
	return subvolumes.CheckRollback(ctx, strings.TrimSuffix(path, "@"+name), path)
}

// Rollback puts a copy of a state in the place of the volume, in one step.
func (p Plugin) Rollback(ctx context.Context, c *storage.Config, v storage.Volume, name string) error {
	if !ours(v) {
		return p.Plugin.Rollback(ctx, c, v, name)
	}
	path, err := p.subvolume(c, v, "")
	if err == nil {
		err = subvolumes.CheckRollback(ctx, path, path+"@"+name)
	}
	if err != nil {
		return err
	}
	return p.cloneTo(ctx, path+"@"+name, path, exchange)
}

// cloneTo makes a writable copy of a subvolume, and has place move it to a path once it is complete.
func (p Plugin) cloneTo(ctx context.Context, from, path string, place func(stage, path string) error) error {
	return p.staged(ctx, path, func(stage string) error {
		if err := subvolumes.Clone(ctx, p.Run, from, stage); err != nil {
			return err
		}
		return place(stage, path)
	})
}

func stageOf(path string) string {
	return filepath.Join(filepath.Dir(path), ".stage-"+filepath.Base(path))
}

func removeStage(ctx context.Context, stage string) error {
	if _, err := os.Lstat(stage); err != nil {
		return nil // not there
	}
	return subvolumes.Delete(context.WithoutCancel(ctx), stage)
}

// staged calls f with the path of a subvolume to be, beside another, that is
// removed afterwards if it is there. Its name is that of no volume.
func (p Plugin) staged(ctx context.Context, path string, f func(stage string) error) error {
	stage := stageOf(path)
	if err := removeStage(ctx, stage); err != nil { // left by an agent that was killed
		return err
	}
	err := f(stage)
	return errors.Join(err, removeStage(ctx, stage))
}

// CreateBase renames a volume and forbids to write it.
func (p Plugin) CreateBase(ctx context.Context, c *storage.Config, v storage.Volume) (string, error) {
	if !ours(v) {
		return p.Plugin.CreateBase(ctx, c, v)
	}
	if v.IsBase || v.Base != "" {
		return "", errors.New("create_base not possible with base image or linked clone")
	}
	file := strings.TrimPrefix(strings.TrimPrefix(v.File, "vm-"), "subvol-")
	base, err := p.Parse(fmt.Sprintf("%d/base-%s", v.VMID, file))
	if err != nil {
		return "", err
	}
	to, err := p.subvolume(c, base, "")
	if err != nil {
		return "", err
	}
	if _, err := os.Lstat(to); !errors.Is(err, fs.ErrNotExist) {
		return "", fmt.Errorf("'%s' already exists", to)
	}
	if err := p.move(c, v, to); err != nil {
		return "", err
	}
	return base.Name, p.btrfs(ctx, "property", "set", "-t", "subvol", to, "ro", "true")
}

// Clone creates a volume with the content of a base or a snapshot. It does not
// need that afterwards, so its name does not speak of it.
func (p Plugin) Clone(ctx context.Context, c *storage.Config, v storage.Volume, r storage.Request, snapshot string) (string, error) {
	if !ours(v) {
		return p.Plugin.Clone(ctx, c, v, r, snapshot)
	}
	if snapshot == "" && !v.IsBase {
		return "", errors.New("clone_image only works on base images")
	}
	from, err := p.subvolume(c, v, snapshot)
	if err != nil {
		return "", err
	}
	r.Format = v.Format
	clone, to, err := p.chooseName(ctx, c, r)
	if err == nil {
		err = r.Choose(clone.Name)
	}
	if err != nil {
		return "", err
	}
	// The clone is created under its final name, so that the repair finds it after a crash.
	if err := subvolumes.Clone(ctx, p.Run, from, to); err != nil {
		if !errors.Is(err, fs.ErrExist) { // else it is not ours
			err = errors.Join(err, removeStage(ctx, to))
		}
		return "", err
	}
	return clone.Name, nil
}
