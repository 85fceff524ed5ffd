package passthrough

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"etcpve/agents/kit/host"
	"etcpve/agents/network/bridgeport"
	"etcpve/cfs/format/corosync"
	"etcpve/cfs/layout/pvefs"
)

// interfacesInUse returns the network interfaces that carry an address of the node or a running guest's traffic.
func (n Node) interfacesInUse(ctx context.Context) (uses []use, err error) {
	add := func(link, purpose string) {
		for _, port := range append(n.switchPorts(ctx, link), link) {
			uses = append(uses, use{port, purpose})
		}
	}
	links, err1 := n.ClusterInterfaces(ctx)
	for _, link := range links {
		add(link, "the node's cluster link "+link)
	}
	addressed, err2 := n.AddressedInterfaces()
	for _, link := range addressed {
		add(link, "the node's address on "+link)
	}
	dir := filepath.Join(n.Sys, "class/net")
	for _, port := range names(dir) {
		switch bridge := linkName(filepath.Join(dir, port, "master")); {
		case bridge == "" || !bridgeport.IsGuestPort(port):
		case bridge == switchDevice:
			add(port, "the uplink of the guest's port "+port)
		default:
			uses = append(uses, use{bridge, "a port of " + bridge + ", which running guests use"})
		}
	}
	return uses, errors.Join(err1, err2)
}

// switchDevice is the kernel's master of all ports of Open vSwitch, whatever their bridge.
const switchDevice = "ovs-system"

// switchPorts returns the interfaces of the Open vSwitch bridge that an interface is, or is a port
// of. The kernel does not show which they are.
func (n Node) switchPorts(ctx context.Context, link string) []string {
	if !isThere(filepath.Join(n.Sys, "class/net", switchDevice)) {
		return nil
	}
	ask := func(command, name string) []string {
		out, _ := n.Run(ctx, host.Command{Argv: []string{"ovs-vsctl", "--timeout=5", command, name}}) // it fails for other interfaces
		return strings.Fields(string(out))
	}
	return ask("list-ifaces", append(ask("iface-to-br", link), link)[0])
}

// ClusterInterfaces returns the network interfaces that have an address of a node: one of its links
// in corosync.conf, or the address of its name.
func ClusterInterfaces(ctx context.Context, tree pvefs.Tree, node string) ([]string, error) {
	hosts := []string{node}
	content, err := tree.ReadFile(corosync.File)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, err
	}
	if err == nil {
		root, err := corosync.Parse(string(content))
		if err != nil {
			return nil, fmt.Errorf("%s: %w", corosync.File, err)
		}
		cluster, _ := corosync.Define(root) // the nodes that it could read are enough
		member, _ := cluster.Node(node)
		hosts = append(hosts, cluster.Addresses(member)...)
	}
	var own []net.IP
	for _, name := range hosts {
		addresses, _ := net.DefaultResolver.LookupIP(ctx, "ip", name) // a name without an address names no link
		own = append(own, addresses...)
	}
	return interfacesWith(0, func(address net.IP) bool { return slices.ContainsFunc(own, address.Equal) })
}

// AddressedInterfaces returns the network interfaces that are up and have an address other than a loopback or link-local one.
func AddressedInterfaces() ([]string, error) {
	return interfacesWith(net.FlagUp, net.IP.IsGlobalUnicast)
}

func interfacesWith(flags net.Flags, matches func(net.IP) bool) (found []string, err error) {
	interfaces, err := net.Interfaces()
	for _, i := range interfaces {
		addresses, _ := i.Addrs() // it may just have been removed
		if i.Flags&flags == flags && slices.ContainsFunc(addresses, func(a net.Addr) bool {
			network, ok := a.(*net.IPNet)
			return ok && matches(network.IP)
		}) {
			found = append(found, i.Name)
		}
	}
	return found, err
}
