package trash

import (
	"bytes"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"

	"etcpve/cfs/format/guest"
	"etcpve/cfs/layout"
)

// CheckReplacement returns an error if an arrival puts the file of one guest over that of another,
// and the two differ in who can reach them. Access goes by VMID, so a mistyped VMID would give the
// guest to the other guest's users. current is the content that the arrival replaces.
func (b Bin) CheckReplacement(a Arrival, current []byte) error {
	other, found := b.findOtherGuest(a, current)
	if !found {
		return nil
	}
	if other.VMID == a.VMID {
		return fmt.Errorf("this is the file of an earlier guest %d, which is in the trash as %s; "+
			"to restore it, first remove or rename the file of the present guest in a change of its own", a.VMID, other.Name)
	}
	ofOther, e1 := b.accessOf(other)
	ofReplaced, e2 := b.accessOf(existingGuest(a.Guest))
	if err := errors.Join(e1, e2); err != nil {
		return err
	}
	if difference := ofOther.differenceFrom(ofReplaced); difference != "" {
		return fmt.Errorf("the file of guest %d must not replace that of guest %d, because their %s differ; "+
			"to give it that VMID, first remove the file of guest %[2]d in a change of its own", other.VMID, a.VMID, difference)
	}
	return nil
}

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
	added    []string // the existing volumes, devices and directories that only the new file names
}

// findOtherGuest returns the guest whose file an arrival is, unless that is the guest with the
// content current or a copy of it.
func (b Bin) findOtherGuest(a Arrival, current []byte) (other knownGuest, found bool) {
	if a.From == "" && !addsVolumeLine(a, current) {
		return other, false
	}
	r := newReplacement(a, current)
	if isPlaceholder(r.was) || r.isOwnFile() {
		return other, false
	}
	if other, found = b.findSource(r); found && r.likeness == SameName && !other.isDeleted() {
		// A guest with the same name and no users of its own is taken for a restored backup.
		has, err := b.accessOf(other)
		found = err != nil || len(has.permissions)+len(has.pools) > 0
	}
	return other, found
}

// addsVolumeLine spares most saves the parsing.
func addsVolumeLine(a Arrival, current []byte) bool {
	settings, _, _ := bytes.Cut(a.Config, []byte("\n["))
	for line := range bytes.Lines(bytes.TrimPrefix(settings, []byte("\ufeff"))) {
		key, _, _ := bytes.Cut(line, []byte(":"))
		if guest.IsVolume(a.Kind, string(bytes.TrimSpace(key))) && !bytes.Contains(current, line) {
			return true
		}
	}
	return false
}

func newReplacement(a Arrival, current []byte) replacement {
	r := replacement{Arrival: a}
	r.was, _ = guest.Parse(a.Kind, a.VMID, string(current)) // the syntax is checked elsewhere
	r.is, _ = guest.Parse(a.Kind, a.VMID, string(a.Config))
	r.likeness = Compare(r.was, r.is)
	had := volumesOf(r.was)
	for _, v := range guest.Volumes(a.Kind, r.is.Main) {
		if _, _, isRequest := guest.NewVolume(v.Volume); !isRequest && !v.IsCDROM() && !slices.Contains(had, v.Volume) {
			r.added = append(r.added, v.Volume)
		}
	}
	return r
}

// isOwnFile reports whether the new file is an edited copy or a restored backup of the guest. A guest that
// began as a copy of the file may still have the UUID, so with other volumes the name has to match too.
func (r replacement) isOwnFile() bool {
	if r.likeness != Unrelated && overlap(OwnVolumes(r.was), OwnVolumes(r.is)) {
		return true
	}
	if len(r.added) > 0 {
		return r.likeness == SameAddress && NameOf(r.was.Main) == NameOf(r.is.Main)
	}
	return r.likeness >= SameName
}

// findSource returns the guest whose file is renamed or was copied.
func (b Bin) findSource(r replacement) (source knownGuest, found bool) {
	if from, isGuest := layout.GuestOf(r.From); isGuest {
		return existingGuest(from), from.VMID != r.VMID
	}
	if len(r.added) == 0 && r.From == "" {
		return source, false
	}
	for g := range b.knownGuests() {
		if g.MovedTo == r.VMID || g.configPath() == r.Path() { // it is the guest that is replaced
			continue
		}
		if text, _ := b.View.Text(g.configPath()); g.configPath() == r.From || r.isCopyOf(g.Guest, text) {
			return g, true
		}
	}
	return source, false
}

// isCopyOf reports whether the new file adds a disk of a guest, and is more like that guest than like the replaced one.
func (r replacement) isCopyOf(g layout.Guest, text string) bool {
	if !slices.ContainsFunc(r.added, func(volume string) bool { return strings.Contains(text, volume) }) {
		return false
	}
	c, _ := guest.Parse(g.Kind, g.VMID, text)
	named := volumesOf(c)
	hasNewVolume := slices.ContainsFunc(OwnVolumes(r.is), func(volume string) bool { return !slices.Contains(named, volume) })
	if hasNewVolume || !overlap(r.added, named) { // as after the restore of that guest's backup
		return false
	}
	switch likeness := Compare(c, r.is); {
	case text == string(r.Config):
		return true
	case likeness < SameName:
		return false
	case likeness == r.likeness:
		return NameOf(c.Main) == NameOf(r.is.Main)
	default:
		return likeness > r.likeness
	}
}
