package trash

import (
	"errors"
	"slices"
	"strings"

	"etcpve/cfs/format/user"
	"etcpve/cfs/layout"
)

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
