package hostnet

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"etcpve/agents/kit/netdump"
	"etcpve/agents/network/links/dhcp"
	"etcpve/agents/network/links/spec"
	"etcpve/agents/network/reach"
)

// A bootConfig tells what a version configures when the machine starts with nothing but its cards.
type bootConfig struct {
	target
	ports map[string][]string
}

func (t target) atBoot() bootConfig { return bootConfig{t, spec.Ports(t.described.Links)} }

// lower returns the links that a link is built on.
func (b bootConfig) lower(l *spec.Link) []string {
	switch {
	case l.Kind == spec.OVSInternal:
		return []string{l.Switch()}
	case l.Kind == spec.VLAN, l.Kind == spec.Veth:
		return []string{l.Parent}
	}
	return b.ports[l.Name]
}

// leadsToCard reports whether a link comes up at boot, and is a card of this machine or built on one.
func (b bootConfig) leadsToCard(name string, seen ...string) bool {
	l := b.described.Links[name]
	switch {
	case l == nil || name == "lo" || slices.Contains(seen, name):
		return false
	case b.leftToIfupdown[name]:
		return true
	case b.described.Invalid[name] != "":
		return false
	case l.Kind == spec.Existing:
		return b.present[name] || len(l.Commands) > 0 // a command may create it
	}
	next := b.lower(l)
	if l.Kind == spec.Veth {
		next = append(next, l.Master)
	}
	return slices.ContainsFunc(next, func(lower string) bool { return b.leadsToCard(lower, append(seen, name)...) })
}

// mentions reports whether one of the texts occurs in a command of any interface. The effect of such
// a command is unknown, so the boot check assumes that it works.
func (b bootConfig) mentions(texts ...string) bool {
	for _, l := range b.described.Links {
		for _, c := range l.Commands {
			if c.Phase.IsUp() && slices.ContainsFunc(texts, func(text string) bool { return strings.Contains(c.Text, text) }) {
				return true
			}
		}
	}
	return false
}

// addressedLink returns a link that leads to a card and gets an address at boot, or "".
func (b bootConfig) addressedLink() string {
	for _, name := range slices.Sorted(maps.Keys(b.described.Links)) {
		l := b.described.Links[name]
		if (len(l.Addresses)+len(l.DHCP) > 0 || l.Settings["autoconf"] == "on" || b.leftToIfupdown[name]) && b.leadsToCard(name) {
			return name
		}
	}
	return ""
}

// staticLinks returns the links that have an address in the file.
func (b bootConfig) staticLinks(address netip.Addr) (names []string) {
	for _, name := range spec.InOrder(b.described.Links) {
		if slices.ContainsFunc(b.described.Links[name].Addresses, func(a spec.Address) bool { return a.Prefix.Addr() == address }) {
			names = append(names, name)
		}
	}
	return names
}

// hasRoutedAddress reports whether the loopback interface or a dummy has an address, which a routing daemon may announce.
func (b bootConfig) hasRoutedAddress() bool {
	for name, l := range b.described.Links {
		if (name == "lo" || l.Kind == spec.Dummy) && slices.ContainsFunc(l.Addresses, func(a spec.Address) bool { return a.Prefix.Addr().IsGlobalUnicast() }) {
			return true
		}
	}
	return false
}

// usesDHCP reports whether one of some links asks for an address of a family.
func (b bootConfig) usesDHCP(names []string, family spec.Family) bool {
	return slices.ContainsFunc(names, func(name string) bool {
		l := b.described.Links[name]
		return l != nil && slices.Contains(l.DHCP, family)
	})
}

// hasGateway reports whether the boot sets a default route of a family, or may do so. One through the
// port of a bridge or bond leads nowhere.
func (b bootConfig) hasGateway(family spec.Family) bool {
	isDefault := func(r spec.Route) bool { return r.To.Bits() == 0 && spec.FamilyOf(r.To.Addr()) == family }
	for name, l := range b.described.Links {
		master := b.described.Links[l.Master]
		isPort := master != nil && master.Kind != spec.VRF
		isAutomatic := slices.Contains(l.DHCP, family) || family == 6 && l.Settings["autoconf"] == "on"
		if !isPort && (slices.ContainsFunc(l.Routes, isDefault) || isAutomatic || b.leftToIfupdown[name]) {
			return true
		}
	}
	return b.mentions("default", "0.0.0.0/0", "::/0")
}

// invalid returns the wrong options, to be appended to a reason.
func (b bootConfig) invalid() (text string) {
	for _, name := range slices.Sorted(maps.Keys(b.described.Invalid)) {
		text += "; " + name + ": " + b.described.Invalid[name]
	}
	return text
}

// formerBoot returns what the machine boots with now.
func (n Node) formerBoot(s *state) (bootConfig, error) {
	local, err := n.readLocal()
	if err != nil {
		return bootConfig{}, err
	}
	if s.Good == nil && n.ifupdown() == noIfupdown { // nothing applies the local file
		local = Version{}
	}
	t, err := n.targetOf(s.withPins(local))
	if s.Good == nil { // ifupdown has applied it, and may understand what the engine does not
		t.described.Invalid = nil
	}
	return t.atBoot(), err
}

// whyNoAddress returns why a version leaves the node without any address, or "". It is "" too if
// the node gets its addresses from elsewhere than the local file.
func whyNoAddress(former, next bootConfig) string {
	had := former.addressedLink()
	if had == "" || next.addressedLink() != "" || next.hasOtherManager || next.hasRoutedAddress() || next.mentions("addr", "ifconfig", "dhc") {
		return ""
	}
	return fmt.Sprintf("it would leave the node without an address: %s has one now, and this version gives none to a network card of this node or to an interface that is built on one", had) + next.invalid()
}

// whyNoBoot returns why the next boot would lack an address or the gateway that the node uses at
// this moment, or "". A test of the running network cannot tell: they may be left over from the
// former version.
func (n Node) whyNoBoot(former, next bootConfig) (string, error) {
	inUse, err := reach.AddressesInUse(n.ReachOptions())
	if err != nil {
		return "", err
	}
	all, err := ListLinks()
	if err != nil {
		return "", err
	}
	for _, address := range inUse {
		var reasons []string // one for each link that has the address now
		for _, l := range all {
			if slices.ContainsFunc(l.Addresses, func(a netip.Prefix) bool { return a.Addr() == address }) {
				reasons = append(reasons, whyLost(address, l.Name, former, next))
			}
		}
		if len(reasons) > 0 && !slices.Contains(reasons, "") {
			return fmt.Sprintf("after a boot the node would not have its address %s, %s", address, reasons[0]), nil
		}
	}
	for _, family := range []spec.Family{4, 6} {
		gateway, link := DefaultGateway(family)
		if link != "" && next.described.Links[link] != nil && next.foreign[link] == "" && former.hasGateway(family) && !next.hasGateway(family) {
			return fmt.Sprintf("after a boot the node would not have its default gateway %s, which this version does not configure", gateway), nil
		}
	}
	return "", nil
}

// whyLost returns why a link that has an address now would not have it after a boot, or "". It is ""
// too if the former version did not configure the address either.
func whyLost(address netip.Addr, link string, former, next bootConfig) string {
	family, static := spec.FamilyOf(address), next.staticLinks(address)
	wasConfigured := len(former.staticLinks(address)) > 0 || former.usesDHCP(append([]string{link}, next.ports[link]...), family)
	isStatic := slices.Contains(static, link)
	switch {
	case !wasConfigured || next.foreign[link] != "" || next.mentions(address.String()):
		return ""
	case !isStatic && len(static) > 0:
		return "because " + static[0] + " could not be set up"
	case !isStatic && !next.usesDHCP([]string{link}, family):
		return "which this version does not configure"
	case next.described.Invalid[link] != "" || former.leadsToCard(link) && !next.leadsToCard(link):
		return "because " + link + " or its network card could not be set up"
	case !isStatic && !(dhcp.Client{Link: link, Family: family}).IsRunning():
		return "because no DHCP client runs on " + link
	}
	return ""
}

// DefaultGateway returns the kernel's first default gateway of a family and its link, which is "" without one.
// A route of a routing daemon or from a router advertisement does not count.
func DefaultGateway(family spec.Family) (gateway netip.Addr, link string) {
	number := map[spec.Family]int{4: netlink.FAMILY_V4, 6: netlink.FAMILY_V6}[family]
	routes, _ := netdump.Retry(netdump.Tries, func() ([]netlink.Route, error) { return netlink.RouteList(nil, number) }) // then none is known
	for _, r := range routes {
		isOfDaemon := r.Protocol > unix.RTPROT_STATIC && r.Protocol != unix.RTPROT_DHCP
		if isOfDaemon || r.Gw == nil || r.Dst != nil && !r.Dst.IP.IsUnspecified() {
			continue
		}
		if l, err := netlink.LinkByIndex(r.LinkIndex); err == nil {
			gateway, _ = netip.AddrFromSlice(r.Gw)
			return gateway.Unmap(), l.Attrs().Name
		}
	}
	return gateway, ""
}
