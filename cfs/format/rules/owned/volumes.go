package owned

import (
	"maps"
	"slices"
	"strings"

	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/inventoryfile"
	"etcpve/cfs/format/rules/trash"
	"etcpve/cfs/layout"
)

// attachedVolumes returns the volume of each drive and mount point, by key.
func attachedVolumes(kind layout.Kind, s *guest.Section) map[string]guest.Volume {
	all := map[string]guest.Volume{}
	for _, v := range guest.Volumes(kind, s) {
		all[v.Key] = v
	}
	return all
}

// listedVolumes returns the volumes that a configuration names outside of snapshots, apart from those under some keys.
func listedVolumes(c *guest.Config, except map[string]string) (all []string) {
	for _, v := range guest.Volumes(c.Kind, c.Main) {
		if except[v.Key] == "" {
			all = append(all, v.Volume)
		}
	}
	for _, v := range guest.Volumes(c.Kind, c.Pending) {
		all = append(all, v.Volume)
	}
	for _, key := range c.Main.Series("unused") {
		all = append(all, guest.BareVolume(c.Main.Get(key)))
	}
	return all
}

// BaseVolumes returns the volumes of a template on which linked clones can stand.
func BaseVolumes(c *guest.Config) []string {
	return slices.DeleteFunc(listedVolumes(c, nil), func(volume string) bool {
		file := volume[strings.LastIndexAny(volume, ":/")+1:]
		return !strings.HasPrefix(file, "base-") && !strings.HasPrefix(file, "basevol-")
	})
}

// followVolumes attaches the successor of each volume that a disk move, a restore or another task
// has replaced. A file that lists the successor too attaches the older volume on purpose,
// unless the successor was an unused volume when the file was current.
func (s *guestSave) followVolumes() {
	now, saved, successors := attachedVolumes(s.now.Kind, s.now.Main), attachedVolumes(s.now.Kind, s.result.Main), map[string]string{}
	for key, v := range saved {
		if _, _, isRequest := guest.NewVolume(v.Volume); !isRequest && now[key].Volume != v.Volume {
			successors[key] = s.successorOf(v, now)
		}
	}
	listed := listedVolumes(s.result, successors)
	for _, key := range slices.Sorted(maps.Keys(successors)) {
		v, successor := saved[key], successors[key]
		wasUnused := successor != "" && slices.Contains(s.record.Reattached, successor) && s.dropUnused(successor)
		if successor == "" || slices.Contains(listed, successor) && !wasUnused {
			continue
		}
		s.note(Kept{Key: key, IsForData: true}, "a save named '%s', but its successor '%s' stays attached; if the older volume still exists, %s attaches it",
			v.Volume, successor, s.command("set", "--"+key, v.Volume))
		v.Volume, listed = successor, append(listed, successor)
		if delete(v.Options, "format"); now[key].Volume == successor && now[key].Options["format"] != "" {
			v.Options["format"] = now[key].Options["format"]
		}
		s.result.Main.Set(key, v.String())
	}
}

// followReassignments leaves a disk with the guest to which a task has given it.
func (s *guestSave) followReassignments() {
	now, saved := attachedVolumes(s.now.Kind, s.now.Main), attachedVolumes(s.now.Kind, s.result.Main)
	for _, key := range slices.Sorted(maps.Keys(saved)) {
		v := saved[key]
		if _, isAttached := now[key]; isAttached || s.record.GivenAway[key] == 0 {
			continue
		}
		_, _, isRequest := guest.NewVolume(v.Volume)
		if isGone := trash.OwnerOf(v.Volume) == s.now.VMID && !slices.Contains(listedVolumes(s.now, nil), v.Volume); isRequest || isGone {
			s.result.Main.Delete(key)
			s.note(Kept{Key: key}, "this disk was given to guest %d, so the line was left out; %s adds another disk",
				s.record.GivenAway[key], s.command("set", "--"+key, v.Volume))
		}
	}
	for _, key := range slices.Sorted(maps.Keys(now)) {
		if !s.result.Main.Has(key) && slices.Contains(s.record.Received, key) && !slices.Contains(listedVolumes(s.result, nil), now[key].Volume) {
			s.keep(Kept{Key: key, IsForData: true}, "a save lacked this disk from another guest, which stays attached; %s detaches it", s.command("set", "--delete", key))
		}
	}
}

// keepEFIType keeps the layout of an EFI disk that a start has converted. The older firmware cannot read the disk.
func (s *guestSave) keepEFIType() {
	const key = "efidisk0"
	now, saved := attachedVolumes(s.now.Kind, s.now.Main)[key], attachedVolumes(s.now.Kind, s.result.Main)[key]
	if now.Options["efitype"] != "4m" || saved.Options["efitype"] == "4m" || saved.Volume != now.Volume {
		return
	}
	if _, _, isRequest := guest.NewVolume(now.Volume); isRequest {
		return
	}
	saved.Options["efitype"] = "4m"
	if delete(saved.Options, "size"); now.Options["size"] != "" {
		saved.Options["size"] = now.Options["size"]
	}
	s.result.Main.Set(key, saved.String())
	s.note(Kept{Key: key}, "a save lacked efitype=4m, which describes the disk's content and was kept; %s changes it", s.command("set", "--"+key, now.Volume+",efitype=2m"))
}

// dropUnused removes the line that lists a volume as unused, and reports whether there was one.
func (s *guestSave) dropUnused(volume string) bool {
	for _, key := range s.result.Main.Series("unused") {
		if guest.BareVolume(s.result.Main.Get(key)) == volume {
			s.result.Main.Delete(key)
			return true
		}
	}
	return false
}

// successorOf returns the volume of the guest that has replaced that of a line, or "".
func (s *guestSave) successorOf(v guest.Volume, now map[string]guest.Volume) string {
	successor := Successor(s.record, s.now.VMID, v)
	_, _, isRequested := guest.NewVolume(now[v.Key].Volume) // the agent is about to attach the successor again
	isNameReused := slices.ContainsFunc(slices.Collect(maps.Values(now)), func(other guest.Volume) bool { return other.Volume == v.Volume })
	if now[v.Key].Volume == successor || !isNameReused && (isRequested || slices.Contains(listedVolumes(s.now, nil), successor)) {
		return successor
	}
	return ""
}

// Successor returns the volume that has replaced that of a line according to a guest's record, or "".
func Successor(f inventoryfile.Facts, vmid uint32, v guest.Volume) string {
	if len(f.Replaced) > 0 {
		return f.Replaced[v.Volume]
	}
	// Agents of older releases do not note replacements. Their record still shows a disk that has
	// gone to another storage or has become a template's.
	storage, _, _ := v.Storage()
	made, _, _ := strings.Cut(f.Made[inventoryfile.MadeKey(v.Key, storage)], ",")
	isRenamed := !strings.HasPrefix(made, storage+":") || made == strings.Replace(v.Volume, "vm-", "base-", 1)
	if !isRenamed || made == v.Volume || trash.OwnerOf(v.Volume) != vmid {
		return ""
	}
	return made
}
