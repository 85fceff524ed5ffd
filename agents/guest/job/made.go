package job

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strings"

	"etcpve/agents/guest/baseline"
	"etcpve/agents/guest/guestkit"
	"etcpve/agents/kit/guests/inventory"
	"etcpve/agents/kit/task"
	"etcpve/agents/storage"
	"etcpve/cfs/format/contenttype"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/rules/trash"
	"etcpve/cfs/format/upid"
	"etcpve/cfs/layout"
)

// What a task claims volumes for, in its file.
const (
	made      = "made"
	given     = "given"     // to another guest; the claim has the new name
	converted = "converted" // to a base, likewise
	doomed    = "doomed"    // to be removed once no configuration names it
)

// BegunKey is where a task notes that it has passed its checks: what follows is
// finished by a repair.
const BegunKey = "begun"

// Alloc makes a volume. Its name is in the file of the task before it is there.
func (j Job) Alloc(ctx context.Context, storageID string, r storage.Request) (string, error) {
	r.Chosen, r.Printf = j.claim(ctx, made, storageID), j.Log.Printf
	volume, err := j.Catalog.Alloc(ctx, storageID, r)
	if err != nil {
		return "", err
	}
	if err := baseline.ForgetVolume(ctx, j.Tree, r.VMID, volume.String()); err != nil {
		j.Log.Warnf("backups may compare '%s' with an earlier volume of that name: %s", volume, err)
	}
	return volume.String(), nil
}

// ReceiveVolume makes a volume out of a stream.
func (j Job) ReceiveVolume(ctx context.Context, volume string, s storage.Stream, rename bool, from io.Reader) (string, error) {
	claim := func(chosen storage.ID) error { return j.Log.Claim(made, chosen.String()) }
	now, err := j.Catalog.Import(ctx, volume, s, rename, claim, from)
	if err != nil {
		return "", err
	}
	return now.String(), nil
}

// CloneVolume makes a volume of a guest on top of a base.
func (j Job) CloneVolume(ctx context.Context, base string, vmid uint32, snapshot string) (string, error) {
	at, err := storage.ParseID(base)
	if err != nil {
		return "", err
	}
	volume, err := j.Catalog.Clone(ctx, base, storage.Request{VMID: vmid, Chosen: j.claim(ctx, made, at.Storage)}, snapshot)
	if err != nil {
		return "", err
	}
	return volume.String(), nil
}

// GiveVolume gives a volume to another guest, and returns its new name.
func (j Job) GiveVolume(ctx context.Context, volume string, to uint32) (string, error) {
	at, err := storage.ParseID(volume)
	if err != nil {
		return "", err
	}
	if err := j.CheckOwner(ctx, volume, storage.Delete); err != nil {
		return "", fmt.Errorf("can't move '%s' to another %s: %w", volume, guestkit.Noun(j.Kind), err)
	}
	now, err := j.Catalog.Rename(ctx, volume, storage.Request{VMID: to, Reserved: j.ReservedNames(ctx, to, at.Storage, ""), Chosen: j.claim(ctx, given, at.Storage)})
	if err != nil {
		return "", err
	}
	return now.String(), nil
}

// ConvertToBase makes a base of a volume, and returns its new name. It may be repeated.
func (j Job) ConvertToBase(ctx context.Context, volume string) (string, error) {
	at, err := storage.ParseID(volume)
	if err != nil {
		return "", err
	}
	file := strings.LastIndex(at.Name, "/") + 1
	base := storage.ID{Storage: at.Storage, Name: at.Name[:file] + baseNames.Replace(at.Name[file:])}
	if _, err := j.Catalog.Size(ctx, volume); errors.Is(err, os.ErrNotExist) {
		if _, err := j.Catalog.Size(ctx, base.String()); err == nil {
			return base.String(), nil
		}
	}
	if err := j.claim(ctx, converted, at.Storage)(base.Name); err != nil {
		return "", err
	}
	made, err := j.Catalog.CreateBase(ctx, volume)
	return made.String(), err
}

var baseNames = strings.NewReplacer("vm-", "base-", "subvol-", "basevol-")

// claim notes what a volume will be called on a storage.
func (j Job) claim(ctx context.Context, purpose, storageID string) func(name string) error {
	return func(name string) error {
		j.NoteEffect()
		return j.Tree.Retry(ctx, func() error { return j.Log.Claim(purpose, storage.ID{Storage: storageID, Name: name}.String()) })
	}
}

// Made returns the volumes that this task has made, or was about to make.
func (j Job) Made() ([]string, error) { return j.claimed(made) }

// Given returns the new name of the volume that this task gives away, "" if it did
// not come to that.
func (j Job) Given() (string, error) {
	all, err := j.claimed(given)
	if err != nil || len(all) == 0 {
		return "", err
	}
	return all[0], nil
}

// Doom notes volumes that are to be removed once no configuration names them, and
// Doomed returns them.
func (j Job) Doom(volumes []string) error { return j.Log.Claim(doomed, volumes...) }

// Doomed returns the volumes that are still to be removed.
func (j Job) Doomed() ([]string, error) { return j.claimed(doomed) }

// IsDoomed reports whether an unfinished task is going to remove a volume.
func IsDoomed(storages storage.Catalog, volume string) (bool, error) {
	claimant, err := storages.ClaimingTask(volume, doomed)
	return claimant != "", err
}

func (j Job) claimed(purpose string) ([]string, error) {
	claims, err := j.Log.Claims()
	maps.DeleteFunc(claims, func(_, other string) bool { return other != purpose })
	return slices.Sorted(maps.Keys(claims)), err
}

// Keep sets a parameter here and in the file of the task.
func (j Job) Keep(key, value string) error {
	j.Params[key] = value
	return j.Log.Keep(key, value)
}

// Discard removes the volumes this task made which no configuration names.
func (j Job) Discard(ctx context.Context) error {
	volumes, err := j.Made()
	j.removeDownload()
	err = errors.Join(err, j.cancelLiveImport(ctx))
	for _, volume := range volumes {
		err = errors.Join(err, j.Dismiss(ctx, volume))
	}
	return err
}

// Dismiss removes a volume that this task has claimed, unless it was taken from it or
// a configuration names it. With trash-days, one that the guest has given up goes to the trash.
func (j Job) Dismiss(ctx context.Context, volume string) error {
	claims, err := j.Log.Claims()
	if err != nil {
		return err
	}
	if claims[volume] == doomed { // it has the guest's data
		if kept, err := j.moveToTrash(ctx, volume); kept || err != nil {
			return err
		}
	}
	return j.Catalog.Discard(ctx, j.Log, volume, j.Named)
}

// User is who has asked for the task.
func (j Job) User() string {
	id, _ := upid.Parse(j.Log.UPID()) // work outside a task has none
	return id.User
}

func (j Job) moveToTrash(ctx context.Context, volume string) (kept bool, err error) {
	kept, err = j.Catalog.For(j.VMID).MoveToTrash(ctx, volume, j.User())
	if !kept && err == nil {
		kept, err = j.isOfDeletedGuest(volume)
	}
	if kept && err == nil {
		j.Log.Printf("volume '%s' is in the trash", volume)
	}
	return kept, err
}

// isOfDeletedGuest reports whether a guest in the trash needs a volume to return.
func (j Job) isOfDeletedGuest(volume string) (bool, error) {
	at, err := j.Catalog.Locate(volume)
	if err != nil {
		return false, nil // the removal deals with an unknown storage
	}
	entries, err := j.Catalog.InTrash(at)
	return slices.ContainsFunc(entries, func(e trash.Entry) bool { return e.Reason == trash.Removed || e.Reason == trash.Destroyed }), err
}

// Named reports whether a guest of the cluster names a volume, under whatever spelling, another
// guest has it open, or it is in the trash.
func (j Job) Named(ctx context.Context, volume string) (named bool, err error) {
	err = j.WhileMounted(ctx, func() error {
		users, err := j.Catalog.For(j.VMID).Users(ctx, volume)
		if named = users.Others || len(users.Own) > 0; named || err != nil {
			return err
		}
		at, err := j.Catalog.Locate(volume)
		if err != nil {
			return nil // no entry can list a volume of an unknown storage
		}
		entries, err := j.Catalog.InTrash(at)
		named = len(entries) > 0
		return err
	})
	return named, err
}

// CheckOwner refuses what the guest may not do to a volume, with storage.ErrNotOwner.
func (j Job) CheckOwner(ctx context.Context, volume string, act storage.Act) error {
	return j.WhileMounted(ctx, func() error { return j.Catalog.For(j.VMID).CheckOwner(ctx, volume, act) })
}

// IsGone reports whether a volume does not exist. Only an active storage can tell: the files of one
// that is not mounted are missing too.
func (j Job) IsGone(ctx context.Context, volume string) (bool, error) {
	_, err := j.Catalog.LookUp(ctx, volume)
	if errors.Is(err, storage.ErrNoVolume) {
		return true, nil
	}
	return false, err
}

// FreeOwn removes a volume that belongs to the guest alone and is there, or moves it to the trash.
func (j Job) FreeOwn(ctx context.Context, volume string) error {
	at, err := j.Catalog.Locate(volume)
	if err != nil || at.Volume.VMID != j.VMID || at.Volume.Content != storage.Images {
		return err
	}
	if isGone, err := j.IsGone(ctx, volume); err != nil || isGone {
		return err
	}
	if err := j.CheckOwner(ctx, volume, storage.Delete); err != nil {
		return err
	}
	if kept, err := j.moveToTrash(ctx, volume); kept || err != nil {
		return err
	}
	j.Log.Printf("removing volume '%s'", volume)
	return j.Catalog.Free(ctx, volume)
}

// Notes reports whether a parameter was not asked for, but is a note of the task.
func Notes(key string) bool { return key == BegunKey || key == copyingGuestKey || task.IsClaim(key) }

// Content is the content type under which storages keep and list the volumes of a kind of guest.
func Content(kind layout.Kind) string {
	if kind == layout.LXC {
		return storage.Rootdir
	}
	return storage.Images
}

// DiskContent is the content type that a storage must allow for the disks of a kind of guest.
func DiskContent(kind layout.Kind) string {
	if kind == layout.LXC {
		return storage.Rootdir
	}
	return contenttype.VMVolume
}

// MarkBackedUp has new volumes of a container backed up unless their lines say otherwise.
func (j Job) MarkBackedUp(ctx context.Context, vmid uint32, volumes ...string) error {
	return j.Tree.Retry(ctx, func() error { return inventory.MarkBackedUp(ctx, j.Tree, j.Kind, vmid, volumes...) })
}

// WithBackupDefaults returns settings of the task's guest as a backup sees them; see guest.WithBackupDefaults.
func (j Job) WithBackupDefaults(ctx context.Context, s *guest.Section) (stated *guest.Section, err error) {
	err = j.Tree.Retry(ctx, func() (err error) {
		stated, err = inventory.WithBackupDefaults(j.Tree, j.Kind, j.VMID, s)
		return err
	})
	return stated, err
}
