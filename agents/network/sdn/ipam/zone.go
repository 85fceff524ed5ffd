package ipam

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"slices"
	"strings"

	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/format/sdn"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout"
)

// A Zone is what the configuration asks of the addresses in one SDN zone.
type Zone struct {
	Name       string
	Networks   []Network
	IPAMs, DNS map[string]sdn.Server
}

// A Network is a subnet whose addresses are managed. As in Proxmox VE, a subnet and its gateway
// are registered when they are saved, but guests get addresses only from applied subnets.
type Network struct {
	sdn.Subnet
	Settings  sdn.Zone
	IsApplied bool
	Reserved  []netip.Addr // the gateway and the DHCP server, both as saved and as applied
}

// ReadZones returns the zones that have an IPAM in the saved or the applied configuration.
func ReadZones(v *view.View) (Zones, error) {
	saved, e1 := sdn.Saved(v)
	running, e2 := sdn.Running(v)
	ipams, e3 := sdn.IPAMs(v)
	servers, e4 := sdn.DNSServers(v)
	if err := errors.Join(e1, e2, e3, e4); err != nil {
		return Zones{}, err
	}
	all := Zones{byName: map[string]Zone{}, unknown: Zone{IPAMs: ipams, DNS: servers}}
	for _, c := range []*sdn.Config{running, saved} {
		for _, settings := range c.Zones {
			if settings.IPAM != "" {
				all.byName[settings.ID] = all.Zone(settings.ID)
			}
		}
		for _, n := range c.Subnets {
			if settings, _ := c.Zone(n.Zone); settings.IPAM != "" && n.Prefix.IsValid() {
				z := all.byName[n.Zone]
				z.addNetwork(Network{Subnet: n, Settings: settings, IsApplied: c == running})
				all.byName[n.Zone] = z
			}
		}
	}
	return all, nil
}

// Zones are the zones of a tree.
type Zones struct {
	byName  map[string]Zone
	unknown Zone // has only the servers, for addresses whose zone is gone
}

// Zone returns a zone, which has no networks if it does not exist or has no IPAM.
func (all Zones) Zone(name string) Zone {
	z, ok := all.byName[name]
	if !ok {
		z = all.unknown
		z.Name = name
	}
	return z
}

// addNetwork adds a network. One that overlaps an applied one waits until it is applied itself.
func (z *Zone) addNetwork(n Network) {
	i := slices.IndexFunc(z.Networks, func(o Network) bool { return o.Prefix.Overlaps(n.Prefix) })
	if i < 0 || n.IsApplied {
		i, z.Networks = len(z.Networks), append(z.Networks, n)
	}
	for _, ip := range []netip.Addr{n.Gateway, n.DHCPServer} {
		if known := &z.Networks[i]; known.Prefix.Contains(ip) && !slices.Contains(known.Reserved, ip) {
			known.Reserved = append(known.Reserved, ip)
		}
	}
}

// NetworkOf returns the network that contains an address.
func (z Zone) NetworkOf(ip netip.Addr) (Network, bool) {
	for i := range z.Networks {
		if z.Networks[i].Prefix.Contains(ip) {
			return z.Networks[i], true
		}
	}
	return Network{}, false
}

// externalIPAM returns the name of the network's IPAM, or "" for the built-in one.
func (z Zone) externalIPAM(n Network) string {
	if z.IPAMs[n.Settings.IPAM].Type == sdn.BuiltinIPAM {
		return ""
	}
	return n.Settings.IPAM
}

// Place returns an address as it is stored in a network, with the servers on which it is registered.
func (z Zone) Place(n Network, a sdn.Address) sdn.Address {
	a.Zone, a.Subnet, a.Registered = z.Name, n.Prefix, sdn.Registration{IPAM: z.externalIPAM(n)}
	if a.Gateway {
		a.Hostname, a.MAC, a.VMID = "", "", 0
	}
	host, domain := strings.ToLower(n.hostnameOf(a)), strings.ToLower(n.Settings.DNSZone)
	if host == "" || domain == "" || sdn.IsDiscoveryName(host) {
		return a
	}
	suffix := "." + strings.TrimPrefix(strings.ToLower(n.DNSZonePrefix)+"."+domain, ".")
	name := strings.TrimSuffix(host, suffix) + suffix
	if n.Settings.DNS != "" {
		a.Registered.Forward = sdn.Record{Server: n.Settings.DNS, Zone: domain, Name: name}
	}
	if n.Settings.ReverseDNS != "" {
		a.Registered.Reverse = sdn.Record{Server: n.Settings.ReverseDNS, Name: name}
	}
	return a
}

func (n Network) hostnameOf(a sdn.Address) string {
	if a.Gateway && a.IP == n.Gateway {
		return n.VNet + "-gw"
	}
	return a.Hostname
}

// A NIC is a network device of a guest.
type NIC struct {
	VMID                  uint32
	Key                   string // such as net0
	Bridge, MAC, Hostname string
	Static                []netip.Addr // those that the guest's file sets
}

func (n NIC) String() string { return fmt.Sprintf("guest %d %s", n.VMID, n.Key) }

// A Guest is the part of a guest's file that addresses depend on.
type Guest struct {
	NICs     []NIC // with those among the pending changes; a template has none
	IsLocked bool  // a task may have left the file incomplete
}

// ReadGuest returns the network devices of a guest. One without a MAC address is left out until it has one.
func ReadGuest(v *view.View, g layout.Guest) (Guest, error) {
	return view.Parsed(v, g.Path(), func(text string) (parsed Guest) {
		c, _ := guest.Parse(g.Kind, g.VMID, text)
		if parsed.IsLocked = c.Main.Has("lock"); schema.IsTrue(c.Main.Get("template"), false) {
			return parsed
		}
		hostname := cmp.Or(c.Main.Get("name"), c.Main.Get("hostname"), fmt.Sprint(map[layout.Kind]string{layout.QEMU: "vm", layout.LXC: "ct"}[g.Kind], g.VMID))
		for _, s := range []*guest.Section{c.Main, c.Pending} {
			for _, key := range s.Series("net") {
				n, err := guest.ParseNet(g.Kind, key, s.Get(key))
				isListed := func(o NIC) bool { return o.Bridge == n.Bridge && strings.EqualFold(o.MAC, n.MAC) }
				if err != nil || n.MAC == "" || slices.ContainsFunc(parsed.NICs, isListed) {
					continue
				}
				parsed.NICs = append(parsed.NICs, NIC{g.VMID, key, n.Bridge, n.MAC, hostname, staticAddresses(c, n)})
			}
		}
		return parsed
	})
}

// staticAddresses returns the addresses that a container's device or cloud-init sets.
func staticAddresses(c *guest.Config, n guest.Net) (all []netip.Addr) {
	options := n.Options
	if c.Kind == layout.QEMU {
		options, _ = c.Main.Values(c.Kind, fmt.Sprint("ipconfig", n.Index))
	}
	for _, key := range []string{"ip", "ip6"} {
		if p, err := netip.ParsePrefix(options[key]); err == nil {
			all = append(all, p.Addr())
		}
	}
	return all
}

// readGuests returns the guests of a node.
func readGuests(v *view.View, node string) (map[uint32]Guest, error) {
	all := map[uint32]Guest{}
	for _, kind := range []layout.Kind{layout.QEMU, layout.LXC} {
		dir := "nodes/" + node + "/" + kind.Dir()
		names, err := v.List(dir)
		if err != nil {
			return nil, err
		}
		for _, name := range names {
			if g, ok := layout.GuestOf(dir + "/" + name); ok {
				if all[g.VMID], err = ReadGuest(v, g); err != nil && !errors.Is(err, fs.ErrNotExist) {
					return nil, err
				}
			}
		}
	}
	return all, nil
}
