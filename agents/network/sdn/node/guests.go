package node

import (
	"errors"
	"slices"

	"etcpve/agents/network/bridgeport"
	"etcpve/cfs/format/firewall"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/format/sdn"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout"
)

func (a *Agent) readGuests(v *view.View, d *Desired) error {
	forwards := slices.ContainsFunc(d.Config.Subnets, func(s sdn.Subnet) bool { return len(s.PortForwards) > 0 })
	fixesMACs := slices.ContainsFunc(d.Config.Zones, func(z sdn.Zone) bool { return z.DisableMACLearning })
	if !forwards && !fixesMACs {
		return nil
	}
	guests, err := v.Guests()
	targets := forwardTargets(d.Config, d.Addresses)
	d.GuestNodes, d.PortMACs, d.FiltersBySource = map[uint32]string{}, map[string]string{}, map[uint32]bool{}
	for _, g := range guests {
		if targets[g.VMID] {
			d.FiltersBySource[g.VMID] = filtersBySource(v, g)
		}
		if d.GuestNodes[g.VMID] = g.Node; !fixesMACs || g.Node != a.Node {
			continue
		}
		c, _, err := v.Guest(g)
		if err != nil {
			continue // it has just moved, or its own agent reports the error
		}
		for _, nic := range guest.Nets(g.Kind, c.Main) {
			d.PortMACs[bridgeport.Of(g.Kind, g.VMID, nic.Key, nic.Options).OnBridge()] = nic.MAC
		}
	}
	return err
}

// forwardTargets returns the guests to which ports are forwarded, by VMID or by address.
func forwardTargets(c *sdn.Config, addresses []sdn.Address) map[uint32]bool {
	targets := map[uint32]bool{}
	for _, s := range c.Subnets {
		for _, f := range s.PortForwards {
			if i := slices.IndexFunc(addresses, func(a sdn.Address) bool { return a.Zone == s.Zone && a.IP == f.Address }); i >= 0 {
				targets[addresses[i].VMID] = true
			}
			targets[f.Guest] = true
		}
	}
	return targets
}

// filtersBySource reports whether a guest's firewall tells clients apart. If a file cannot be read, it may.
func filtersBySource(v *view.View, g layout.Guest) bool {
	cluster, e1 := v.Text(layout.ClusterFirewall)
	rules, e2 := v.Text(layout.FirewallPath(g.VMID))
	if errors.Join(e1, e2) != nil {
		return true
	}
	if !firewall.FiltersBySource(firewall.Parse(firewall.Cluster, "", cluster), firewall.Parse(firewall.Guest, "", rules)) {
		return false
	}
	c, _, err := v.Guest(g)
	if err != nil {
		return true
	}
	nics := slices.Concat(guest.Nets(g.Kind, c.Main), guest.Nets(g.Kind, c.Pending))
	return slices.ContainsFunc(nics, func(n guest.Net) bool { return schema.IsTrue(n.Options["firewall"], false) })
}
