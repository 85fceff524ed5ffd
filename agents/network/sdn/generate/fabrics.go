package generate

import (
	"cmp"
	"fmt"
	"net/netip"

	"etcpve/cfs/format/sdn"
)

// dummyOf returns the name of the interface that has a node's addresses in a fabric.
func dummyOf(f sdn.Fabric) string { return "dummy_" + f.ID }

func nodeIn(f sdn.Fabric, node string) (sdn.FabricNode, bool) {
	for _, n := range f.Nodes {
		if n.Node == node {
			return n, true
		}
	}
	return sdn.FabricNode{}, false
}

// FabricInterfaces returns the interfaces of a node in a fabric, its dummy interface first.
func FabricInterfaces(f sdn.Fabric, node string) (names []string) {
	own, ok := nodeIn(f, node)
	if !ok {
		return nil
	}
	names = []string{dummyOf(f)}
	for _, i := range own.Interfaces {
		names = append(names, i.Name)
	}
	return names
}

func fabricAddresses(f sdn.Fabric) (all []netip.Addr) {
	for _, n := range f.Nodes {
		if n.IP.IsValid() {
			all = append(all, n.IP)
		}
	}
	return all
}

func hostPrefix(a netip.Addr) netip.Prefix { return netip.PrefixFrom(a, a.BitLen()) }

func (g *generator) fabricStanzas() (all []Stanza) {
	addressed := func(name string, isDummy bool, addresses ...netip.Prefix) {
		for _, p := range addresses {
			s := &Stanza{Name: name, Method: "inet static", Shared: !isDummy}
			if p.Addr().Is6() {
				s.Method = "inet6 static"
			}
			if p.IsValid() {
				all = append(all, *s.add("address %s", p).addIf(isDummy, "link-type dummy").add("ip-forward 1"))
			}
		}
	}
	for _, f := range g.Fabrics {
		own, ok := nodeIn(f, g.host.Node)
		if !ok {
			continue
		}
		addressed(dummyOf(f), true, hostPrefix(own.IP), hostPrefix(own.IP6))
		for _, i := range own.Interfaces {
			switch {
			case i.IP.IsValid() || i.IP6.IsValid():
				addressed(i.Name, false, i.IP, i.IP6)
			case own.IP.IsValid(): // an unnumbered link borrows the node's address, without which FRR finds no IPv4 neighbor
				addressed(i.Name, false, hostPrefix(own.IP))
			default:
				all = append(all, *shared(i.Name).add("ip-forward 1"))
			}
		}
	}
	return all
}

func (g *generator) addFabrics(f *frrConfig) {
	sequence, net := 100, ""
	for _, fabric := range g.Fabrics {
		own, ok := nodeIn(fabric, g.host.Node)
		if !ok || !cmp.Or(own.IP, own.IP6).IsValid() {
			continue
		}
		if fabric.Protocol == "ospf" {
			addOSPF(f, fabric, own)
			own.IP6 = netip.Addr{}
		} else {
			net = cmp.Or(net, entityTitle(cmp.Or(own.IP, own.IP6))) // fabricd has one system ID
			addOpenFabric(f, fabric, own, net)
		}
		for _, source := range []netip.Addr{own.IP, own.IP6} {
			if source.IsValid() {
				setFabricSource(f, fabric, source, sequence)
				sequence += 10
			}
		}
	}
}

// setFabricSource makes the node use its own address in a fabric for packets to the other nodes.
func setFabricSource(f *frrConfig, fabric sdn.Fabric, source netip.Addr, sequence int) {
	routeMap := "pve_" + fabric.Protocol
	list, network, keyword := routeMap+"_"+fabric.ID+"_ips", fabric.Prefix, "access-list"
	if source.Is6() {
		list, network, keyword = routeMap+"_"+fabric.ID+"_ip6s", fabric.Prefix6, "ipv6 access-list"
		routeMap += "6"
	}
	if network.IsValid() {
		f.accessLists[list] = fmt.Sprintf("%s %s permit %s", keyword, list, network)
	} else {
		list = ""
	}
	f.setSource(fabric.Protocol, routeMap, sequence, list, source, source.Is6())
}

func addOSPF(f *frrConfig, fabric sdn.Fabric, own sdn.FabricNode) {
	if len(f.ospf) == 0 {
		f.ospf.at("router ospf").add(" ospf router-id %s", own.IP)
	}
	f.ospfInterfaces.at("interface "+dummyOf(fabric)).add(" ip ospf area %s", fabric.Area).add(" ip ospf passive")
	for _, i := range own.Interfaces {
		f.ospfInterfaces.at("interface "+i.Name).add(" ip ospf area %s", fabric.Area).addIf(!i.IP.IsValid(), " ip ospf network point-to-point")
	}
}

func addOpenFabric(f *frrConfig, fabric sdn.Fabric, own sdn.FabricNode, net string) {
	f.openfabric.at("router openfabric "+fabric.ID).add(" net %s", net)
	join := func(name string) *block {
		b := f.openfabricInterfaces.at("interface " + name)
		return b.addIf(own.IP.IsValid(), " ip router openfabric %s", fabric.ID).addIf(own.IP6.IsValid(), " ipv6 router openfabric %s", fabric.ID)
	}
	join(dummyOf(fabric)).add(" openfabric passive")
	for _, i := range own.Interfaces {
		b := join(i.Name).addIf(fabric.HelloInterval > 0, " openfabric hello-interval %d", fabric.HelloInterval)
		b.addIf(i.HelloMultiplier > 0, " openfabric hello-multiplier %d", i.HelloMultiplier).addIf(fabric.CSNPInterval > 0, " openfabric csnp-interval %d", fabric.CSNPInterval)
	}
}

// entityTitle returns the IS-IS network entity title (NET) of a node. Its system ID is the IPv4
// address with three digits per byte, or the last 48 bits of the IPv6 address.
func entityTitle(a netip.Addr) string {
	b := a.AsSlice()
	digits := fmt.Sprintf("%03d%03d%03d%03d", b[0], b[1], b[2], b[3])
	if a.Is6() {
		digits = fmt.Sprintf("%x", b[10:])
	}
	return fmt.Sprintf("49.0001.%s.%s.%s.00", digits[:4], digits[4:8], digits[8:])
}
