// Package identity generates random UUIDs and MAC addresses for guests. It does not check for
// collisions.
package identity

import (
	"cmp"
	"crypto/rand"
	"encoding/hex"
	"fmt"
	"strings"
	"uuid"

	"etcpve/cfs/format/guest"
	"etcpve/cfs/layout"
)

// UUID returns a new one, of version 4.
func UUID() string { return uuid.NewV4().String() }

// vendor begins the addresses of a cluster that has not chosen another prefix.
const vendor = "BC:24:11"

// MAC returns a new address that begins with a prefix of one to three bytes; ""
// is the usual one.
func MAC(prefix string) string {
	var b [6]byte
	rand.Read(b[:])
	first, err := hex.DecodeString(strings.ReplaceAll(cmp.Or(prefix, vendor), ":", ""))
	if err != nil || len(first) > len(b)/2 {
		return MAC(vendor)
	}
	copy(b[:], first)
	return fmt.Sprintf("%02X:%02X:%02X:%02X:%02X:%02X", b[0], b[1], b[2], b[3], b[4], b[5])
}

// Nameless reports whether the value of a NIC has no address.
func Nameless(kind layout.Kind, key, value string) bool {
	n, err := guest.ParseNet(kind, key, value)
	return err == nil && n.MAC == ""
}

// Address gives the NICs of a guest an address that have none, or all of them another
// one.
func Address(kind layout.Kind, s *guest.Section, prefix string, all bool) {
	option := "macaddr"
	if kind == layout.LXC {
		option = "hwaddr"
	}
	for _, key := range s.Series("net") {
		n, err := guest.ParseNet(kind, key, s.Get(key))
		if err == nil && (all || n.MAC == "") {
			n.Options[option] = MAC(prefix)
			s.Set(key, n.String())
		}
	}
}
