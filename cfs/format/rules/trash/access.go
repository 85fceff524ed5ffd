package trash

import (
	"errors"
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
	for _, other := range b.findOtherGuests(a, current) {
		if err := b.checkOtherGuest(a, current, other); err != nil {
			return err
		}
	}
	return nil
}

func (b Bin) checkOtherGuest(a Arrival, current []byte, other otherGuest) error {
	c, _ := guest.Parse(a.Kind, a.VMID, string(current))
	isMoved := other.configPath() == a.From // any other save may be that of the task that has the lock
	if other.isRestored && (!isMoved || !c.Main.Has("lock")) {
		return nil
	}
	if other.VMID == a.VMID {
		return fmt.Errorf("this is the file of an earlier guest %d, which is in the trash as %s; "+
			"to restore it, first remove or rename the file of the present guest in a change of its own", a.VMID, other.Name)
	}
	if c.Main.Has("lock") {
		return fmt.Errorf("the file of guest %d must not replace that of guest %d, which is locked (%s)", other.VMID, a.VMID, c.Main.Get("lock"))
	}
	ofOther, e1 := b.accessOf(other.knownGuest)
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

// hasOtherUsers reports whether a guest has or may have a permission that another guest lacks, directly or through its pool.
func (b Bin) hasOtherUsers(g, than knownGuest) bool {
	has, e1 := b.accessOf(g)
	other, e2 := b.accessOf(than)
	users, e3 := b.View.Text(user.File)
	if errors.Join(e1, e2, e3) != nil || !isSubset(has.permissions, other.permissions) {
		return true
	}
	for grant := range user.Parse(users).Grants() {
		isGranted := func(pool string) bool {
			return !slices.Contains(other.pools, pool) && strings.HasPrefix("/pool/"+pool+"/", grant.Path+"/")
		}
		if slices.ContainsFunc(has.pools, isGranted) {
			return true
		}
	}
	return false
}

// access is what decides who can reach a guest. The lists are sorted.
type access struct {
	permissions, pools, forwards []string
	firewall                     string
}

// accessOf returns the access to a guest. That of a renamed guest includes what it gets when it is renumbered.
func (b Bin) accessOf(g knownGuest) (a access, err error) {
	memberships, firewall := g.Memberships, g.FirewallPath()
	if !g.isDeleted() {
		present, e1 := membershipsOf(b.View, g.VMID)
		left, e2 := b.LeftBehind(g.VMID)
		if err := errors.Join(e1, e2); err != nil {
			return a, err
		}
		memberships, firewall = present, layout.FirewallPath(g.VMID)
		for _, e := range left {
			memberships = append(memberships, e.Memberships...)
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
