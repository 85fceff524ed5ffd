package node

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"etcpve/agents/kit/host"
	"etcpve/agents/kit/netdump"
	"etcpve/agents/network/bridgeport"
	"etcpve/agents/network/sdn/generate"
	"etcpve/cfs/format/inherited"
	"etcpve/cfs/format/sdn"
	"etcpve/cfs/format/view"
)

func forwardingFile(version int) string {
	return fmt.Sprintf("/proc/sys/net/ipv%d/conf/all/forwarding", version)
}

func hasValue(file, value string) bool {
	text, _ := os.ReadFile(file) // an unreadable setting has no value
	return strings.TrimSpace(string(text)) == value
}

// forwarding is what the node has to route.
type forwarding struct {
	Missing []int // IP versions that it does not forward yet
	Limited []int // those that it forwards only for VNets and fabrics
}

// routingZones returns the zones that need the node to forward an IP version.
func routingZones(networks []generate.Network, version int) (zones []string) {
	for _, n := range networks {
		if slices.ContainsFunc(n.Subnets, func(s sdn.Subnet) bool { return s.Prefix.Addr().Is4() == (version == 4) && n.NeedsForwarding(s) }) {
			zones = append(zones, n.Zone.ID)
		}
	}
	return zones
}

// switchMarker is an empty file that says that the agent has switched forwarding on for a zone since the node was booted.
func (a *Agent) switchMarker(version int) string {
	return filepath.Join(a.RunDir, fmt.Sprint("forwards-ipv", version))
}

// observeForwarding compares the kernel's settings with what the zones and fabrics need. The setting of a
// VNet's bridge alone would let requests out but no reply in, so the node forwards on all interfaces.
// It limits that if it was no router before, and goes on doing so after the last zone is gone.
func (a *Agent) observeForwarding(networks []generate.Network, fabrics []generate.Stanza, openZones []string) (f forwarding) {
	hasIPv6Fabric := slices.ContainsFunc(fabrics, func(s generate.Stanza) bool { return strings.HasPrefix(s.Method, "inet6") })
	for _, version := range []int{4, 6} {
		zones, isOn := routingZones(networks, version), hasValue(forwardingFile(version), "1")
		if isNeeded := len(zones) > 0 || version == 6 && hasIPv6Fabric; isNeeded && !isOn {
			f.Missing = append(f.Missing, version)
		}
		_, err := os.Stat(a.switchMarker(version))
		isSwitchedByZone := err == nil || len(zones) > 0 && !isOn
		if isSwitchedByZone && !slices.ContainsFunc(zones, func(zone string) bool { return slices.Contains(openZones, zone) }) {
			f.Limited = append(f.Limited, version)
		}
	}
	return f
}

// readOpenZones returns the zones that have inherited forwarding without a limit.
func readOpenZones(v *view.View, c *sdn.Config) (zones []string, err error) {
	list, err := v.Inherited()
	for _, z := range c.Zones {
		if list.Has(inherited.OpenForwarding, z.ID) {
			zones = append(zones, z.ID)
		}
	}
	return zones, err
}

// enableForwarding makes the node a router, which by default ignores router advertisements.
func (a *Agent) enableForwarding(version int, vnets []generate.Network) error {
	if version == 6 {
		if err := keepAcceptingAdvertisements(byName(vnets)); err != nil {
			return err
		}
	}
	if len(routingZones(vnets, version)) > 0 {
		if err := errors.Join(host.MakeShared(a.RunDir), os.WriteFile(a.switchMarker(version), nil, 0o600)); err != nil {
			return err
		}
	}
	return os.WriteFile(forwardingFile(version), []byte("1"), 0)
}

// keepAcceptingAdvertisements is for the interfaces that have the IPv6 default route from router
// advertisements. A node without that route, as at boot, may still get it on any interface of its own.
func keepAcceptingAdvertisements(vnets map[string]generate.Network) error {
	links, e1 := netdump.Retry(netdump.Tries, netlink.LinkList)
	defaults, e2 := netdump.Retry(netdump.Tries, func() ([]netlink.Route, error) {
		return netlink.RouteListFiltered(netlink.FAMILY_V6, &netlink.Route{}, netlink.RT_FILTER_DST)
	})
	if err := errors.Join(e1, e2); err != nil {
		return err
	}
	for _, link := range links {
		a := link.Attrs()
		file := filepath.Join("/proc/sys/net/ipv6/conf", a.Name, "accept_ra")
		isOwn := len(vnets[a.Name].Stanzas) == 0 && !bridgeport.IsGuestPort(a.Name) && !strings.HasPrefix(a.Name, "fwbr")
		isUplink := len(defaults) == 0 || slices.ContainsFunc(defaults, func(r netlink.Route) bool { return r.Protocol == unix.RTPROT_RA && r.LinkIndex == a.Index })
		if isOwn && isUplink && hasValue(file, "1") {
			if err := os.WriteFile(file, []byte("2"), 0); err != nil {
				return err
			}
		}
	}
	return nil
}
