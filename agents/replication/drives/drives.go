// Package drives decides which drives of a guest are replicated, and rewrites the configuration of a
// guest that runs from a copy. It touches no volume.
package drives

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"etcpve/agents/kit/guests/replica"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/holding"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/format/section"
)

// A Selection is what a job copies of a guest.
type Selection struct {
	Drives  []guest.Volume // sorted by volume, each volume once
	Omitted []string       // what the copy will lack, each with the reason
}

// drivesOf returns the drives, mount points and unused volumes of a section.
func drivesOf(c *guest.Config, s *guest.Section) []guest.Volume {
	all := guest.Volumes(c.Kind, s)
	for _, key := range s.Series("unused") {
		all = append(all, guest.Volume{Kind: c.Kind, Key: key, Bus: "unused", Volume: guest.BareVolume(s.Get(key))})
	}
	return all
}

// isLocal reports whether a drive is a volume of the guest that only its node has.
func isLocal(v guest.Volume, storages *section.Document) bool {
	return holding.IsLocal(v.Volume, storages) && (!v.IsCDROM() || v.IsCloudInit()) && !strings.HasSuffix(v.Volume, ":cloudinit") &&
		!schema.IsTrue(v.Options["shared"], false)
}

// CheckStorages refuses a guest with a disk on a storage that is not defined. Nothing tells whether that
// disk is local, and taking it for shared would drop it from the copy.
func CheckStorages(c *guest.Config, storages *section.Document) error {
	for _, v := range drivesOf(c, c.Main) {
		id, _, onStorage := v.Storage()
		if _, defined := storages.Section(id); onStorage && !defined && id != "local" && !v.IsCDROM() && schema.IsTrue(v.Options["replicate"], true) {
			return fmt.Errorf("%s (%s): storage '%s' does not exist", v.Key, v.Volume, id)
		}
	}
	return nil
}

// LineOf returns the value of a drive's key with another volume.
func LineOf(v guest.Volume, volume string) string {
	if v.Bus == "unused" {
		return volume
	}
	if volume != v.Volume {
		v.Volume, v.Options = volume, maps.Clone(v.Options)
		delete(v.Options, "format") // the name tells
	}
	return v.String()
}

// Select returns the volumes of a guest that are replicated. It fails for one that cannot be, unless
// that has replicate=0. check refuses the volumes that the node's storages cannot copy.
func Select(c *guest.Config, storages *section.Document, check func(volume string) error) (s Selection, err error) {
	keys := map[string]string{}
	for _, v := range drivesOf(c, c.Main) {
		path := strings.HasPrefix(v.Volume, "/") && !v.IsCDROM() && !schema.IsTrue(v.Options["shared"], false)
		switch {
		case !path && !isLocal(v, storages):
			continue
		case !schema.IsTrue(v.Options["replicate"], true):
			s.Omitted = append(s.Omitted, fmt.Sprintf("%s (%s): replicate=0", v.Key, v.Volume))
			continue
		case path:
			err = errors.New("it is a path of the node, not a volume on a storage")
		case keys[v.Volume] != "":
			err = fmt.Errorf("it is also used as %s", keys[v.Volume])
		default:
			err = check(v.Volume)
		}
		if err != nil && v.Bus == "unused" {
			s.Omitted, err = append(s.Omitted, fmt.Sprintf("%s (%s): %s", v.Key, v.Volume, err)), nil
			continue
		}
		if err != nil {
			return s, fmt.Errorf("cannot replicate %s (%s): %w; set replicate=0 to leave it out", v.Key, v.Volume, err)
		}
		keys[v.Volume], s.Drives = v.Key, append(s.Drives, v)
	}
	slices.SortFunc(s.Drives, func(a, b guest.Volume) int { return strings.Compare(a.Volume, b.Volume) })
	for _, v := range drivesOf(c, c.Pending) {
		if isLocal(v, storages) && keys[v.Volume] == "" {
			s.Omitted = append(s.Omitted, fmt.Sprintf("%s (%s): it is a pending change", v.Key, v.Volume))
		}
	}
	if state := c.Main.Get("vmstate"); holding.IsLocal(state, storages) {
		s.Omitted = append(s.Omitted, fmt.Sprintf("vmstate (%s): saved memory is not replicated", state))
	}
	return s, nil
}

// LostSnapshots returns the snapshots of a guest that need something of its node which a copy lacks.
func LostSnapshots(c *guest.Config, storages *section.Document, has func(volume, snapshot string) bool) (names []string) {
	for _, name := range slices.Sorted(maps.Keys(c.Snapshots)) {
		s := c.Snapshots[name]
		if holding.IsLocal(s.Get("vmstate"), storages) || slices.ContainsFunc(drivesOf(c, s), func(v guest.Volume) bool {
			return isLocal(v, storages) && v.Bus != "unused" && !v.IsCDROM() && !has(v.Volume, name)
		}) {
			names = append(names, name)
		}
	}
	return names
}

// LocalDisks returns the volumes of a configuration that only its node has, by key.
func LocalDisks(c *guest.Config, storages *section.Document) map[string]replica.Disk {
	disks := map[string]replica.Disk{}
	for _, v := range drivesOf(c, c.Main) {
		if isLocal(v, storages) {
			disks[v.Key] = replica.Disk{Volume: v.Volume, Line: c.Main.Get(v.Key)}
		}
	}
	return disks
}

// Uncopied returns the key of a drive that a run would copy and that a copy lacks; "" if there is none.
func Uncopied(c *guest.Config, storages *section.Document, own replica.Copy) string {
	s, _ := Select(c, storages, func(string) error { return nil }) // a run reports the error
	for _, v := range s.Drives {
		isCopied := own.DiskOf(v.Volume).Source == v.Volume
		wasRefused := v.Bus == "unused" && slices.ContainsFunc(own.Omitted, func(text string) bool { return strings.HasPrefix(text, v.Key+" ("+v.Volume+"): ") })
		if !isCopied && !wasRefused {
			return v.Key
		}
	}
	return ""
}

// AwaitsAllocation reports whether a guest's file asks for a volume that does not exist yet, as in "scsi0: local:32".
func AwaitsAllocation(c *guest.Config) bool {
	return slices.ContainsFunc(guest.Volumes(c.Kind, c.Main), func(v guest.Volume) bool {
		_, _, isNew := guest.NewVolume(v.Volume)
		return isNew
	})
}

// WithoutSharing returns the storages as if all were local: another cluster has none of them.
func WithoutSharing(storages *section.Document) *section.Document {
	local := &section.Document{}
	for _, s := range storages.Sections {
		local.Sections = append(local.Sections, section.Section{Type: "dir", ID: s.ID})
	}
	return local
}
