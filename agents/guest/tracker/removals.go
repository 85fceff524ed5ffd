package tracker

import (
	"context"
	"slices"
	"time"

	"etcpve/agents/guest/guestkit"
	"etcpve/agents/kit/guests/inventory"
	"etcpve/agents/storage"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/inventoryfile"
	"etcpve/cfs/format/rules/owned"
)

// NextCheck returns when to look for the data for which a save was overruled; ok is false if there is
// none. The file system has kept such keys because it cannot ask a storage. While a task has the guest's
// lock, its volumes may be in the middle of a change, so they wait.
func NextCheck(c *guest.Config, r inventory.Record, now time.Time) (next time.Time, ok bool) {
	if c.Main.Has("lock") && c.Main.Get("lock") != guestkit.LockSuspended {
		return next, false
	}
	for _, k := range r.Kept {
		if k.IsForData && k.IsCurrent(c, now) && (!ok || k.NextCheck().Before(next)) {
			next, ok = k.NextCheck(), true
		}
	}
	return next, ok
}

// HasKeysToCheck reports whether the time of NextCheck has come.
func HasKeysToCheck(c *guest.Config, r inventory.Record) bool {
	now := time.Now()
	next, ok := NextCheck(c, r, now)
	return ok && !next.After(now)
}

// obeyWhereDataIsGone gives each kept key the saved value if its data is gone and it has not changed since.
func (t Tracker) obeyWhereDataIsGone(ctx context.Context, c *guest.Config, r *inventory.Record) {
	if !HasKeysToCheck(c, *r) {
		return
	}
	var left []inventoryfile.Kept
	before := c.Clone()
	isVolume := func(k inventoryfile.Kept) bool { return guest.IsVolume(c.Kind, k.Key) }
	isOther := func(k inventoryfile.Kept) bool { return !isVolume(k) }
	// Volumes come first, because the data of the other keys is on those that stay.
	for _, k := range slices.Concat(slices.DeleteFunc(slices.Clone(r.Kept), isOther), slices.DeleteFunc(r.Kept, isVolume)) {
		isDue := k.IsForData && k.IsCurrent(before, time.Now())
		switch section := k.SectionIn(c); {
		case !isDue:
			left = append(left, k)
		case section == nil: // it has gone with its snapshot
		case !t.isDataGone(ctx, k, c) && !t.isMovedBack(ctx, k, c, *r):
			k.Checked = time.Now().Unix()
			left = append(left, k)
		case k.Key == "":
			c.RemoveSnapshot(k.Section)
		case k.Saved == "":
			section.Delete(k.Key)
		default:
			section.Set(k.Key, k.Saved)
		}
	}
	r.Kept = left
}

// A datum is a volume, or one of its snapshots.
type datum struct{ volume, snapshot string }

// dataOf returns the data for which a key or a section was kept.
func dataOf(k inventoryfile.Kept, c *guest.Config) (all []datum) {
	switch {
	case k.Key == "template":
		for _, volume := range owned.BaseVolumes(c) {
			all = append(all, datum{volume: volume})
		}
	case guest.IsVolume(c.Kind, k.Key):
		if v, err := guest.ParseVolume(c.Kind, k.Key, k.Value); err == nil {
			all = append(all, datum{volume: v.Volume})
		}
	case k.Key != "": // a key of saved memory, or the lock of a hibernation
		if state := k.SectionIn(c).Get("vmstate"); state != "" {
			all = append(all, datum{volume: state})
		}
	default:
		for _, m := range inventory.Mentions(c) {
			switch {
			case m.Snapshot != k.Section || m.Shares || guest.IsCloudInit(m.Volume):
			case m.Key == "vmstate":
				all = append(all, datum{volume: m.Volume})
			default:
				all = append(all, datum{m.Volume, k.Section})
			}
		}
	}
	return all
}

// isDataGone reports whether all data for which a key was kept is known to be gone.
func (t Tracker) isDataGone(ctx context.Context, k inventoryfile.Kept, c *guest.Config) bool {
	data := dataOf(k, c)
	if len(data) == 0 {
		return k.Key != "" // its volumes have left the file, whereas a snapshot may never have had a disk
	}
	return !slices.ContainsFunc(data, func(d datum) bool {
		// An attached disk that is missing is more likely on a storage that is not mounted.
		isAttached := !guest.IsVolume(c.Kind, k.Key) && inventory.Summarize(c).Volumes[d.volume].Attached
		return t.mayExist(ctx, d, isAttached)
	})
}

// isMovedBack reports whether the volume that a save has named exists again after a task deleted it,
// and its successor is missing. The successor's storage may then be empty, and yet be mounted.
func (t Tracker) isMovedBack(ctx context.Context, k inventoryfile.Kept, c *guest.Config, r inventory.Record) bool {
	saved, err := guest.ParseVolume(c.Kind, k.Key, k.Saved)
	if err != nil {
		return false
	}
	_, isRecorded := r.Volumes[saved.Volume]
	_, isNamed := inventory.Summarize(c).Volumes[saved.Volume]
	if isRecorded || isNamed || t.Catalog.IsInTrash(saved.Volume) { // an outdated copy, which was never deleted
		return false
	}
	if _, found, _ := t.lookUp(ctx, saved.Volume, sizeWait); !found {
		return false
	}
	return !slices.ContainsFunc(dataOf(k, c), func(successor datum) bool {
		_, found, err := t.lookUp(ctx, successor.volume, sizeWait)
		return found || err != nil
	})
}

func (t Tracker) mayExist(ctx context.Context, d datum, isAttached bool) bool {
	_, found, err := t.lookUp(ctx, d.volume, sizeWait)
	ctx, cancel := context.WithTimeout(ctx, sizeWait)
	defer cancel()
	switch {
	case err != nil:
		return true
	case !found:
		return isAttached || !t.hasOtherVolumes(ctx, d.volume)
	}
	return d.snapshot == "" || !t.Catalog.LacksSnapshot(ctx, d.volume, d.snapshot)
}

// hasOtherVolumes reports whether the storage of a missing volume has any. One that is not mounted looks empty.
func (t Tracker) hasOtherVolumes(ctx context.Context, volume string) bool {
	at, err := t.Catalog.Locate(volume)
	return err == nil && slices.ContainsFunc([]string{storage.Images, storage.Rootdir}, func(content string) bool {
		all, _ := t.Catalog.List(ctx, at.ID.Storage, content, 0) // a storage that fails, or is not for that content, has none
		return len(all) > 0
	})
}
