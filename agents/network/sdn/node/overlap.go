package node

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"

	"etcpve/agents/network/sdn/generate"
	"etcpve/cfs/format/sdn"
)

// An ownNetwork is a network on an interface of the node that is no VNet.
type ownNetwork struct {
	prefix netip.Prefix
	link   string
}

// splitAddresses returns the networks of the node itself, and its addresses on VNets.
func splitAddresses(c *sdn.Config, setUp []generate.Network, h generate.Host) (own []ownNetwork, gateways []netip.Addr) {
	earlier := byName(setUp)
	for _, name := range slices.Sorted(maps.Keys(h.Links)) {
		vnet, _ := c.VNet(name)
		zone, hasZone := c.Zone(vnet.Zone)
		isVNet := hasZone && zone.Type != "bridge" && zone.IsOn(h.Node) || len(earlier[name].Stanzas) > 0
		for _, p := range h.Links[name].Addresses {
			if isVNet {
				gateways = append(gateways, p.Addr())
			} else {
				own = append(own, ownNetwork{p.Masked(), name})
			}
		}
	}
	return own, gateways
}

// withoutOverlaps leaves out the subnets whose route would take addresses from one of the node's own
// networks. It returns the reasons by VNet. An EVPN zone has a routing table of its own.
func withoutOverlaps(c *sdn.Config, node string, own []ownNetwork, inherited []netip.Prefix) (_ *sdn.Config, refused map[string][]string) {
	usable, refused := *c, map[string][]string{}
	usable.Subnets = slices.DeleteFunc(slices.Clone(c.Subnets), func(s sdn.Subnet) bool {
		z, _ := c.Zone(s.Zone)
		hasRoute := z.IsOn(node) && z.Type != "evpn" && generate.Network{Zone: z}.NodeAddress(s).IsValid()
		i := slices.IndexFunc(own, func(n ownNetwork) bool { return n.prefix.Overlaps(s.Prefix) })
		if !hasRoute || i < 0 || slices.Contains(inherited, s.Prefix) {
			return false
		}
		refused[s.VNet] = append(refused[s.VNet], fmt.Sprintf("subnet %s is not set up, because it overlaps the node's network %s on %s", s.Prefix, own[i].prefix, own[i].link))
		return true
	})
	return &usable, refused
}
