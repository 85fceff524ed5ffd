package ceph

import (
	"fmt"
	"net"
	"net/netip"
	"path/filepath"
	"strings"

	"etcpve/agents/ceph/plan"
	"etcpve/agents/kit/reconcile"
	"etcpve/cfs/format/cephcluster"
)

func addressesKey(node string) string { return "addresses on " + node }

// observeAddresses finds the addresses in Ceph's networks: this node's own, and those that the others report.
func (a *Agent) observeAddresses(c *cephcluster.Cluster, o *plan.Observed) error {
	if c == nil {
		return nil
	}
	networks := plan.Networks(*c, o.Ceph)
	if len(networks) == 0 {
		return nil
	}
	own, err := net.InterfaceAddrs()
	if err != nil {
		return fmt.Errorf("list this node's IP addresses: %w", err)
	}
	o.Addresses = map[string][]netip.Addr{}
	for _, address := range own {
		if prefix, err := netip.ParsePrefix(address.String()); err == nil {
			o.Addresses[a.Node] = append(o.Addresses[a.Node], prefix.Addr())
		}
	}
	o.Addresses[a.Node] = plan.AddressesIn(o.Addresses[a.Node], networks)
	for node, online := range o.Online {
		if node == a.Node || !online {
			continue
		}
		for word := range strings.FieldsSeq(reconcile.Read(a.Tree, filepath.Join("nodes", node, cephcluster.File)).Value(addressesKey(node))) {
			if address, err := netip.ParseAddr(word); err == nil {
				o.Addresses[node] = append(o.Addresses[node], address)
			}
		}
	}
	return nil
}

// addressLines returns the line of the status from which the other nodes learn this node's addresses.
func (a *Agent) addressLines(o plan.Observed) []reconcile.Line {
	var words []string
	for _, address := range o.Addresses[a.Node] {
		words = append(words, address.String())
	}
	if len(words) == 0 {
		return nil
	}
	return []reconcile.Line{{Key: addressesKey(a.Node), Value: strings.Join(words, " ")}}
}
