package node

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"etcpve/agents/kit/netdump"
	"etcpve/agents/network/bridgeport"
	"etcpve/agents/network/sdn/generate"
	"etcpve/agents/network/sdn/guestport"
	"etcpve/cfs/format/sdn"
)

// A portChange gives the port of a running guest the flags of its VNet.
type portChange struct {
	VNet, Port string
	Flags      bridgeport.Flags
}

func portChanges(networks []generate.Network, h generate.Host, macs map[string]string) (changes []portChange, err error) {
	var have map[string]netlink.Protinfo
	for _, n := range networks {
		for _, port := range h.Links[n.Name()].GuestPorts {
			if have == nil {
				if have, err = netdump.Retry(netdump.Tries, portFlags); err != nil {
					return nil, fmt.Errorf("list the flags of bridge ports: %w", err)
				}
			}
			mac, isOwn := macs[port]
			want := guestport.FlagsOf(n.Zone, n.VNet, mac)
			flags, isPort := have[port]
			// The port of a guest that is migrating is left as it was plugged.
			learningDiffers := flags.Learning != (want.OnlyMAC == "") && (isOwn || !n.Zone.DisableMACLearning)
			if isPort && (flags.Isolated != want.Isolated || learningDiffers) {
				changes = append(changes, portChange{n.Name(), port, want})
			}
		}
	}
	return changes, nil
}

// portFlags returns the flags of all ports of Linux bridges, in one request.
func portFlags() (map[string]netlink.Protinfo, error) {
	request := nl.NewNetlinkRequest(unix.RTM_GETLINK, unix.NLM_F_DUMP)
	request.AddData(nl.NewIfInfomsg(unix.AF_BRIDGE))
	messages, err := request.Execute(unix.NETLINK_ROUTE, unix.RTM_NEWLINK)
	all := map[string]netlink.Protinfo{}
	for _, m := range messages {
		if link, err := netlink.LinkDeserialize(&unix.NlMsghdr{Type: unix.RTM_NEWLINK}, m); err == nil && link.Attrs().Protinfo != nil {
			all[link.Attrs().Name] = *link.Attrs().Protinfo
		}
	}
	return all, err
}

// A neighborChange is the permanent ARP and NDP entries that a VNet needs. An anycast gateway cannot
// ask for the MAC address of a guest on another node, because that node's gateway would get the answer.
type neighborChange struct {
	VNet string
	Set  map[netip.Addr]string // "" removes an entry
}

func neighborChanges(networks []generate.Network, h generate.Host, addresses []sdn.Address) (changes []neighborChange, err error) {
	if !slices.ContainsFunc(networks, generate.Network.IsAnycast) {
		return nil, nil
	}
	entries, err := netdump.Retry(netdump.Tries, func() ([]netlink.Neigh, error) { return netlink.NeighList(0, netlink.FAMILY_ALL) })
	if err != nil {
		return nil, fmt.Errorf("list the neighbors: %w", err)
	}
	for _, n := range networks {
		if !n.IsAnycast() {
			continue
		}
		set := reservedMACs(n, addresses)
		for _, e := range entries {
			ip, ok := netip.AddrFromSlice(e.IP)
			if ip = ip.Unmap(); !ok || e.LinkIndex != h.Links[n.Name()].Index || e.State != netlink.NUD_PERMANENT {
				continue
			}
			if mac := set[ip]; mac == e.HardwareAddr.String() {
				delete(set, ip)
			} else {
				set[ip] = mac
			}
		}
		if len(set) > 0 {
			changes = append(changes, neighborChange{n.Name(), set})
		}
	}
	return changes, nil
}

func reservedMACs(n generate.Network, addresses []sdn.Address) map[netip.Addr]string {
	macs := map[netip.Addr]string{}
	for _, a := range addresses {
		if a.Zone != n.Zone.ID || !slices.ContainsFunc(n.Subnets, func(s sdn.Subnet) bool { return s.Prefix.Contains(a.IP) && n.NodeAddress(s).IsValid() }) {
			continue
		}
		if mac, err := net.ParseMAC(a.MAC); err == nil {
			macs[a.IP] = mac.String()
		}
	}
	return macs
}

func (c neighborChange) apply() error {
	link, err := netlink.LinkByName(c.VNet)
	if err != nil {
		return fmt.Errorf("bridge %s: %w", c.VNet, err)
	}
	for ip, mac := range c.Set {
		entry := &netlink.Neigh{LinkIndex: link.Attrs().Index, IP: ip.AsSlice(), State: netlink.NUD_PERMANENT}
		if entry.HardwareAddr, _ = net.ParseMAC(mac); mac != "" {
			err = netlink.NeighSet(entry)
		} else if err = netlink.NeighDel(entry); errors.Is(err, unix.ENOENT) {
			err = nil
		}
		if err != nil {
			return fmt.Errorf("neighbor entry for %s: %w", ip, err)
		}
	}
	return nil
}
