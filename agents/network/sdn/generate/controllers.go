package generate

import (
	"fmt"
	"net/netip"
	"slices"

	"etcpve/cfs/format/sdn"
)

// addRouting adds the configuration of FRR to a result.
func (g *generator) addRouting(r *Result) {
	f := newFRRConfig()
	for _, c := range g.Controllers {
		var err error
		switch {
		case c.Type == "evpn":
			err = g.addEVPNController(f, c)
		case c.Type == "bgp" && c.Node == g.host.Node:
			err = g.addBGPController(f, c)
		case c.Type == "isis" && c.Node == g.host.Node:
			addISISController(f, c)
		}
		if err != nil {
			r.Problems = append(r.Problems, fmt.Sprintf("controller %s: %v", c.ID, err))
		}
	}
	for _, z := range g.Zones {
		if c, ok := g.Controller(z.Controller); ok && c.Type == "evpn" && z.IsOn(g.host.Node) && f.routeMaps[vtepIn] != nil {
			g.addEVPNZone(f, z, c)
		}
	}
	g.addFabrics(f)
	if r.Daemons = f.daemons(); len(r.Daemons) > 0 {
		r.Warnings = mergeLocal(f, g.host.LocalFRR)
		r.FRR = f.text(g.host.Node)
	}
}

// The route maps of the sessions between tunnel endpoints.
const vtepIn, vtepOut = "MAP_VTEP_IN", "MAP_VTEP_OUT"

// routerID returns the node's IPv4 address, or else the last four bytes of its MAC address.
func (g *generator) routerID(u underlay) (netip.Addr, error) {
	if u.local.Is4() {
		return u.local, nil
	}
	l := g.host.Links[u.link]
	if master, ok := g.host.Links[l.Master]; ok {
		l = master
	}
	if len(l.MAC) != 6 || [4]byte(l.MAC[2:]) == [4]byte{} {
		return netip.Addr{}, fmt.Errorf("interface '%s' has neither an IPv4 nor a MAC address for the BGP router ID", u.link)
	}
	return netip.AddrFrom4([4]byte(l.MAC[2:])), nil
}

// defaultRouter returns the BGP router of the default VRF. The first controller that needs it creates it.
func (g *generator) defaultRouter(f *frrConfig, asn uint32, u underlay, forEVPN bool) (*bgpRouter, error) {
	if r := f.routers[""]; r != nil {
		return r, nil
	}
	id, err := g.routerID(u)
	if err != nil {
		return nil, err
	}
	r := &bgpRouter{header: fmt.Sprint("router bgp ", asn), families: blocks{}}
	r.options.add(" bgp router-id %s", id).addIf(forEVPN, " no bgp hard-administrative-reset").add(" no bgp default ipv4-unicast")
	r.options.add(" coalesce-time 1000").addIf(forEVPN, " no bgp graceful-restart notification")
	f.routers[""] = r
	return r, nil
}

func (r *bgpRouter) addPeerGroup(name string, asn uint32, external bool, hops int, source string, peers []netip.Addr) {
	remote := fmt.Sprint(asn)
	if external {
		remote = "external"
	}
	r.neighbors.add(" neighbor %s peer-group", name).add(" neighbor %s remote-as %s", name, remote).add(" neighbor %s bfd", name)
	r.neighbors.addIf(external && hops > 0, " neighbor %s ebgp-multihop %d", name, hops).addIf(source != "", " neighbor %s update-source %s", name, source)
	for _, peer := range peers {
		r.neighbors.add(" neighbor %s peer-group %s", peer, name)
	}
}

// ownASN returns the node's AS number, which its BGP controller can make differ from the EVPN controller's.
func (g *generator) ownASN(evpn sdn.Controller) uint32 {
	if own, ok := g.ownController("bgp"); ok && own.ASN != 0 {
		return own.ASN
	}
	return evpn.ASN
}

func (g *generator) addEVPNController(f *frrConfig, c sdn.Controller) error {
	u, err := g.evpnUnderlay(c)
	if err != nil && !slices.ContainsFunc(g.Zones, func(z sdn.Zone) bool { return z.Controller == c.ID && z.IsOn(g.host.Node) }) {
		return nil // the node takes no part
	} else if err != nil {
		return err
	}
	asn, hops := g.ownASN(c), 0
	r, err := g.defaultRouter(f, asn, u, true)
	if err != nil {
		return err
	}
	if u.loopback != "" {
		hops = 10
	}
	r.addPeerGroup("VTEP", asn, asn != c.ASN, hops, u.loopback, u.peers)
	evpn := r.families.at(l2vpnEVPN).add("  neighbor VTEP activate").add("  neighbor VTEP route-map %s in", vtepIn).add("  neighbor VTEP route-map %s out", vtepOut)
	evpn.add("  advertise-all-vni").addIf(asn != c.ASN, "  autort as %d", c.ASN)
	f.routeMaps[vtepIn], f.routeMaps[vtepOut] = []routeMapEntry{{action: "permit"}}, []routeMapEntry{{action: "permit"}}
	return nil
}

func (g *generator) addBGPController(f *frrConfig, c sdn.Controller) error {
	u := g.underlayTo(c.Peers, c.Loopback)
	if u.link == "" {
		return fmt.Errorf("node %s has no route to its peers", c.Node)
	}
	r, err := g.defaultRouter(f, c.ASN, u, false)
	if err != nil {
		return err
	}
	hasLoopback := c.Loopback != "" && u.local.IsValid()
	r.options.addIf(hasLoopback && c.EBGP, " bgp disable-ebgp-connected-route-check").addIf(c.MultipathRelax, " bgp bestpath as-path multipath-relax")
	r.addPeerGroup("BGP", c.ASN, c.EBGP, c.EBGPMultihop, "", c.Peers)
	family, everything := ipv4Unicast, "0.0.0.0/0"
	if u.local.Is6() {
		family, everything = ipv6Unicast, "::/0"
	}
	unicast := r.families.at(family).addIf(hasLoopback, "  network %s/%d", u.local, u.local.BitLen())
	unicast.add("  neighbor BGP activate").add("  neighbor BGP soft-reconfiguration inbound")
	if hasLoopback {
		f.prefixLists["loopbacks_ips"] = fmt.Sprintf("%s prefix-list loopbacks_ips seq 10 permit %s le %d", ipWord(u.local.Is6()), everything, u.local.BitLen())
		f.setSource("bgp", "correct_src", 0, "prefix-list loopbacks_ips", u.local, u.local.Is6())
	}
	return nil
}

func addISISController(f *frrConfig, c sdn.Controller) {
	router := f.isis.at("router isis "+c.ISISDomain).add(" net %s", c.ISISNet)
	router.add(" redistribute ipv4 connected level-1").add(" redistribute ipv6 connected level-1").add(" log-adjacency-changes")
	for _, name := range c.ISISInterfaces {
		f.isisInterfaces.at("interface "+name).add(" ip router isis %s", c.ISISDomain)
	}
}

func (g *generator) addEVPNZone(f *frrConfig, z sdn.Zone, c sdn.Controller) {
	vrf, asn := sdn.VRF(z.ID), g.ownASN(c)
	u, _ := g.evpnUnderlay(c) // the controller has been added with it
	id, err := g.routerID(u)
	if err != nil || z.VRFVXLAN == 0 {
		return
	}
	r := &bgpRouter{header: fmt.Sprintf("router bgp %d vrf %s", asn, vrf), families: blocks{}}
	r.options.add(" bgp router-id %s", id).add(" no bgp hard-administrative-reset").add(" no bgp graceful-restart notification")
	f.routers[vrf] = r
	f.vrfs.at("vrf "+vrf).add(" vni %d", z.VRFVXLAN)
	isExit := slices.Contains(z.ExitNodes, g.host.Node)
	if isExit && !z.ExitNodesLocalRouting || !isExit && z.AdvertiseSubnets {
		r.families.at(ipv4Unicast).add("  redistribute connected")
		r.families.at(ipv6Unicast).add("  redistribute connected")
	}
	var evpn block
	if isExit {
		g.addExitNode(f, z)
		evpn.add("  default-originate ipv4").add("  default-originate ipv6")
	} else if z.AdvertiseSubnets {
		evpn.add("  advertise ipv4 unicast").add("  advertise ipv6 unicast")
	}
	evpn.addIf(asn != c.ASN, "  route-target import %d:%d", c.ASN, z.VRFVXLAN)
	for _, target := range z.RouteTargetImports {
		evpn.add("  route-target import %s", target)
	}
	if evpn.addIf(asn != c.ASN, "  route-target export %d:%d", c.ASN, z.VRFVXLAN); len(evpn) > 0 {
		r.families[l2vpnEVPN] = &evpn
	}
}

// addExitNode connects a zone's VRF with the node's main table, but not with other zones.
func (g *generator) addExitNode(f *frrConfig, z sdn.Zone) {
	var foreign []netip.Prefix
	for _, s := range g.Subnets {
		if s.Zone != z.ID {
			foreign = append(foreign, s.Prefix)
		}
	}
	slices.SortStableFunc(foreign, func(a, b netip.Prefix) int { return a.Addr().Compare(b.Addr()) })
	for _, p := range slices.Compact(foreign) {
		f.vrfs.at("vrf "+sdn.VRF(z.ID)).add(" %s route %s null0", ipWord(p.Addr().Is6()), p)
	}
	preferPrimaryExit(f, z.PrimaryExitNode == "" || z.PrimaryExitNode == g.host.Node)
	if !z.ExitNodesLocalRouting {
		for _, family := range []string{ipv4Unicast, ipv6Unicast} {
			imports := f.routers[""].families.at(family)
			at := slices.Index(*imports, "  neighbor BGP activate")
			if at < 0 {
				at = len(*imports)
			}
			*imports = slices.Insert(*imports, at, "  import vrf "+sdn.VRF(z.ID))
		}
		return
	}
	for _, v := range g.VNetsOf(z.ID) {
		for _, s := range g.subnets[v.ID] {
			via := "10.255.255.2"
			if s.Prefix.Addr().Is6() {
				via = "fe80::2"
			}
			f.routes = append(f.routes, fmt.Sprintf("%s route %s %s xvrf_%s", ipWord(s.Prefix.Addr().Is6()), s.Prefix, via, z.ID))
		}
	}
}

// preferPrimaryExit makes a primary exit node ignore the default routes of others, and any other
// exit node announce its own with a worse metric.
func preferPrimaryExit(f *frrConfig, isPrimary bool) {
	f.prefixLists["only_default"] = "ip prefix-list only_default seq 1 permit 0.0.0.0/0"
	f.prefixLists["only_default_v6"] = "ipv6 prefix-list only_default_v6 seq 1 permit ::/0"
	name, action := vtepOut, "permit"
	if isPrimary {
		name, action = vtepIn, "deny"
	}
	var entries []routeMapEntry
	for _, match := range []string{"ip address prefix-list only_default", "ipv6 address prefix-list only_default_v6"} {
		e := routeMapEntry{action: action}
		e.lines.add(" match %s", match).addIf(!isPrimary, " set metric 200")
		entries = append(entries, e)
	}
	f.routeMaps[name] = append(entries, f.routeMaps[name]...)
}
