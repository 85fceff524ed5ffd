package keeper

import (
	"fmt"
	"iter"
	"slices"
	"testing"

	"etcpve/cfs/format/kept"
	"etcpve/cfs/format/user"
)

const emptyPool, poolWithLAN = "pool:web:::\n", "pool:web::::vnet/office/lan/5:\n"

// applied returns a version of the applied SDN configuration, with the VNet lan if it has a zone.
func applied(version int, zone string) string {
	if zone == "" {
		return fmt.Sprintf(`{"version":%d}`, version)
	}
	return fmt.Sprintf(`{"version":%d,"vnets":{"ids":{"lan":{"type":"vnet","zone":%q}}}}`, version, zone)
}

func (n *node) wantLAN(when string, want bool) {
	n.t.Helper()
	r, err := kept.ParseRecords([]byte(n.read(kept.AccessFile)))
	n.must(err)
	if got := len(r.Apply(n.read(user.File)).Config.Pools["web"].Networks) > 0; got != want {
		n.t.Errorf("%s: the VNet counts as a member: %t, want %t; the records are %s", when, got, want, r.Bytes())
	}
}

func TestANewVNetHasNoPlaceInAPool(t *testing.T) {
	for _, between := range []string{"", "elsewhere"} {
		n := newNode(t, user.File, poolWithLAN, kept.VNetFile, applied(1, "office"))
		n.save(kept.VNetFile, applied(2, "office"))
		n.wantLAN("applied again", true)
		n.want("applied again", kept.AccessFile, "")
		n.save(kept.VNetFile, applied(3, between))
		n.wantLAN("gone from its zone", false)
		n.save(kept.VNetFile, applied(4, "office"))
		n.wantLAN("made again", false)
		n.save(user.File, emptyPool)
		n.save(user.File, "# for the new one\n"+poolWithLAN)
		n.wantLAN("written anew", true)
	}
}

func TestAnOldVersionPutsNoNewVNetIntoAPool(t *testing.T) {
	n := newNode(t, user.File, poolWithLAN, kept.VNetFile, applied(1, "office"))
	n.Past = func(string) iter.Seq[string] { return slices.Values([]string{emptyPool, poolWithLAN}) }
	n.save(kept.VNetFile, applied(2, ""))
	n.save(user.File, emptyPool)
	n.save(kept.VNetFile, applied(3, "office"))
	n.save(user.File, poolWithLAN)
	n.wantLAN("the old version is back", false)
}

func TestARollbackReturnsAVNetToItsPool(t *testing.T) {
	n := newNode(t, user.File, poolWithLAN, kept.VNetFile, applied(1, "office"))
	n.save(kept.VNetFile, applied(2, ""))
	n.Keeper = n.On(n.Tree, n.Propose)
	n.save(kept.VNetFile, applied(3, "office"))
	n.wantLAN("rolled back", true)
}
