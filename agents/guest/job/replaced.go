package job

import (
	"context"
	"errors"
	"maps"
	"slices"

	"etcpve/agents/guest/conf"
	"etcpve/agents/kit/task"
	"etcpve/agents/storage"
	"etcpve/cfs/format/rules/trash"
)

// ReleaseClaims returns TrashClaimed as the handler of task.Options.
func ReleaseClaims(storages storage.Catalog) task.Handler {
	return func(ctx context.Context, _ task.Request, log *task.Log) error {
		return Job{Files: conf.Files{Tree: storages.Tree, Node: storages.Node}, Catalog: storages, Log: log}.TrashClaimed(ctx)
	}
}

// TrashClaimed is all that a task may do once it has lost its guest. The volumes that it has claimed
// and that no guest uses go to the trash, where the next guest with the VMID does not find them.
func (j Job) TrashClaimed(ctx context.Context) error {
	claims, err := j.Log.Claims()
	for _, volume := range slices.Sorted(maps.Keys(claims)) {
		err = errors.Join(err, j.trashIfUnused(ctx, volume))
	}
	return err
}

func (j Job) trashIfUnused(ctx context.Context, volume string) error {
	if _, err := j.Catalog.Locate(volume); err != nil || trash.OwnerOf(volume) == 0 {
		j.Log.Printf("'%s' may have been left behind", volume)
		return nil
	}
	if isNamed, err := j.Named(ctx, volume); isNamed || err != nil {
		return err
	}
	if isGone, err := j.IsGone(ctx, volume); isGone || err != nil {
		return err
	}
	if j.Log.IsRevoked() { // the guest still exists, and a disk move may have switched it to this copy
		j.Log.Warnf("volume '%s' stays in the trash until you delete it; it may have newer data than the guest's disk", volume)
		return j.Catalog.KeepInTrash(ctx, volume, j.User())
	}
	j.Log.Printf("volume '%s' goes to the trash", volume)
	return j.Catalog.AddToTrash(ctx, volume, j.User())
}
