package storage

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/rules/trash"
	"etcpve/cfs/layout"
)

// trashNode is the node whose trash entries can list a volume of a storage; "" for any.
func (c Catalog) trashNode(s *Config) string {
	if s.Shared() {
		return ""
	}
	return c.Node
}

// InTrash returns the trash entries that list a volume, under any of its IDs.
func (c Catalog) InTrash(at Located) (all []trash.Entry, err error) {
	ids, err := c.idsOf(at)
	for _, id := range ids {
		entries, failure := trash.Dir(context.Background(), c.Tree).Holding(id, c.trashNode(at.Config))
		for _, e := range entries {
			if !slices.ContainsFunc(all, func(known trash.Entry) bool { return known.Name == e.Name }) {
				all = append(all, e)
			}
		}
		err = errors.Join(err, failure)
	}
	return all, err
}

// idsOf returns the IDs of a volume. A disk has several if storages share its directory.
func (c Catalog) idsOf(at Located) ([]string, error) {
	ids := []string{at.ID.String()}
	if _, hasFiles := at.Plugin.(Locator); !hasFiles || at.Volume.Content != Images {
		return ids, nil
	}
	path, e1 := at.Plugin.Path(at.Config, at.Volume, "")
	storages, e2 := c.Configs()
	for _, s := range storages {
		if l, ok := c.Plugins[s.Type].(Locator); ok && s.ID != at.ID.Storage {
			if v, ok := l.Locate(s, path); ok {
				ids = append(ids, s.ID+":"+v.Name)
			}
		}
	}
	return ids, errors.Join(e1, e2)
}

// IsInTrash reports whether a volume is in the trash, or may be.
func (c Catalog) IsInTrash(volume string) bool {
	at, err := c.Locate(volume)
	return err == nil && c.isDeleted(at)
}

// isDeleted reports whether a volume is in the trash, or may be.
func (c Catalog) isDeleted(at Located) bool {
	entries, err := c.InTrash(at)
	return err != nil || len(entries) > 0
}

// ReleaseFromTrash takes a volume out of the trash that is freed or renamed, or whose name is given
// to a new one.
func (c Catalog) ReleaseFromTrash(ctx context.Context, volume string) error {
	at, err := c.Locate(volume)
	if err != nil {
		return err
	}
	return trash.Dir(ctx, c.Tree).Release(volume, c.trashNode(at.Config))
}

// CheckRemove returns why Remove would refuse a volume.
func (c Catalog) CheckRemove(ctx context.Context, at Located) error {
	volume := at.ID.String()
	if err := c.checkUnclaimed(volume); err != nil {
		return err
	}
	if at.Volume.Content != Images && at.Volume.Content != Rootdir {
		return nil
	}
	if err := c.guard(ctx, volume, Delete); err != nil {
		return err
	}
	return c.BaseFree(ctx, at, at.Volume.Content)
}

func (c Catalog) checkUnclaimed(volume string) error {
	upid, err := c.ClaimingTask(volume)
	if err != nil || upid == "" {
		return err
	}
	return fmt.Errorf("volume '%s' is in use by the running task %s; wait for it, or stop it", volume, upid)
}

// TrashDays returns how long the trash would keep a volume that is removed now. Cloud-init drives and
// saved memory have fixed names that are needed again, and are not kept.
func (c Catalog) TrashDays(ctx context.Context, volume string) (int, error) {
	if trash.OwnerOf(volume) == 0 || guest.IsCloudInit(volume) || strings.Contains(volume, "-state-") {
		return 0, nil
	}
	return trash.Dir(ctx, c.Tree).Days()
}

// Remove frees a volume for the operator. With trash-days, a guest's disk goes to the trash first.
func (c Catalog) Remove(ctx context.Context, volume, user string) error {
	if err := c.checkUnclaimed(volume); err != nil {
		return err
	}
	if !c.IsInTrash(volume) {
		if kept, err := c.MoveToTrash(ctx, volume, user); kept || err != nil {
			return err
		}
	}
	return c.Free(ctx, volume)
}

// MoveToTrash lists a guest's disk in the trash if trash-days is set, and reports whether the disk is
// to be kept for that reason.
func (c Catalog) MoveToTrash(ctx context.Context, volume, user string) (kept bool, err error) {
	if guest.IsCloudInit(volume) { // a deleted guest with the VMID may need the same drive
		return c.IsInTrash(volume), nil
	}
	if days, err := c.TrashDays(ctx, volume); err != nil || days == 0 {
		return false, err
	}
	if err := c.guard(ctx, volume, Delete); err != nil || c.IsInTrash(volume) {
		return true, err
	}
	if _, err := c.LookUp(ctx, volume); errors.Is(err, ErrNoVolume) {
		return false, nil
	}
	return true, c.AddToTrash(ctx, volume, user)
}

// AddToTrash gives a guest's volume on this node an entry of its own.
func (c Catalog) AddToTrash(ctx context.Context, volume, user string) error {
	_, err := trash.Dir(ctx, c.Tree).Add(c.entryOf(volume, user), nil, nil)
	return err
}

// KeepInTrash is AddToTrash for an entry that never expires. It may be repeated.
func (c Catalog) KeepInTrash(ctx context.Context, volume, user string) error {
	bin, e := trash.Dir(ctx, c.Tree), c.entryOf(volume, user)
	holding, err := bin.Holding(volume, c.Node)
	if e.NeverExpires = true; err == nil && !slices.ContainsFunc(holding, func(other trash.Entry) bool { return other.NeverExpires }) {
		_, err = bin.Add(e, nil, nil)
	}
	return err
}

func (c Catalog) entryOf(volume, user string) trash.Entry {
	return trash.Entry{Guest: layout.Guest{VMID: trash.OwnerOf(volume), Node: c.Node}, Time: time.Now(), User: user,
		Reason: trash.VolumeRemoved, State: trash.Stored, Volumes: []string{volume}}
}
