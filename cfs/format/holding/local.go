package holding

import (
	"maps"
	"slices"
	"strings"

	"etcpve/cfs/format/definitions"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/format/section"
	"etcpve/cfs/layout"
)

// taskLocks are the values of "lock" that a task removes again on the node where it has set them.
var taskLocks = []string{"backup", "disk", "fstrim", "rollback", "snapshot", "snapshot-delete", "suspending"}

// IsBound reports whether a stopped guest needs more than its file to change nodes: it has volumes
// on a storage that is not shared, or a task works on it.
func IsBound(c *guest.Config, storages *section.Document) bool {
	return slices.Contains(taskLocks, c.Main.Get("lock")) || HasLocalVolumes(c, storages)
}

// HasLocalVolumes reports whether a guest has volumes on a storage that is not shared.
func HasLocalVolumes(c *guest.Config, storages *section.Document) bool {
	return len(LocalVolumes(c, storages)) > 0
}

// LocalVolumes returns the volumes of a guest and its snapshots on storages that are not shared, sorted.
func LocalVolumes(c *guest.Config, storages *section.Document) []string {
	return localVolumes(c, storages, true)
}

// LocalVolumesInUse is LocalVolumes without those that only an unusedN line names.
func LocalVolumesInUse(c *guest.Config, storages *section.Document) []string {
	return localVolumes(c, storages, false)
}

func localVolumes(c *guest.Config, storages *section.Document, withUnused bool) (local []string) {
	for _, s := range append(slices.Collect(maps.Values(c.Snapshots)), c.Main, c.Pending) {
		ids := []string{s.Get("vmstate")}
		for _, key := range s.Series("unused") {
			if withUnused {
				ids = append(ids, guest.BareVolume(s.Get(key)))
			}
		}
		for _, v := range guest.Volumes(c.Kind, s) {
			if (!v.IsCDROM() || v.IsCloudInit()) && !schema.IsTrue(v.Options["shared"], false) {
				ids = append(ids, v.Volume)
			}
		}
		local = append(local, slices.DeleteFunc(ids, func(id string) bool { return !IsLocal(id, storages) })...)
	}
	slices.Sort(local)
	return slices.Compact(local)
}

// IsLocal reports whether a volume is only on the node that has it.
func IsLocal(volume string, storages *section.Document) bool {
	id, _, onStorage := guest.Volume{Volume: volume}.Storage()
	if _, _, unmade := guest.NewVolume(volume); !onStorage || unmade {
		return false
	}
	for _, s := range storages.Sections {
		if s.ID == id {
			return !definitions.IsSharedStorage(s.Type, slices.ContainsFunc(s.Entries, func(e section.Entry) bool {
				return e.Key == "shared" && schema.IsTrue(e.Value, true)
			}))
		}
	}
	return id == "local" // which exists without a section
}

// LocalPaths returns the disks, bind mounts and device mounts that name a path of the node and are not
// marked as shared. Another node may have other data at the same path.
func LocalPaths(kind layout.Kind, s *guest.Section) []guest.Volume {
	return slices.DeleteFunc(guest.Volumes(kind, s), func(v guest.Volume) bool {
		return !strings.HasPrefix(v.Volume, "/") || v.IsCDROM() || schema.IsTrue(v.Options["shared"], false)
	})
}
