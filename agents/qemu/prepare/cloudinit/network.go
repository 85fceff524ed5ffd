package cloudinit

import (
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"

	"etcpve/agents/qemu/machine/cmdline"
	"etcpve/agents/qemu/machine/config"
)

// A nic is one network card with what it shall be set to.
type nic struct {
	name, mac string
	ip4, ip6  string // an address with its prefix length, dhcp, auto, or ""
	gw4, gw6  string
}

// nics are the cards that have an ipconfig.
func nics(c config.Config) (all []nic, err error) {
	keys := c.Indexed("net")
	slices.Sort(keys) // as Proxmox VE has them, net10 before net2
	for _, key := range keys {
		n, _ := config.Index(key, "net")
		ipconfig := fmt.Sprintf("ipconfig%d", n)
		if c[ipconfig] == "" {
			continue
		}
		card, err := cmdline.NICOptions(c, key)
		if err != nil {
			return nil, err
		}
		o, err := c.Options(ipconfig, "")
		if err != nil {
			return nil, err
		}
		for option, ok := range map[string]func(string) bool{"ip": isIPv4, "ip6": isIPv6} {
			if o[option] != "" && !ok(o[option]) {
				return nil, config.Errorf(ipconfig, "%s: %q is neither an address with its prefix length nor dhcp", option, o[option])
			}
		}
		all = append(all, nic{name: fmt.Sprintf("eth%d", n), mac: strings.ToLower(card["macaddr"]), ip4: o["ip"], ip6: o["ip6"], gw4: o["gw"], gw6: o["gw6"]})
	}
	return all, nil
}

func isIPv4(s string) bool {
	p, err := netip.ParsePrefix(s)
	return s == "dhcp" || err == nil && p.Addr().Is4()
}

func isIPv6(s string) bool {
	p, err := netip.ParsePrefix(s)
	return s == "dhcp" || s == "auto" || err == nil && p.Addr().Is6()
}

// split returns the address and the mask of an IPv4 prefix that was checked.
func split(prefix string) (address, mask string) {
	p, err := netip.ParsePrefix(prefix)
	if err != nil {
		return prefix, ""
	}
	return p.Addr().String(), net.IP(net.CIDRMask(p.Bits(), 32)).String()
}

// networkConfig is version 1 of cloud-init's own form.
func (g guestData) networkConfig() []byte {
	var b strings.Builder
	line := func(format string, args ...any) { fmt.Fprintf(&b, format+"\n", args...) }
	line("version: 1")
	line("config:")
	for _, n := range g.nics {
		line("    - type: physical")
		line("      name: %s", n.name)
		if n.mac != "" {
			line("      mac_address: '%s'", n.mac)
		}
		line("      subnets:")
		n.subnets(line)
	}
	line("    - type: nameserver")
	items := func(name string, values []string) {
		if len(values) > 0 {
			line("      %s:", name)
		}
		for _, v := range values {
			line("      - '%s'", v)
		}
	}
	items("address", g.nameservers)
	items("search", g.search)
	return []byte(b.String())
}

func (n nic) subnets(line func(format string, args ...any)) {
	switch n.ip4 {
	case "":
	case "dhcp":
		line("      - type: dhcp4")
	default:
		address, mask := split(n.ip4)
		line("      - type: static")
		line("        address: '%s'", address)
		line("        netmask: '%s'", mask)
		if n.gw4 != "" {
			line("        gateway: '%s'", n.gw4)
		}
	}
	switch n.ip6 {
	case "":
	case "dhcp":
		line("      - type: dhcp6")
	case "auto":
		line("      - type: ipv6_slaac")
	default:
		line("      - type: static6")
		line("        address: '%s'", n.ip6)
		if n.gw6 != "" {
			line("        gateway: '%s'", n.gw6)
		}
	}
}

// interfaces is the form of Debian's /etc/network/interfaces, which a config
// drive has. Windows reads the name servers of each card, and knows no lo.
func (g guestData) interfaces(windows bool) []byte {
	var b strings.Builder
	line := func(format string, args ...any) { fmt.Fprintf(&b, format+"\n", args...) }
	servers := strings.Join(g.nameservers, " ")
	if !windows {
		line("auto lo")
		line("iface lo inet loopback\n")
		if servers != "" {
			line("        dns_nameservers %s", servers)
		}
		if len(g.search) > 0 {
			line("        dns_search %s", strings.Join(g.search, " "))
		}
		servers = ""
	}
	for _, n := range g.nics {
		line("auto %s", n.name)
		n.stanzas(line, servers)
	}
	return []byte(b.String())
}

// stanzas are those of one card; static ones name the servers, if there are any.
func (n nic) stanzas(line func(format string, args ...any), servers string) {
	static := func(address, mask, gateway string) {
		line("        address %s", address)
		line("        netmask %s", mask)
		if gateway != "" {
			line("        gateway %s", gateway)
		}
		if servers != "" {
			line("        dns-nameservers %s", servers)
		}
	}
	switch n.ip4 {
	case "":
	case "dhcp":
		line("iface %s inet dhcp", n.name)
	default:
		address, mask := split(n.ip4)
		line("iface %s inet static", n.name)
		static(address, mask, n.gw4)
	}
	switch n.ip6 {
	case "":
	case "dhcp", "auto":
		line("iface %s inet6 %s", n.name, n.ip6)
	default:
		address, bits, _ := strings.Cut(n.ip6, "/")
		line("iface %s inet6 static", n.name)
		static(address, bits, n.gw6)
	}
}
