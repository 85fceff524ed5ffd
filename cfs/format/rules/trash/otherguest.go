package trash

import (
	"iter"
	"slices"
	"strings"

	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/holding"
	"etcpve/cfs/layout"
)

// A knownGuest is a guest in the trash or an existing one, whose entry has only the field Guest.
type knownGuest struct{ Entry }

func existingGuest(g layout.Guest) knownGuest { return knownGuest{Entry{Guest: g}} }

func (g knownGuest) isDeleted() bool { return g.Name != "" }

func (g knownGuest) configPath() string {
	if g.isDeleted() {
		return g.ConfigPath()
	}
	return g.Path()
}

// knownGuests yields the existing guests, and then those in the trash. It skips what it cannot
// read, because another guest's damaged entry must not prevent a save.
func (b Bin) knownGuests() iter.Seq[knownGuest] {
	return func(yield func(knownGuest) bool) {
		guests, _ := b.View.Guests()
		for _, g := range guests {
			if !yield(existingGuest(g)) {
				return
			}
		}
		vmids, _ := b.VMIDs()
		for _, vmid := range vmids {
			entries, _ := b.Entries(vmid)
			for _, e := range slices.Backward(entries) {
				if !yield(knownGuest{e}) {
					return
				}
			}
		}
	}
}

// A replacement is an arrival over the file of a guest.
type replacement struct {
	Arrival
	was, is  *guest.Config
	likeness Likeness
	added    []string // the disks that only the new file names
	kept     []string // those that both files have under the same key
}

// An otherGuest is a guest whose file replaces that of another guest.
type otherGuest struct {
	knownGuest
	isRestored bool // it looks like a restored backup of the replaced guest, and has no other users
}

// findOtherGuests returns each guest whose file an arrival may be, unless it is that of the guest
// with the content current or an edited copy of it.
func (b Bin) findOtherGuests(a Arrival, current []byte) (others []otherGuest) {
	if a.From == "" && !addsVolumeLine(a, current) {
		return nil
	}
	r := newReplacement(a, current)
	isEmpty := isPlaceholder(r.was) && !r.was.Main.Has("lock")
	if isEmpty || r.isEditedCopy() {
		return nil
	}
	for _, g := range b.findSources(r) {
		others = append(others, otherGuest{g, r.mayBeRestored() && !b.hasOtherUsers(g, existingGuest(a.Guest))})
	}
	return others
}

// addsVolumeLine spares most saves the parsing.
func addsVolumeLine(a Arrival, current []byte) bool {
	settings, _, _ := strings.Cut(strings.TrimPrefix(string(a.Config), "\ufeff"), "\n[")
	return guest.LacksLine(string(current), settings, func(key string) bool { return isDiskKey(a.Kind, key) })
}

func newReplacement(a Arrival, current []byte) replacement {
	r := replacement{Arrival: a}
	r.was, _ = guest.Parse(a.Kind, a.VMID, string(current)) // the syntax is checked elsewhere
	r.is, _ = guest.Parse(a.Kind, a.VMID, string(a.Config))
	r.likeness = Compare(r.was, r.is)
	had := volumesOf(r.was)
	before := disksOf(r.was)
	for key, volume := range disksOf(r.is) {
		if !slices.Contains(had, volume) {
			r.added = append(r.added, volume)
		} else if before[key] == volume {
			r.kept = append(r.kept, volume)
		}
	}
	return r
}

func isDiskKey(kind layout.Kind, key string) bool {
	return guest.IsVolume(kind, key) || strings.HasPrefix(key, "unused")
}

// disksOf returns a guest's existing volumes, devices and directories by key, with the unused ones.
func disksOf(c *guest.Config) map[string]string {
	disks := map[string]string{}
	for _, v := range guest.Volumes(c.Kind, c.Main) {
		if _, _, isRequest := guest.NewVolume(v.Volume); !isRequest && !v.IsCDROM() {
			disks[v.Key] = v.Volume
		}
	}
	for _, key := range c.Main.Series("unused") {
		disks[key] = guest.BareVolume(c.Main.Get(key))
	}
	return disks
}

// isEditedCopy reports whether the new file resembles the replaced one and brings no other disks.
func (r replacement) isEditedCopy() bool {
	sharesDisk := r.likeness != Unrelated && len(r.kept) > 0
	return len(r.added) == 0 && (sharesDisk || r.likeness >= SameName)
}

// mayBeRestored reports whether the new file looks like that of a restored backup of the guest. A guest
// that began as a copy of the file may still have the UUID, so the name has to match too.
func (r replacement) mayBeRestored() bool {
	return r.likeness >= SameName && NameOf(r.was.Main) == NameOf(r.is.Main)
}

// findSources returns the guest whose file is renamed, or all whose file may have been copied.
func (b Bin) findSources(r replacement) (sources []knownGuest) {
	if from, isGuest := layout.GuestOf(r.From); isGuest {
		if from.VMID == r.VMID {
			return nil
		}
		return []knownGuest{existingGuest(from)}
	}
	hasOwnIdentity := r.likeness == SameAddress && len(r.kept) > 0 && r.changesOnlyDisks() // which spares a new disk the search
	if r.From == "" && (len(r.added) == 0 || hasOwnIdentity) {
		return nil
	}
	for g := range b.knownGuests() {
		switch {
		case g.MovedTo == r.VMID || g.configPath() == r.Path(): // it is the guest that is replaced
		case g.configPath() == r.From:
			return []knownGuest{g}
		case b.mayBeCopyOf(g, r):
			sources = append(sources, g)
		}
	}
	return sources
}

// mayBeCopyOf reports whether the new file adds a disk of a guest and is rather that guest's file than an edit.
func (b Bin) mayBeCopyOf(g knownGuest, r replacement) bool {
	text, _ := b.View.Text(g.configPath()) // a guest without a file cannot be recognised
	if !slices.ContainsFunc(r.added, func(volume string) bool { return strings.Contains(text, volume) }) {
		return false
	}
	c, _ := guest.Parse(g.Kind, g.VMID, text)
	named := slices.DeleteFunc(volumesOf(c), func(volume string) bool { return b.isNameReused(volume, g, r.Guest) })
	return r.takesDiskOf(named) && r.resembles(c)
}

// isNameReused reports whether the name of a guest's volume means another volume for the guest
// that has the VMID in that name: the old one was freed, or is on another node.
func (b Bin) isNameReused(volume string, g knownGuest, present layout.Guest) bool {
	if OwnerOf(volume) != present.VMID {
		return false
	}
	if g.isDeleted() && !g.hasVolume(volume, "") {
		return true
	}
	storages, err := b.View.Storages()
	return err == nil && g.Node != present.Node && holding.IsLocal(volume, storages)
}

// takesDiskOf reports whether the new file adds one of a guest's disks. A device or a directory does not
// count in a new guest or beside new volumes, because a clone or a restore of that guest has it too.
func (r replacement) takesDiskOf(disks []string) bool {
	mayBeClone := isPlaceholder(r.was) || !isSubset(OwnVolumes(r.is), disks)
	return slices.ContainsFunc(r.added, func(volume string) bool {
		return slices.Contains(disks, volume) && (OwnerOf(volume) != 0 || !mayBeClone)
	})
}

// resembles reports whether the new file, which has a disk of another configuration, stems from that
// one. It does unless something ties it to the replaced file.
func (r replacement) resembles(other *guest.Config) bool {
	likeness := Compare(other, r.is)
	switch {
	case len(changedKeys(other, r.is)) == 0, likeness == SameAddress && r.likeness == Unrelated:
		return true
	case isPlaceholder(r.was), r.changesOnlyDisks(), !isSubset(r.kept, volumesOf(other)):
		return false
	case likeness > r.likeness:
		return true
	case r.likeness >= SameName:
		return likeness == r.likeness && NameOf(other.Main) == NameOf(r.is.Main)
	}
	return true
}

func (r replacement) changesOnlyDisks() bool {
	return !slices.ContainsFunc(changedKeys(r.was, r.is), func(key string) bool {
		return !isDiskKey(r.Kind, key) && key != "boot"
	})
}

// changedKeys returns the settings in which two configurations differ; a key may appear twice.
func changedKeys(a, b *guest.Config) []string {
	return slices.DeleteFunc(slices.Concat(a.Main.Keys(), b.Main.Keys()), func(key string) bool { return a.Main.Get(key) == b.Main.Get(key) })
}

func isSubset(part, whole []string) bool {
	return !slices.ContainsFunc(part, func(s string) bool { return !slices.Contains(whole, s) })
}
