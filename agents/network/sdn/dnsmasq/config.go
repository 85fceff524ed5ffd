// Package dnsmasq runs one dnsmasq for each VNet whose zone has DHCP. It hands out the addresses
// that are reserved in the IPAM and no others, answers for the names of the zone's guests, and
// sends router advertisements.
package dnsmasq

import (
	"cmp"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"slices"
	"strings"

	"etcpve/agents/network/sdn/generate"
	"etcpve/cfs/format/lazyregexp"
	"etcpve/cfs/format/sdn"
)

// A Config is the configuration of one server.
type Config struct {
	VNet    string
	Options string // a change needs a restart
	Ethers  string // the reservations
	Hosts   string // the names
}

// hostName matches what can be written into a hosts file. People can edit the IPAM's file.
var hostName = lazyregexp.New(`^[A-Za-z0-9]([A-Za-z0-9.-]*[A-Za-z0-9])?$`)

// leaseTime is how long an address is leased. Guests renew it, and so learn of changes, after half of that.
const leaseTime = "1h"

// Zone is what the servers of one zone share.
type Zone struct {
	domain    string
	addresses []sdn.Address
	hosts     string

	Warnings []string // about names
}

// NewZone prepares the names of a zone's guests, from the subnets and addresses of all zones.
func NewZone(z sdn.Zone, subnets []sdn.Subnet, addresses []sdn.Address) Zone {
	zone := Zone{domain: cmp.Or(z.DNSZone, strings.ToLower(z.ID)+".internal")}
	domains := map[netip.Prefix]string{}
	for _, s := range subnets {
		if s.Zone == z.ID {
			domains[s.Prefix] = zone.domainOf(s)
		}
	}
	var hosts strings.Builder
	owners := map[string]uint32{}
	for _, a := range addresses {
		if a.Zone != z.ID || a.Gateway || a.IsFormer {
			continue
		}
		zone.addresses = append(zone.addresses, a)
		short, _, _ := strings.Cut(a.Hostname, ".")
		if sdn.IsDiscoveryName(short) {
			zone.warn("the name %s of guest %d is not published, because clients would send their traffic there", short, a.VMID)
			continue
		}
		if !hostName.MatchString(short) {
			continue
		}
		name := short + "." + cmp.Or(domains[a.Subnet], zone.domain)
		fmt.Fprintf(&hosts, "%s %s %s\n", a.IP, name, short)
		if first, isTaken := owners[strings.ToLower(name)]; !isTaken {
			owners[strings.ToLower(name)] = a.VMID
		} else if first != a.VMID {
			zone.warn("the guests %d and %d both have the name %s", min(first, a.VMID), max(first, a.VMID), name)
		}
	}
	zone.hosts = hosts.String()
	return zone
}

// maxWarnings keeps the many clones of one name from filling the status.
const maxWarnings = 10

func (z *Zone) warn(format string, args ...any) {
	if text := fmt.Sprintf(format, args...); len(z.Warnings) < maxWarnings && !slices.Contains(z.Warnings, text) {
		z.Warnings = append(z.Warnings, text)
	}
}

func (z Zone) domainOf(s sdn.Subnet) string {
	return strings.TrimPrefix(s.DNSZonePrefix+"."+z.domain, ".")
}

// Configure returns the configuration of a VNet's server, and why it cannot serve some subnets.
// ok is false if it can serve none.
func (z Zone) Configure(n generate.Network, h generate.Host) (c Config, problems []string, ok bool) {
	options := []string{
		"interface=" + n.Name(), "except-interface=lo", "bind-dynamic", "no-hosts", "domain-needed", "quiet-ra",
		"dhcp-ignore=tag:!known", "dhcp-ignore-names", "dhcp-lease-max=65536", "domain=" + z.domain,
	}
	if n.Zone.DNS == "" { // else the zone's DNS server has more names in the domain
		options = append(options, "local=/"+z.domain+"/")
	}
	if n.Zone.Type != "bridge" { // on which a server of another node, or of somebody else, can answer too
		options = append(options, "dhcp-authoritative")
	}
	var served []netip.Prefix
	var advertises, routes6 bool
	for _, s := range n.Subnets {
		own, err := serverAddress(n, s, h)
		if err != nil {
			problems = append(problems, fmt.Sprintf("subnet %s: no DHCP: %v", s.Prefix, err))
			continue
		}
		options = append(options, z.subnetOptions(s, fmt.Sprint("subnet", len(served)), own, h.Links[n.Name()].MTU)...)
		served = append(served, s.Prefix)
		advertises, routes6 = advertises || own.Is6(), routes6 || own.Is6() && own == s.Gateway
	}
	if advertises {
		options = append(options, "enable-ra")
	}
	if advertises && !routes6 {
		options = append(options, "ra-param="+n.Name()+",0,0") // the node is no default router
	}
	return Config{n.Name(), strings.Join(options, "\n") + "\n", z.ethers(served), z.hosts}, problems, len(served) > 0
}

// serverAddress returns the address from which the node serves a subnet.
func serverAddress(n generate.Network, s sdn.Subnet, h generate.Host) (netip.Addr, error) {
	own := n.NodeAddress(s)
	for _, p := range h.Links[n.Name()].Addresses {
		if n.Zone.Type == "bridge" && p.Masked() == s.Prefix.Masked() && (!own.IsValid() || p.Addr() == s.Gateway) {
			own = p.Addr()
		}
	}
	switch {
	case !own.IsValid() && n.Zone.Type == "bridge":
		return own, fmt.Errorf("bridge %s has no address in it", n.Name())
	case !s.Prefix.Contains(own):
		return own, fmt.Errorf("the node has no address in it; set a gateway or dhcp-server")
	case own.Is6() && s.Prefix.Bits() < 64:
		return own, fmt.Errorf("dnsmasq needs a prefix length of at least 64")
	}
	return own, nil
}

func (z Zone) subnetOptions(s sdn.Subnet, tag string, own netip.Addr, mtu int) []string {
	network, resolver := s.Prefix.Masked().Addr(), cmp.Or(s.DHCPDNSServer, own)
	option := "dhcp-option=tag:" + tag + ","
	if own.Is6() {
		return []string{
			fmt.Sprintf("dhcp-range=set:%s,%s,static,%d,%s", tag, network, s.Prefix.Bits(), leaseTime),
			fmt.Sprintf("%soption6:dns-server,[%s]", option, resolver), option + "option6:domain-search," + z.domainOf(s),
		}
	}
	router := option + "option:router" // without a value, none is sent
	if s.Gateway.IsValid() {
		router += "," + s.Gateway.String()
	}
	return []string{
		fmt.Sprintf("dhcp-range=set:%s,%s,static,%s,%s", tag, network, net.IP(net.CIDRMask(s.Prefix.Bits(), 32)), leaseTime),
		router, option + "option:dns-server," + resolver.String(), option + "option:domain-name," + z.domainOf(s),
		fmt.Sprintf("dhcp-option-force=tag:%s,option:mtu,%d", tag, cmp.Or(mtu, 1500)),
	}
}

// ethers returns a line for each MAC address, with its first address of each family in some subnets.
func (z Zone) ethers(subnets []netip.Prefix) string {
	byMAC := map[string][2]string{}
	for _, a := range z.addresses {
		mac, err := net.ParseMAC(a.MAC)
		if err != nil || !slices.ContainsFunc(subnets, func(p netip.Prefix) bool { return p.Contains(a.IP) }) {
			continue
		}
		fields := byMAC[mac.String()]
		if a.IP.Is4() {
			fields[0] = cmp.Or(fields[0], ","+a.IP.String())
		} else {
			fields[1] = cmp.Or(fields[1], ",["+a.IP.String()+"]")
		}
		byMAC[mac.String()] = fields
	}
	var b strings.Builder
	for _, mac := range slices.Sorted(maps.Keys(byMAC)) {
		b.WriteString(mac + byMAC[mac][0] + byMAC[mac][1] + "\n")
	}
	return b.String()
}
