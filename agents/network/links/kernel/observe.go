package kernel

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"etcpve/agents/network/links/option"
	"etcpve/agents/network/links/spec"
)

// A State is the network as the kernel has it.
type State struct {
	Links    map[string]*Link
	Routes   []spec.Route      // static ones with one next hop; not those of routing daemons
	Defaults map[string]string // of the options that are sysctls
}

// A Link is a link as the kernel has it.
type Link struct {
	Name         string
	Index        int
	Kind         spec.Kind // spec.Existing for a NIC, and for a veth whose peer is in another namespace
	Parent       string
	Master       string
	Up           bool
	AltNames     []string
	PermanentMAC string
	Settings     map[string]string
	VLANs        *spec.VLANs // as a port of a bridge
	OwnVLANs     spec.VIDs   // that a bridge itself receives
	Addresses    []spec.Address
	Remotes      []netip.Addr // only of the VXLANs that Observe was asked for

	parent, master, primary int
}

// What a dump of links is to contain.
const (
	compressedVLANs = 1 << 2
	skipStatistics  = 1 << 3
)

// Observe reads the state, and changes nothing. It reads the remotes of the VXLANs for which
// wantRemotes is true, because each costs a dump.
func (c *Conn) Observe(wantRemotes func(name string) bool) (State, error) {
	var s State
	var byIndex map[int]*Link
	err := untilConsistent(func() (err error) {
		if byIndex, err = c.links(); err != nil {
			return err
		}
		if err = c.addresses(byIndex); err != nil {
			return err
		}
		s.Routes, err = c.routes(byIndex)
		return err
	})
	if err != nil {
		return s, fmt.Errorf("read the network from the kernel: %w", err)
	}
	s.Links, s.Defaults = make(map[string]*Link, len(byIndex)), sysctlDefaults()
	clear(c.indexes)
	for _, l := range byIndex {
		s.Links[l.Name], c.indexes[l.Name] = l, l.Index
		l.resolveNames(byIndex)
		if l.Kind == spec.VXLAN && wantRemotes(l.Name) {
			if err := untilConsistent(func() error { return c.remotes(l) }); err != nil {
				return s, fmt.Errorf("read the remotes of %s: %w", l.Name, err)
			}
		}
	}
	return s, nil
}

func (c *Conn) dump(kind int, h *nl.IfInfomsg, each func(message []byte), attrs ...*nl.RtAttr) error {
	return c.request(kind, unix.NLM_F_DUMP, h, attrs...).ExecuteIter(unix.NETLINK_ROUTE, 0, func(message []byte) bool {
		each(message)
		return true
	})
}

func (c *Conn) links() (map[int]*Link, error) {
	links := map[int]*Link{}
	err := c.dump(unix.RTM_GETLINK, header(unix.AF_UNSPEC, 0), func(message []byte) {
		l := decodeLink(message)
		links[l.Index] = l
	}, nl.NewRtAttr(unix.IFLA_EXT_MASK, nl.Uint32Attr(skipStatistics)))
	if err != nil {
		return nil, err
	}
	return links, c.dump(unix.RTM_GETLINK, header(unix.AF_BRIDGE, 0), func(message []byte) {
		l := links[int(nl.DeserializeIfInfomsg(message).Index)]
		for kind, value := range attributes(message[unix.SizeofIfInfomsg:]) {
			if kind != unix.IFLA_AF_SPEC || l == nil {
				continue
			}
			if vlans := decodeVLANs(value); l.Kind == spec.Bridge {
				l.OwnVLANs = vlans.Member
			} else {
				l.VLANs = vlans
			}
		}
	}, nl.NewRtAttr(unix.IFLA_EXT_MASK, nl.Uint32Attr(compressedVLANs)))
}

func uint32At(b []byte) int   { return int(binary.NativeEndian.Uint32(b)) }
func cString(b []byte) string { return string(bytes.TrimRight(b, "\x00")) }

func decodeLink(message []byte) *Link {
	head := nl.DeserializeIfInfomsg(message)
	l := &Link{Index: int(head.Index), Up: head.Flags&unix.IFF_UP != 0, Settings: make(map[string]string, 24)}
	elsewhere := false
	for kind, value := range attributes(message[unix.SizeofIfInfomsg:]) {
		switch kind {
		case unix.IFLA_IFNAME:
			l.Name = cString(value)
		case unix.IFLA_MASTER:
			l.master = uint32At(value)
		case unix.IFLA_LINK:
			l.parent = uint32At(value)
		case unix.IFLA_LINK_NETNSID:
			elsewhere = true
		case unix.IFLA_PERM_ADDRESS:
			l.PermanentMAC = net.HardwareAddr(value).String()
		case unix.IFLA_PROP_LIST:
			for _, name := range attributes(value) {
				l.AltNames = append(l.AltNames, cString(name))
			}
		case unix.IFLA_LINKINFO:
			l.decodeInfo(value)
		case unix.IFLA_AF_SPEC:
			l.decodeSysctls(value)
		default:
			l.decodeOption(option.General, kind, value)
		}
	}
	if elsewhere {
		l.Kind, l.parent = spec.Existing, 0
	}
	return l
}

func (l *Link) decodeOption(scope option.Scope, attr int, value []byte) {
	for _, o := range option.In(scope) {
		if o.Attr == attr || o.Attr6 != 0 && o.Attr6 == attr {
			l.Settings[o.Name] = o.Decode(value)
			return
		}
	}
}

func (l *Link) decodeInfo(info []byte) {
	masterKind := ""
	for kind, value := range attributes(info) {
		switch kind {
		case unix.IFLA_INFO_KIND:
			l.Kind = spec.Kind(cString(value))
		case unix.IFLA_INFO_DATA:
			l.decodeData(value)
		case unix.IFLA_INFO_SLAVE_KIND:
			masterKind = cString(value)
		case unix.IFLA_INFO_SLAVE_DATA:
			for attr, value := range attributes(value) {
				if masterKind == string(spec.Bridge) {
					l.decodeOption(option.Port, attr, value)
				} else if masterKind == string(spec.Bond) && attr == unix.IFLA_BOND_SLAVE_PERM_HWADDR {
					l.PermanentMAC = net.HardwareAddr(value).String()
				}
			}
		}
	}
}

// decodeData reads the attributes of the link's kind.
func (l *Link) decodeData(data []byte) {
	hasRootPort, topologyChanges := false, false
	for attr, value := range attributes(data) {
		switch {
		case l.Kind == spec.Bridge && attr == unix.IFLA_BR_ROOT_PORT:
			hasRootPort = binary.NativeEndian.Uint16(value) != 0
		case l.Kind == spec.Bridge && attr == unix.IFLA_BR_TOPOLOGY_CHANGE:
			topologyChanges = value[0] != 0
		case l.Kind == spec.Bond && attr == unix.IFLA_BOND_PRIMARY:
			l.primary = uint32At(value)
		case l.Kind == spec.VXLAN && attr == unix.IFLA_VXLAN_LINK:
			l.parent = uint32At(value)
		default:
			l.decodeOption(option.Scope(l.Kind), attr, value)
		}
	}
	if topologyChanges { // the kernel shortens it meanwhile
		l.Settings["bridge-ageing"] = option.Unknown
	}
	if hasRootPort { // the kernel shows the times of the spanning tree's root
		for _, name := range []string{option.ForwardDelay, "bridge-hello", "bridge-maxage"} {
			l.Settings[name] = option.Unknown
		}
	}
}

func (l *Link) decodeSysctls(families []byte) {
	for family, data := range attributes(families) {
		for attr, array := range attributes(data) {
			var scope option.Scope
			switch {
			case family == unix.AF_INET && attr == unix.IFLA_INET_CONF:
				scope = option.IPv4
			case family == unix.AF_INET6 && attr == unix.IFLA_INET6_CONF:
				scope = option.IPv6
			}
			for _, o := range option.In(scope) {
				if end := 4 * (o.Attr + 1); end <= len(array) {
					l.Settings[o.Name] = o.Decode(array[end-4 : end])
				}
			}
		}
	}
}

func sysctlDefaults() map[string]string {
	defaults := map[string]string{}
	for _, o := range slices.Concat(option.In(option.IPv4), option.In(option.IPv6)) {
		if value, err := os.ReadFile(sysctlPath(o.Scope, "default", o.Sysctl)); err == nil {
			defaults[o.Name], _ = o.Canonical(strings.TrimSpace(string(value)))
		}
	}
	return defaults
}

func (l *Link) resolveNames(byIndex map[int]*Link) {
	if parent := byIndex[l.parent]; parent != nil {
		l.Parent = parent.Name
	}
	if master := byIndex[l.master]; master != nil && master.Kind != "openvswitch" { // all ports of the switch have the master ovs-system
		l.Master = master.Name
	}
	if primary := byIndex[l.primary]; primary != nil {
		l.Settings[option.Primary] = primary.Name
	}
}

func decodeVLANs(entries []byte) *spec.VLANs {
	vlans, first := &spec.VLANs{}, 0
	for kind, value := range attributes(entries) {
		if kind != nl.IFLA_BRIDGE_VLAN_INFO {
			continue
		}
		info := nl.DeserializeBridgeVlanInfo(value)
		vid := int(info.Vid)
		if info.Flags&nl.BRIDGE_VLAN_INFO_RANGE_END == 0 {
			first = vid
		}
		vlans.Member.Add(first, vid)
		if info.EngressUntag() {
			vlans.Untagged.Add(first, vid)
		}
		if info.PortVID() {
			vlans.PVID = vid
		}
	}
	return vlans
}

func toAddr(ip net.IP) netip.Addr {
	addr, _ := netip.AddrFromSlice(ip)
	return addr.Unmap()
}

func toPrefix(n *net.IPNet) netip.Prefix {
	if n == nil {
		return netip.Prefix{}
	}
	length, _ := n.Mask.Size()
	return netip.PrefixFrom(toAddr(n.IP), length)
}

func (c *Conn) addresses(links map[int]*Link) error {
	all, err := c.handle.AddrList(nil, netlink.FAMILY_ALL)
	for _, a := range all {
		l := links[a.LinkIndex]
		if l == nil || a.Flags&unix.IFA_F_TEMPORARY != 0 && a.IP.To4() == nil {
			continue
		}
		address := spec.Address{Prefix: toPrefix(a.IPNet), Peer: toPrefix(a.Peer), Broadcast: toAddr(a.Broadcast)}
		if a.Label != l.Name {
			address.Label = a.Label
		}
		if a.Flags&unix.IFA_F_PERMANENT == 0 && uint32(a.ValidLft) != 1<<32-1 {
			address.Lifetime = max(1, a.ValidLft)
		}
		l.Addresses = append(l.Addresses, address)
	}
	return err
}

var routeTypes = map[string]int{"": unix.RTN_UNICAST, "blackhole": unix.RTN_BLACKHOLE, "unreachable": unix.RTN_UNREACHABLE, "prohibit": unix.RTN_PROHIBIT}

func (c *Conn) routes(links map[int]*Link) (routes []spec.Route, err error) {
	each := func(r netlink.Route) bool {
		// ifupdown2 marks its default routes as the kernel's.
		static := r.Protocol == unix.RTPROT_BOOT || r.Protocol == unix.RTPROT_STATIC || r.Protocol == unix.RTPROT_DHCP || r.Protocol == unix.RTPROT_KERNEL && r.Gw != nil
		if !static || len(r.MultiPath) > 0 || r.Via != nil || r.Encap != nil || r.Tos != 0 {
			return true
		}
		route := spec.Route{To: toPrefix(r.Dst), Via: toAddr(r.Gw), Source: toAddr(r.Src), Table: r.Table, Metric: uint32(r.Priority),
			MTU: r.MTU, OnLink: r.Flags&unix.RTNH_F_ONLINK != 0}
		if l := links[r.LinkIndex]; l != nil && r.Type == unix.RTN_UNICAST {
			route.Link = l.Name
		}
		for name, number := range routeTypes {
			if route.Type = name; number == r.Type {
				routes = append(routes, route)
			}
		}
		return true
	}
	for _, family := range []int{netlink.FAMILY_V4, netlink.FAMILY_V6} {
		if err := c.handle.RouteListFilteredIter(family, &netlink.Route{Table: unix.RT_TABLE_UNSPEC}, netlink.RT_FILTER_TABLE, each); err != nil {
			return nil, err
		}
	}
	return routes, nil
}

// remotes reads the entries of a VXLAN's forwarding table that flood to another host.
func (c *Conn) remotes(l *Link) error {
	l.Remotes = nil
	return c.dump(unix.RTM_GETNEIGH, header(unix.AF_BRIDGE, l.Index), func(message []byte) {
		n, err := netlink.NeighDeserialize(message)
		if err == nil && n.LinkIndex == l.Index && n.IP != nil && bytes.Equal(n.HardwareAddr, floodMAC) {
			l.Remotes = append(l.Remotes, toAddr(n.IP))
		}
	})
}
