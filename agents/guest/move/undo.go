package move

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"etcpve/agents/guest/guestkit"
	"etcpve/agents/guest/holder"
	"etcpve/agents/kit/guests/replica"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/holding"
	"etcpve/cfs/format/rules/trash"
	"etcpve/cfs/format/user"
	"etcpve/cfs/format/view"
)

// undoWait is how long a repair that fails is repeated: what runs the guest may be busy. If the tree
// takes no changes, the task's agent repeats it later.
const undoWait = time.Minute

// persist undoes a migration, or completes one that cannot be undone any more.
func (j transfer) persist(ctx context.Context) error {
	for end := time.Now().Add(undoWait); ; time.Sleep(undoPoll) {
		err := j.repairMigrate(ctx)
		if err == nil {
			return nil
		}
		if time.Now().After(end) {
			return fmt.Errorf("cleanup of the migration failed: %w", err)
		}
		j.Log.Printf("cleanup of the migration is not complete yet: %s", err)
	}
}

// repairMigrate brings the guest and this node to where the guest belongs. It may
// be repeated.
func (j transfer) repairMigrate(ctx context.Context) error {
	node, c, err := j.where(ctx)
	if err != nil || j.Text(keySession) == "" { // without one, nothing was begun
		return err
	}
	switch isLost, err := j.Log.HasLost(ctx, j.VMID); {
	case err != nil:
		return err
	case isLost && node == j.Node: // a process or a lock is that of the new guest
		return j.trashLeftovers(ctx)
	case isLost:
		return j.cleanUpLate(ctx)
	case c == nil && j.Text(keyHanding) == "":
		return j.stayWithoutFile(ctx)
	case node == j.Text("target"):
		return j.leave(ctx, func() {})
	case node != j.Node:
		return j.cleanUpLate(ctx)
	case c.Main.Get("lock") != guestkit.LockMigrate:
		return nil
	}
	return j.stay(ctx)
}

// cleanUpLate cleans up after a guest that is gone or on a third node by now.
func (j transfer) cleanUpLate(ctx context.Context) error {
	if j.Text(keyHanding) == "" {
		return nil
	}
	if err := j.releaseGuest(ctx); err != nil {
		return err
	}
	return j.trashLeftovers(ctx)
}

// trashLeftovers does not free the disks that were copied, because nothing proves that their data is
// elsewhere. They go to the trash, where the next guest with the VMID does not find them.
func (j transfer) trashLeftovers(ctx context.Context) error {
	r, err := replica.Read(view.Of(j.Tree), j.VMID)
	if err != nil {
		return err
	}
	for _, volume := range slices.Sorted(maps.Keys(j.pairs())) {
		isLeftOver, err := j.isLeftOver(ctx, volume)
		if err != nil {
			return err
		}
		if !isLeftOver {
			continue
		}
		if mayBeCopy := r.Node != ""; mayBeCopy || trash.OwnerOf(volume) == 0 || guest.IsCloudInit(volume) {
			j.Log.Warnf("volume '%s' is kept on node '%s'", volume, j.Node)
			continue
		}
		j.Log.Printf("volume '%s' on node '%s' goes to the trash", volume, j.Node)
		if err := j.Catalog.AddToTrash(ctx, volume, user.Root); err != nil {
			return err
		}
	}
	return nil
}

// stayWithoutFile lets a guest go on whose file was removed during its live migration. Only the
// holder's record can then tell that the other node has not got it.
func (j transfer) stayWithoutFile(ctx context.Context) error {
	ran := j.Text(keyRan)
	if ran == "" || Restarts(j.Job) {
		return nil
	}
	running, err := j.Running(ctx, j.VMID)
	if err != nil || !running {
		return err
	}
	held, err := holding.Read(view.Of(j.Tree), j.VMID)
	if err != nil || held.Node != j.Node || held.RunsAs != 0 {
		return err
	}
	// The write proves that no hand-over is still on its way through the log.
	if err := j.updateHolder(ctx, func(*holding.Record) {}); err != nil {
		return err
	}
	return j.guests.Stay(ctx, j.Job, ran == "1")
}

// stay lets the guest go on here as before.
func (j transfer) stay(ctx context.Context) error {
	running, err := j.Running(ctx, j.VMID)
	if err != nil {
		return err
	}
	// The write proves that no hand-over is still on its way through the log.
	err = j.updateHolder(ctx, func(r *holding.Record) {
		if r.Node != "" && !running && Restarts(j.Job) && j.Text(keyRan) != "" {
			r.State = holding.Restart
		}
	})
	if err != nil {
		return err
	}
	for _, volume := range j.words(keyAhead) {
		j.dropAhead(ctx, volume)
	}
	if Restarts(j.Job) && j.Text(keyRan) != "" {
		if err := j.RestorePower(ctx, formerState(j.Text(keyRan))); err != nil {
			return err
		}
	} else if ran := j.Text(keyRan); running && ran != "" {
		if err := j.guests.Stay(ctx, j.Job, ran == "1"); err != nil {
			return err
		}
	}
	return j.Edit(ctx, j.VMID, func(c *guest.Config) error {
		c.Unlock(guestkit.LockMigrate)
		return nil
	})
}

// pairs are the volumes that were copied, with their copies.
func (j transfer) pairs() map[string]string {
	pairs, all := map[string]string{}, j.words(keyMoved)
	for i := 0; i+1 < len(all); i += 2 {
		pairs[all[i]] = all[i+1]
	}
	return pairs
}

// leave cleans up this node after the hand-over. It calls released once no process of this node has the guest's
// volumes open; freeing the old ones may take long. Only the target's task unlocks the guest: it has the operation
// lock there, whereas a "lock" line that this task finds may be that of the next migration.
func (j transfer) leave(ctx context.Context, released func()) error {
	if err := j.releaseGuest(ctx); err != nil {
		return err
	}
	released()
	return j.freeOldVolumes(ctx)
}

// freeOldVolumes removes the volumes that a migrated guest has left on this node.
func (j transfer) freeOldVolumes(ctx context.Context) error {
	r, err := replica.Read(view.Of(j.Tree), j.VMID)
	if err != nil {
		return err
	}
	var old []string
	for volume := range j.pairs() {
		if !slices.Contains(r.Copies[j.Node].Volumes(), volume) { // else it is the copy now
			old = append(old, volume)
		}
	}
	if err := j.free(ctx, old); err != nil {
		j.Log.Warnf("%s", err)
	}
	return nil
}

// releaseGuest ends the process that a migrated guest has left here, and removes a holder record that names this node.
func (j transfer) releaseGuest(ctx context.Context) error {
	if err := j.guests.Discard(ctx, j.VMID); err != nil {
		return err
	}
	return holder.Release(ctx, j.Tree, j.VMID, j.Node)
}
