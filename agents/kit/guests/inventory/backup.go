package inventory

import (
	"context"

	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/inventoryfile"
	"etcpve/cfs/layout"
	"etcpve/cfs/layout/pvefs"
)

// IsBackedUp reports whether a container's volume is backed up if its line lacks the key backup. Volumes
// get that mark when they are created, so those of Proxmox VE and of older releases have none.
func (r Record) IsBackedUp(volume string) bool {
	return r.Identity[inventoryfile.BackupKey(volume)] != ""
}

func (r *Record) markBackedUp(volume string) { r.Identity[inventoryfile.BackupKey(volume)] = "1" }

// MarkBackedUp gives volumes of a container the mark that IsBackedUp reads. It does nothing for a VM, whose disks need none.
func MarkBackedUp(ctx context.Context, tree pvefs.Tree, kind layout.Kind, vmid uint32, volumes ...string) error {
	if kind != layout.LXC || len(volumes) == 0 {
		return nil
	}
	return Update(ctx, tree, vmid, func(r *Record) {
		for _, volume := range volumes {
			r.markBackedUp(volume)
		}
	})
}

// WithBackupDefaults is guest.WithBackupDefaults with the marks in the record of a VMID.
func WithBackupDefaults(tree pvefs.Tree, kind layout.Kind, vmid uint32, s *guest.Section) (*guest.Section, error) {
	if kind != layout.LXC {
		return s, nil
	}
	r, err := Load(tree, vmid)
	if err != nil {
		return nil, err
	}
	return guest.WithBackupDefaults(kind, s, r.IsBackedUp), nil
}

// FollowBackupMarks passes the mark of a volume to an unknown one that an editor has put in its place, such as a copy.
func (r *Record) FollowBackupMarks(now Summary) {
	for key, value := range now.Drives {
		if _, isKnown := r.Volumes[VolumeOf(value)]; !isKnown && r.IsBackedUp(VolumeOf(r.Drives[key])) {
			r.markBackedUp(VolumeOf(value))
		}
	}
}

// passBackupMarks passes the mark of a volume to its copy or new name, as after a move, a migration or a rollback.
// Two volumes that the guest has before and after a change have only swapped places, and keep their own marks.
func (r *Record) passBackupMarks(before, after Summary) {
	var successors []string
	follow := func(old, volume string) {
		_, isKnown := before.Volumes[volume]
		_, stays := after.Volumes[old]
		isSwap := isKnown && stays
		if volume != "" && r.IsBackedUp(old) && !isSwap {
			successors = append(successors, volume)
		}
	}
	for key, value := range before.Drives {
		follow(VolumeOf(value), VolumeOf(after.Drives[key]))
	}
	for at, old := range before.inactive {
		follow(old, after.inactive[at])
	}
	for _, volume := range successors {
		r.markBackedUp(volume)
	}
}
