package trash

import (
	"fmt"
	"slices"
	"strings"

	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/user"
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
	ofOther, err := b.accessOf(other)
	if err != nil {
		return err
	}
	ofReplaced, err := b.accessOf(Entry{Guest: a.Guest})
	if err != nil {
		return err
	}
	if difference := ofOther.differenceFrom(ofReplaced); difference != "" {
		return fmt.Errorf("the file of guest %d must not replace that of guest %d, because their %s differ; "+
			"to give it that VMID, first remove the file of guest %[2]d in a change of its own", other.VMID, a.VMID, difference)
	}
	return nil
}

// findOtherGuest returns the guest whose file an arrival is, unless that is the guest with the
// content current or a copy of it. The entry has no name if that guest is not in the trash.
func (b Bin) findOtherGuest(a Arrival, current []byte) (other Entry, found bool) {
	from, isRenamed := layout.GuestOf(a.From)
	if !isRenamed && !addsVolumeOfOthers(a, current) {
		return other, false
	}
	was, _ := guest.Parse(a.Kind, a.VMID, string(current)) // the syntax is checked elsewhere
	is, _ := guest.Parse(a.Kind, a.VMID, string(a.Config))
	had := volumesOf(was)
	added := slices.DeleteFunc(volumesOf(is), func(volume string) bool { return !isOfOthers(volume, a.VMID) || slices.Contains(had, volume) })
	switch {
	case isPlaceholder(was), from.VMID == a.VMID, isVersionOf(is, was, len(added) > 0):
		return other, false
	case isRenamed:
		return Entry{Guest: from}, true
	}
	for _, volume := range added {
		for _, owner := range b.ownersOf(volume) {
			path := owner.Path()
			if owner.Name != "" {
				path = owner.ConfigPath()
			}
			text, _ := b.View.Text(path) // a guest without a file cannot be recognised
			c, _ := guest.Parse(owner.Kind, owner.VMID, text)
			if text == string(a.Config) || Compare(c, is) >= SameName && Compare(c, is) >= Compare(was, is) {
				return owner, true
			}
		}
	}
	return other, false
}

func isOfOthers(volume string, vmid uint32) bool {
	owner := OwnerOf(volume)
	return owner != 0 && owner != vmid
}

// addsVolumeOfOthers reports whether an arrival may add a volume that is named after another VMID.
// It spares most saves the parsing.
func addsVolumeOfOthers(a Arrival, current []byte) bool {
	isSeparator := func(r rune) bool { return r == ',' || r <= ' ' }
	old := string(current)
	for word := range strings.FieldsFuncSeq(string(a.Config), isSeparator) {
		if strings.ContainsAny(word, "/-") && strings.Contains(word, ":") && isOfOthers(word, a.VMID) && !strings.Contains(old, word) {
			return true
		}
	}
	return false
}

// isVersionOf reports whether a configuration is an edited copy or a restored backup of a guest. A guest
// that began as a copy of the file may still have the UUID, so with other volumes the name has to match too.
func isVersionOf(is, was *guest.Config, hasOtherVolumes bool) bool {
	likeness := Compare(was, is)
	if likeness != Unrelated && overlap(OwnVolumes(was), OwnVolumes(is)) {
		return true
	}
	if hasOtherVolumes {
		return likeness == SameAddress && NameOf(was.Main) == NameOf(is.Main)
	}
	return likeness >= SameName
}

// ownersOf returns the guests that a volume may belong to: the one with the VMID in its name, and
// those in the trash, newest first. A guest that was renamed counts under its present VMID.
func (b Bin) ownersOf(volume string) (all []Entry) {
	if g, exists, _ := b.View.Locate(OwnerOf(volume)); exists {
		all = append(all, Entry{Guest: g})
	}
	deleted, _ := b.Holding(volume, "") // another guest's damaged entry must not prevent a save
	for _, e := range slices.Backward(deleted) {
		if g, exists, _ := b.View.Locate(e.MovedTo); exists {
			all = append(all, Entry{Guest: g})
		}
		all = append(all, e)
	}
	return all
}

// access is what decides who can reach a guest. The lists are sorted.
type access struct {
	permissions, pools, forwards []string
	firewall                     string
}

// accessOf returns what a guest in the trash had, or for an entry without a name what its VMID has.
func (b Bin) accessOf(e Entry) (a access, err error) {
	memberships, firewall := e.Memberships, e.FirewallPath()
	if e.Name == "" {
		firewall = layout.FirewallPath(e.VMID)
		if memberships, err = membershipsOf(b.View, e.VMID); err != nil {
			return a, err
		}
	}
	for _, m := range memberships {
		switch {
		case m.Key == forwardKey:
			a.forwards = withSorted(a.forwards, m.Owner+" "+m.Text)
		case m.File == user.File && m.Key == poolKey:
			a.pools = withSorted(a.pools, m.Owner)
		case m.File == user.File:
			a.permissions = withSorted(a.permissions, m.Owner+" "+m.Value)
		}
	}
	a.firewall, err = b.View.Text(firewall)
	return a, err
}

func withSorted(list []string, item string) []string {
	if i, found := slices.BinarySearch(list, item); !found {
		return slices.Insert(list, i, item)
	}
	return list
}

// differenceFrom names the first thing that differs, or returns "".
func (a access) differenceFrom(other access) string {
	switch {
	case !slices.Equal(a.permissions, other.permissions):
		return "permissions"
	case !slices.Equal(a.pools, other.pools):
		return "pools"
	case !slices.Equal(a.forwards, other.forwards):
		return "port forwards"
	case !slices.Equal(wordsOf(a.firewall), wordsOf(other.firewall)):
		return "firewall files"
	}
	return ""
}

func wordsOf(text string) []string { return strings.Fields(strings.TrimPrefix(text, "\ufeff")) }
