package kernel

import (
	"encoding/binary"
	"errors"
	"net"
	"net/netip"
	"os"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"etcpve/agents/network/links/option"
	"etcpve/agents/network/links/spec"
)

func toIPNet(p netip.Prefix) *net.IPNet {
	if !p.IsValid() {
		return nil
	}
	return &net.IPNet{IP: p.Addr().AsSlice(), Mask: net.CIDRMask(p.Bits(), p.Addr().BitLen())}
}

func (c *Conn) device(name string) (netlink.Link, error) {
	index, err := c.Index(name)
	return &netlink.Device{LinkAttrs: netlink.LinkAttrs{Name: name, Index: index}}, err
}

// AddAddress adds an address, or changes its lifetime. An IPv6 address can be used at once, without
// duplicate address detection.
func (c *Conn) AddAddress(name string, a spec.Address) error {
	link, err := c.device(name)
	if err != nil {
		return err
	}
	address := &netlink.Addr{IPNet: toIPNet(a.Prefix), Peer: toIPNet(a.Peer), Broadcast: a.Broadcast.AsSlice(), Label: a.Label,
		ValidLft: a.Lifetime, PreferedLft: a.Lifetime}
	if a.Family() == 6 {
		address.Flags = unix.IFA_F_NODAD
	} else if a.Prefix.Addr().IsLoopback() {
		address.Scope = unix.RT_SCOPE_HOST
	}
	return c.handle.AddrReplace(link, address)
}

// DeleteAddress deletes one address, and keeps the others of its subnet.
func (c *Conn) DeleteAddress(name string, a spec.Address) error {
	link, err := c.device(name)
	if err != nil {
		return err
	}
	const promote = "promote_secondaries"
	if before, _ := os.ReadFile(sysctlPath(option.IPv4, name, promote)); a.Family() == 4 && string(before) == "0\n" && writeSysctl(option.IPv4, name, promote, "1") == nil {
		defer func() { _ = writeSysctl(option.IPv4, name, promote, "0") }() // it does no harm if it stays on
	}
	err = c.handle.AddrDel(link, &netlink.Addr{IPNet: toIPNet(a.Prefix), Peer: toIPNet(a.Peer)})
	if errors.Is(err, unix.EADDRNOTAVAIL) {
		return nil
	}
	return err
}

func (c *Conn) route(r spec.Route) (route *netlink.Route, err error) {
	route = &netlink.Route{Dst: toIPNet(r.To), Gw: r.Via.AsSlice(), Src: r.Source.AsSlice(), Table: r.Table, Priority: int(r.Metric), Type: routeTypes[r.Type]}
	if r.Link != "" {
		route.LinkIndex, err = c.Index(r.Link)
	}
	return route, err
}

// ReplaceRoute adds a route, in place of the one with the same key.
func (c *Conn) ReplaceRoute(r spec.Route) error {
	route, err := c.route(r)
	if err != nil {
		return err
	}
	if route.MTU = r.MTU; r.OnLink {
		route.Flags = unix.RTNH_F_ONLINK
	}
	if r.Type == "" && !r.Via.IsValid() && r.To.Addr().Is4() {
		route.Scope = netlink.SCOPE_LINK
	}
	return c.handle.RouteReplace(route)
}

// DeleteRoute deletes a route. One that is gone already is no error.
func (c *Conn) DeleteRoute(r spec.Route) error {
	route, err := c.route(r)
	if err == nil {
		route.Scope = netlink.SCOPE_NOWHERE // any
		err = c.handle.RouteDel(route)
	}
	if errors.Is(err, unix.ESRCH) || errors.Is(err, unix.ENODEV) {
		return nil
	}
	return err
}

// Announce tells the neighbours of a link which MAC address now has an IP address, with a gratuitous
// ARP request or an unsolicited neighbour advertisement.
func (c *Conn) Announce(name string, ip netip.Addr) error {
	link, err := c.handle.LinkByName(name)
	if err != nil || len(link.Attrs().HardwareAddr) != 6 {
		return err
	}
	mac, index := link.Attrs().HardwareAddr, link.Attrs().Index
	if ip.Is4() {
		request := slices.Concat([]byte{0, 1, 8, 0, 6, 4, 0, 1}, mac, ip.AsSlice(), make([]byte, 6), ip.AsSlice())
		protocol := binary.NativeEndian.Uint16(binary.BigEndian.AppendUint16(nil, unix.ETH_P_ARP))
		return sendPacket(unix.AF_PACKET, unix.SOCK_DGRAM, 0, request,
			&unix.SockaddrLinklayer{Protocol: protocol, Ifindex: index, Halen: 6, Addr: [8]byte{255, 255, 255, 255, 255, 255}})
	}
	const advertisement, override, targetMAC = 136, 0x20, 2
	message := slices.Concat([]byte{advertisement, 0, 0, 0, override, 0, 0, 0}, ip.AsSlice(), []byte{targetMAC, 1}, mac)
	return sendPacket(unix.AF_INET6, unix.SOCK_RAW, unix.IPPROTO_ICMPV6, message,
		&unix.SockaddrInet6{Addr: netip.IPv6LinkLocalAllNodes().As16(), ZoneId: uint32(index)})
}

func sendPacket(family, kind, protocol int, packet []byte, to unix.Sockaddr) error {
	fd, err := unix.Socket(family, kind|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, protocol)
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	if family == unix.AF_INET6 { // neighbours ignore any other hop limit
		if err := unix.SetsockoptInt(fd, unix.IPPROTO_IPV6, unix.IPV6_MULTICAST_HOPS, 255); err != nil {
			return err
		}
	}
	return unix.Sendto(fd, packet, 0, to)
}

// HasAddress reports whether a link has an address of a family that is not link-local.
func (c *Conn) HasAddress(name string, family spec.Family) bool {
	link, err := c.device(name)
	if err != nil {
		return false
	}
	addresses, _ := c.handle.AddrList(link, netlink.FAMILY_ALL) // an interrupted dump only makes the caller ask again
	return slices.ContainsFunc(addresses, func(a netlink.Addr) bool { return a.IP.IsGlobalUnicast() && spec.FamilyOf(toAddr(a.IP)) == family })
}
