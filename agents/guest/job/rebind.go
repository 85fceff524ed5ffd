package job

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"etcpve/agents/kit/guests/inventory"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/layout"
)

// A Rebinding is a request for a new volume that means one which the guest has had.
type Rebinding struct {
	Section *guest.Section
	Wish    Wish
	Storage string // that is asked for
	Earlier guest.Volume
}

// Rebindable returns the requests of a configuration that mean a volume in the guest's record. A
// volume that the file names elsewhere, even as unused, is not meant: whoever wrote the request saw it.
func Rebindable(c *guest.Config, r inventory.Record) []Rebinding {
	bindings, _ := matchRequests(c, r)
	return bindings
}

// Relocations returns the requests that have replaced the line of a disk on another storage.
func Relocations(c *guest.Config, r inventory.Record) []Rebinding {
	_, relocations := matchRequests(c, r)
	return relocations
}

func matchRequests(c *guest.Config, r inventory.Record) (bindings, relocations []Rebinding) {
	var named map[string]inventory.Volume
	for _, s := range []*guest.Section{c.Main, c.Pending} {
		for _, key := range slices.Sorted(maps.Keys(VolumeRequests(c.Kind, s))) {
			w, err := ParseWish(c.Kind, key, s.Get(key))
			if err != nil || !w.isNew() && !w.asksCloudInit() {
				continue
			}
			if named == nil {
				named = inventory.Summarize(c).Volumes
			}
			id, _, _ := strings.Cut(w.Volume.Volume, ":")
			if old, found := earlierVolume(w, r.Earlier(key, id), named); found {
				bindings = append(bindings, Rebinding{s, w, id, old})
			} else if old, found = displacedDisk(c, r, w, named); found && strings.HasPrefix(old.Volume, id+":") {
				bindings = append(bindings, Rebinding{s, w, id, old})
			} else if found {
				relocations = append(relocations, Rebinding{s, w, id, old})
			}
		}
	}
	return bindings, relocations
}

func earlierVolume(w Wish, values []string, named map[string]inventory.Volume) (guest.Volume, bool) {
	for _, value := range values {
		old, err := guest.ParseVolume(w.Kind, w.Key, value)
		if err == nil && old.IsCloudInit() == w.asksCloudInit() && !named[old.Volume].Current {
			return old, true
		}
	}
	return guest.Volume{}, false
}

// displacedDisk returns the disk whose line a request for an empty one has replaced in the same save.
// That disk had the request's key, or else its number or its size on another bus, or its mount point.
func displacedDisk(c *guest.Config, r inventory.Record, w Wish, named map[string]inventory.Volume) (guest.Volume, bool) {
	_, size, _ := guest.NewVolume(w.Volume.Volume)
	if !w.isNew() || w.From != "" {
		return guest.Volume{}, false
	}
	for _, key := range append([]string{w.Key}, slices.Sorted(maps.Keys(r.Drives))...) {
		old, err := guest.ParseVolume(c.Kind, key, r.Drives[key])
		known := r.Volumes[old.Volume]
		if err != nil || !known.Attached || named[old.Volume].Current || old.IsCDROM() || inventory.NamedAfter(old.Volume) != c.VMID {
			continue
		}
		isAlike := isSameSlot(old, w.Volume) || c.Kind == layout.QEMU && known.Listed == RequestedBytes(c.Kind, size)
		if key == w.Key || !c.Main.Has(key) && isDataDisk(old) && isDataDisk(w.Volume) && isAlike {
			return old, true
		}
	}
	return guest.Volume{}, false
}

func isDataDisk(v guest.Volume) bool {
	return v.Bus != "efidisk" && v.Bus != "tpmstate" && v.Key != "rootfs"
}

// isSameSlot reports whether two drives have the same number, or two mount points the same path.
func isSameSlot(a, b guest.Volume) bool {
	if a.Kind == layout.LXC {
		return a.Options["mp"] == b.Options["mp"]
	}
	_, x, _ := guest.Series(a.Key)
	_, y, _ := guest.Series(b.Key)
	return x == y
}

// Refusal says why a relocation is not carried out, and what to do instead.
func (b Rebinding) Refusal(vmid uint32) string {
	command := map[layout.Kind]string{layout.QEMU: "qm disk move", layout.LXC: "pct move-volume"}[b.Earlier.Kind]
	return fmt.Sprintf("an empty disk on storage '%s' would replace '%s': to move the data, put the line back and run '%s %d %s %s'; for an empty disk, remove the old one first",
		b.Storage, b.Earlier.Volume, command, vmid, b.Earlier.Key, b.Storage)
}
