// Package nic creates a container's NICs as veth pairs, before its first process starts or while it
// runs.
//
// Package agents/network/bridgeport connects the host end to a bridge. Addresses are left to the
// container's own system, except for changes made while it runs.
package nic

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"syscall"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"

	"etcpve/agents/lxc/settings"
	"etcpve/agents/network/bridgeport"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/layout"
)

// A NIC is one of a container.
type NIC struct {
	Port    bridgeport.Port // the node's end
	Name    string          // in the container
	MAC     string
	MTU     int  // 0: its bridge's
	Down    bool // the cable is out
	Managed bool // the node sets its addresses, not the container
	DHCP    bool // and asks a server for one
	Routes  []Route
}

// A Route is an address with the gateway of its family.
type Route struct {
	Address, Gateway string
	Leased           bool `json:",omitempty"` // from a DHCP server
}

// leaseMetric, plus the index of the link, is the metric of a leased default route. So it replaces
// neither a configured gateway nor that of another NIC's lease.
const leaseMetric = 1000

// Of reads a netN of a container's settings.
func Of(vmid uint32, key string, s *guest.Section) (n NIC, err error) {
	parsed, err := guest.ParseNet(layout.LXC, key, s.Get(key))
	if err != nil {
		return n, err
	}
	o := parsed.Options
	n = NIC{Port: bridgeport.Of(layout.LXC, vmid, key, o), Name: o["name"], MAC: parsed.MAC}
	n.MTU, _ = strconv.Atoi(o["mtu"])
	n.Down, _ = schema.ParseBool(o["link_down"])
	n.Managed = settings.HostManaged(s, o)
	for _, family := range []struct{ ip, gw string }{{"ip", "gw"}, {"ip6", "gw6"}} {
		switch address := o[family.ip]; address {
		case "", "manual", "auto": // for which the kernel of both does all
		case "dhcp":
			if family.ip == "ip" { // the node has no client for DHCPv6
				n.DHCP = n.Managed
			}
		default:
			n.Routes = append(n.Routes, Route{Address: address, Gateway: o[family.gw]})
		}
	}
	return n, nil
}

// mtu is that of both ends, which may not be more than the bridge takes.
func (n NIC) mtu() (int, error) {
	if n.Port.Bridge == "" {
		return n.MTU, nil
	}
	most, ok := bridgeport.New().MTU(n.Port.Bridge)
	switch {
	case !ok:
		return 0, fmt.Errorf("bridge '%s' does not exist", n.Port.Bridge)
	case n.MTU > most:
		return 0, fmt.Errorf("mtu=%d: exceeds the MTU %d of bridge '%s'", n.MTU, most, n.Port.Bridge)
	case n.MTU == 0:
		return most, nil
	}
	return n.MTU, nil
}

// Check says what would be in the way of a NIC.
func (n NIC) Check() error {
	_, err := n.mtu()
	return err
}

// Add gives a NIC to the container of a process. One that is there is replaced. It has no addresses yet.
func (n NIC) Add(ctx context.Context, pid int) error {
	mtu, err := n.mtu()
	if err != nil {
		return err
	}
	if err := Remove(ctx, n.Port.Name); err != nil {
		return err
	}
	attributes := netlink.NewLinkAttrs()
	attributes.Name, attributes.MTU = n.Port.Name, mtu
	pair := &netlink.Veth{LinkAttrs: attributes, PeerName: n.Name, PeerNamespace: netlink.NsPid(pid)}
	if n.MAC != "" {
		if pair.PeerHardwareAddr, err = net.ParseMAC(n.MAC); err != nil {
			return err
		}
	}
	if err := netlink.LinkAdd(pair); err != nil {
		return fmt.Errorf("link %s: create it with peer '%s' in the container: %w", n.Port.Name, n.Name, err)
	}
	// The node is not to take part in what the container says.
	_ = os.WriteFile(filepath.Join("/proc/sys/net/ipv6/conf", n.Port.Name, "disable_ipv6"), []byte("1"), 0) // a kernel may have no IPv6
	if err := n.Connect(ctx); err != nil {
		return errors.Join(err, Remove(ctx, n.Port.Name))
	}
	return nil
}

// Connect plugs the node's end as the NIC wants it, or pulls it out.
func (n NIC) Connect(ctx context.Context) error {
	link, err := netlink.LinkByName(n.Port.Name)
	if err != nil {
		return fmt.Errorf("link %s: %w", n.Port.Name, err)
	}
	if n.Down {
		return errors.Join(bridgeport.New().Unplug(ctx, n.Port.Name), netlink.LinkSetNoMaster(link), netlink.LinkSetDown(link))
	}
	if n.Port.Bridge != "" {
		return bridgeport.New().Plug(ctx, n.Port)
	}
	return netlink.LinkSetUp(link)
}

// RemoveOf takes the NIC of a key away from a container.
func RemoveOf(ctx context.Context, vmid uint32, key string) error {
	return Remove(ctx, bridgeport.Name(layout.LXC, vmid, key))
}

// Remove takes a NIC away by the name of the node's end, if it is there.
func Remove(ctx context.Context, name string) error {
	link, err := netlink.LinkByName(name)
	if _, ok := errors.AsType[netlink.LinkNotFoundError](err); ok {
		return bridgeport.New().Unplug(ctx, name)
	}
	if err == nil {
		err = netlink.LinkDel(link)
	}
	if err != nil && !errors.Is(err, syscall.ENODEV) {
		return fmt.Errorf("link %s: delete: %w", name, err)
	}
	return bridgeport.New().Unplug(ctx, name)
}

// withLink does something with the container's end of a NIC.
func (n NIC) withLink(pid int, do func(*netlink.Handle, netlink.Link) error) error {
	ns, err := netns.GetFromPid(pid)
	if err != nil {
		return err
	}
	defer ns.Close()
	inside, err := netlink.NewHandleAt(ns)
	if err != nil {
		return err
	}
	defer inside.Close()
	link, err := inside.LinkByName(n.Name)
	if err != nil {
		return fmt.Errorf("'%s' in the container: %w", n.Name, err)
	}
	return do(inside, link)
}

// HasGateway reports whether the configuration of a NIC names a gateway.
func (n NIC) HasGateway() bool {
	return slices.ContainsFunc(n.Routes, func(r Route) bool { return r.Gateway != "" })
}

// RestoreGateways sets those of a NIC's gateways whose default route has gone.
func (n NIC) RestoreGateways(pid int) error {
	return n.withLink(pid, func(inside *netlink.Handle, link netlink.Link) (failures error) {
		for _, r := range n.Routes {
			if err := r.setGateway(link, inside.RouteAdd); !errors.Is(err, syscall.EEXIST) {
				failures = errors.Join(failures, err)
			}
		}
		return failures
	})
}

// Address turns a NIC on in its container and sets its static addresses, those of
// before taken away.
func (n NIC) Address(pid int, before []Route) error {
	return n.withLink(pid, func(inside *netlink.Handle, link netlink.Link) error { return n.address(inside, link, before) })
}

func (n NIC) address(inside *netlink.Handle, link netlink.Link, before []Route) error {
	if mtu, err := n.mtu(); err == nil && mtu != 0 && mtu != link.Attrs().MTU {
		if err := inside.LinkSetMTU(link, mtu); err != nil {
			return fmt.Errorf("'%s' in the container: mtu=%d: %w", n.Name, mtu, err)
		}
	}
	if err := inside.LinkSetUp(link); err != nil {
		return fmt.Errorf("'%s' in the container: bring it up: %w", n.Name, err)
	}
	// The kernel takes others of the same network away with the first.
	for _, r := range before {
		if gateway := net.ParseIP(r.Gateway); gateway != nil && !slices.ContainsFunc(n.Routes, func(now Route) bool { return now.Gateway == r.Gateway && now.Leased == r.Leased }) {
			if err := inside.RouteDel(&netlink.Route{LinkIndex: link.Attrs().Index, Gw: gateway}); err != nil && !errors.Is(err, syscall.ESRCH) {
				return fmt.Errorf("'%s' in the container: remove gateway %s: %w", n.Name, r.Gateway, err)
			}
		}
		if address, err := netlink.ParseAddr(r.Address); err == nil && !has(n.Routes, r.Address) {
			if err := inside.AddrDel(link, address); err != nil && !errors.Is(err, syscall.EADDRNOTAVAIL) {
				return fmt.Errorf("'%s' in the container: remove %s: %w", n.Name, r.Address, err)
			}
		}
	}
	for _, r := range n.Routes {
		if err := r.set(inside, link); err != nil {
			return fmt.Errorf("'%s' in the container: %w", n.Name, err)
		}
	}
	return nil
}

func has(routes []Route, address string) bool {
	for _, r := range routes {
		if r.Address == address {
			return true
		}
	}
	return false
}

func (r Route) set(inside *netlink.Handle, link netlink.Link) error {
	address, err := netlink.ParseAddr(r.Address)
	if err != nil {
		return err
	}
	if err := inside.AddrReplace(link, address); err != nil {
		return fmt.Errorf("address %s: %w", r.Address, err)
	}
	return r.setGateway(link, inside.RouteReplace)
}

func (r Route) setGateway(link netlink.Link, put func(*netlink.Route) error) error {
	address, err := netlink.ParseAddr(r.Address)
	gateway := net.ParseIP(r.Gateway)
	if err != nil || gateway == nil {
		return err
	}
	route := &netlink.Route{LinkIndex: link.Attrs().Index, Gw: gateway}
	if r.Leased {
		route.Priority = leaseMetric + link.Attrs().Index
	}
	if !address.Contains(gateway) {
		route.Flags = int(netlink.FLAG_ONLINK)
	}
	if err := put(route); err != nil {
		return fmt.Errorf("gateway %s: %w", r.Gateway, err)
	}
	return nil
}
