package facts

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"

	"etcpve/agents/firewall"
	"etcpve/cfs/format/corosync"
)

// A Cluster is what corosync.conf says of the cluster's networks.
type Cluster struct {
	Transport string
	IPVersion string            // how a name becomes an address, see corosync.Pick
	Members   map[string]Member // by name

	witness string // the member that is the quorum device
}

// A Member has an address on each of some networks: a number or a name.
type Member []string

// ParseCluster reads corosync.conf. A definition that cannot be read is an
// error, because the members would lose each other.
func ParseCluster(content string) (Cluster, error) {
	c := Cluster{Transport: "knet", Members: map[string]Member{}}
	root, err := corosync.Parse(content)
	if err != nil {
		return c, err
	}
	if totem := root.Sections["totem"]; totem != nil {
		c.Transport = cmp.Or(totem.Entries["transport"], c.Transport)
		c.IPVersion = totem.Entries["ip_version"]
	}
	if list := root.Sections["nodelist"]; list != nil {
		for name, node := range list.Repeated["node"] {
			m := make(Member, corosync.MaxLinks)
			for link := range m {
				m[link] = node.Entries[fmt.Sprintf("ring%d_addr", link)]
			}
			c.Members[name] = m
		}
	}
	if d, err := corosync.Define(root); err == nil {
		if w, ok := d.Node(corosync.Witness); ok && w.Witness {
			c.Members[w.Name] = make(Member, corosync.MaxLinks)
			c.Members[w.Name][0], c.witness = w.Addresses[0], w.Name
		}
	}
	return c, nil
}

// A Resolver turns the name of a machine into its address.
type Resolver func(name string) (netip.Addr, bool)

// Rings returns the networks of the cluster as the node sees them: those on
// which it and another member both have an address. A name that the resolver
// does not know has none.
func (c Cluster) Rings(node string, resolve Resolver) (rings []firewall.Ring) {
	for link, text := range c.Members[node] {
		own, ok := address(text, resolve)
		if !ok {
			continue
		}
		ring := firewall.Ring{Own: own, Names: map[netip.Addr]string{}}
		for _, name := range slices.Sorted(maps.Keys(c.Members)) {
			if peer, ok := address(c.Members[name][link], resolve); ok && name != node {
				ring.Peers, ring.Names[peer] = append(ring.Peers, peer), name
				if name == c.witness {
					ring.Witness = peer
				}
			}
		}
		rings = append(rings, ring)
	}
	return rings
}

func address(text string, resolve Resolver) (netip.Addr, bool) {
	if a, err := netip.ParseAddr(text); err == nil {
		return a.Unmap().WithZone(""), true
	}
	if text == "" || resolve == nil {
		return netip.Addr{}, false
	}
	return resolve(text)
}
