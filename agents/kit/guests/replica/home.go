package replica

import (
	"maps"
	"slices"
	"strings"
)

// A Home is what a guest had on a node when it last ran there, and gets again when it returns.
type Home struct {
	Storages map[string]string `json:"storages,omitempty"` // of its disks, by key

	// Stranded has, by key, the drives that a takeover removed because the copy lacked them.
	Stranded map[string]Disk `json:"stranded,omitempty"`
}

// HomeOf returns the Home of a guest that leaves disks on a node.
func HomeOf(disks map[string]Disk) Home {
	h := Home{Storages: map[string]string{}}
	for key, d := range disks {
		h.Storages[key], _, _ = strings.Cut(d.Volume, ":")
	}
	return h
}

// firstStorage is the target-storage of a job that leads back to the node of the copy; "" if unknown.
func (c Copy) firstStorage() (id string) {
	if len(c.Home.Storages) > 0 {
		return slices.Min(slices.Collect(maps.Values(c.Home.Storages)))
	}
	if volumes := c.Volumes(); len(volumes) > 0 {
		id, _, _ = strings.Cut(volumes[0], ":")
	}
	return id
}

// ForDisk returns the job with the storage that one disk has in its copy. A job that leads back to the
// guest's former node leaves each disk on its former storage, until somebody changes target-storage.
func (j Job) ForDisk(key string, c Copy) Job {
	if former := c.Home.Storages[key]; former != "" && j.Storage == c.firstStorage() {
		j.Storage = former
	}
	return j
}

// Stranded returns the drives of a guest that still wait for it on a node, by key.
func (r Record) Stranded(node string) map[string]Disk {
	waiting := maps.Clone(r.Copies[node].Home.Stranded)
	maps.DeleteFunc(waiting, func(_ string, d Disk) bool { return !slices.Contains(r.Kept[node], d.Volume) })
	return waiting
}
