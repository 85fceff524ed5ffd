package storage

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"etcpve/agents/kit/method"
	"etcpve/agents/storage/series"
)

// A Can reports whether a user has a privilege at a path of the access tree,
// such as /storage/local.
type Can func(path, privilege string) bool

// CheckUse refuses the use of a volume or path that a user asked for, for guest
// vmid (0 for none) and as a content type ("" for any). A path may be anywhere
// on the node: it is for root alone.
func CheckUse(text string, parse func(name string) (Volume, error), content string, vmid uint32, root bool, can Can) error {
	id, err := ParseID(text)
	if err != nil {
		if root {
			return nil
		}
		return errors.New("only root can pass arbitrary filesystem paths")
	}
	v, err := parse(id.Name)
	if err != nil {
		return err
	}
	// Images serve as root directories too: a storage does not tell them apart.
	if content != "" && content != v.Content && !(content == Rootdir && v.Content == Images) {
		return fmt.Errorf("unable to use volume %s - content type needs to be '%s'", id, content)
	}
	if !accessible(id, v, vmid, can) {
		return fmt.Errorf("missing privileges to access %s", id)
	}
	return nil
}

func accessible(id ID, v Volume, vmid uint32, can Can) bool {
	storage := "/storage/" + id.Storage
	owner := fmt.Sprintf("/vms/%d", v.VMID)
	if can(storage, "Datastore.Allocate") {
		return true
	}
	switch v.Content {
	case ISO, Vztmpl, Import:
		return can(storage, "Datastore.AllocateSpace") || can(storage, "Datastore.Audit")
	}
	switch {
	case v.VMID == 0:
		return false
	case v.VMID == vmid:
		return true
	case v.Content == Backup:
		return can(storage, "Datastore.AllocateSpace") && can(owner, "VM.Backup")
	case v.Content == Images || v.Content == Rootdir:
		return can(storage, "Datastore.Audit") && can(owner, "VM.Config.Disk")
	}
	return false
}

// ForAccess returns the volume as CheckUse has to see it. One in the trash has no owner: rights on
// its VMID are those of another guest. Nor has the backup of a former guest, except for a caller
// who may back up all guests.
func (at Located) ForAccess(can Can) Volume {
	if at.catalog == nil {
		return at.Volume
	}
	isByVMID := at.Volume.Content == Backup && at.Volume.VMID != 0 && !can("/storage/"+at.ID.Storage, "Datastore.Allocate") && !can("/vms", "VM.Backup")
	if at.catalog.isDeleted(at) || isByVMID && at.isOfFormerGuest() {
		at.Volume.VMID = 0
	}
	return at.Volume
}

// isOfFormerGuest reports whether a backup is not of the guest that has its VMID now, or may not be.
func (at Located) isOfFormerGuest() bool {
	i, e1 := at.ListedBackup(context.Background()) // a listing has its own timeout
	present, e2 := series.Present(at.catalog.Tree, at.Volume.VMID)
	isForeign := i.Name != "" && !present.Owns(i.Series, i.Created)
	return e1 != nil || e2 != nil || isForeign
}

// ListedBackup returns a backup as its storage lists it. It is zero if the backup does not exist.
func (at Located) ListedBackup(ctx context.Context) (Info, error) {
	if at.Listed != nil {
		return *at.Listed, nil
	}
	all, err := at.catalog.List(ctx, at.ID.Storage, Backup, at.Volume.VMID)
	if i := slices.IndexFunc(all, func(i Info) bool { return i.Name == at.Volume.Name }); i >= 0 {
		return all[i], err
	}
	return Info{}, err
}

// Usable refuses callers who may not use a volume.
func (at Located) Usable(c *method.Call) error {
	can := func(path, privilege string) bool { return c.Can(path, privilege) }
	parse := func(string) (Volume, error) {
		// ForAccess reads the trash and the guest's record, which matters only if the owner decides.
		ownerless := at.Volume
		ownerless.VMID = 0
		if accessible(at.ID, ownerless, 0, can) || !accessible(at.ID, at.Volume, 0, can) {
			return ownerless, nil
		}
		return at.ForAccess(can), nil
	}
	return method.Forbid(CheckUse(at.ID.String(), parse, "", 0, c.Root(), can))
}
