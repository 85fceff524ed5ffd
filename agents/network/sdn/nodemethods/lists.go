package nodemethods

import (
	"slices"

	"etcpve/agents/kit/method"
	"etcpve/agents/network/sdn/generate"
	"etcpve/agents/network/sdn/status"
	"etcpve/cfs/format/sdn"
)

// Resources returns the entries of /cluster/resources for the zones and fabrics of some nodes. With
// type=sdn, the zones have the form of Proxmox VE 8.
func (d Domain) Resources(c *method.Call, nodes []string) (all []method.Record) {
	a, err := d.applied()
	if err != nil || len(a.Zones)+len(a.Fabrics) == 0 { // the status of the file has the error
		return nil
	}
	isOldForm := c.Values["type"] == "sdn"
	for _, node := range nodes {
		report := status.ReadFor(d.tree, node, a.content)
		entry := func(kind, id string, state status.State) method.Record {
			if report.IsStopped {
				state.Name = "unknown"
			}
			if isOldForm {
				return method.Record{"id": "sdn/" + node + "/" + id, "type": "sdn", "sdn": id, "node": node, "status": state.Name}
			}
			r := method.Record{"id": "network/" + node + "/" + kind + "/" + id, "type": "network", "network-type": kind, "network": id, "node": node, "status": state.Name}
			if state.Name == status.Error {
				r.Put("statusmsg", state.Reason)
			}
			return r
		}
		for _, z := range a.Zones {
			if z.IsOn(node) && c.Can(sdn.ZonePath(z.ID), "SDN.Audit") {
				r := entry("zone", z.ID, report.ExplainedZone(z.ID, a.VNets))
				r["zone-type"] = z.Type
				all = append(all, r)
			}
		}
		for _, f := range a.Fabrics {
			if !isOldForm && generate.FabricInterfaces(f, node) != nil && c.Can("/sdn/fabrics/"+f.ID, "SDN.Audit", "SDN.Allocate") {
				r := entry("fabric", f.ID, report.Fabric(f.ID))
				r["protocol"] = f.Protocol
				all = append(all, r)
			}
		}
	}
	return all
}

// VNets returns the entries of /nodes/{node}/network for the node's VNets that the caller may use, if only with one tag.
// Those of a zone of type bridge are left out, because they are interfaces of the node.
func (d Domain) VNets(c *method.Call) (all []method.Record, err error) {
	a, err := d.applied()
	if err != nil {
		return nil, err
	}
	users, err := d.view.Users()
	if err != nil {
		return nil, err
	}
	tagPaths := users.TagPaths()
	isUsable := func(path string) bool { return c.Can(path, "SDN.Audit", "SDN.Use", "SDN.Allocate") }
	for _, v := range a.VNets {
		z, ok := a.Zone(v.Zone)
		if !ok || !z.IsOn(d.node) || z.Type == "bridge" {
			continue
		}
		if path := sdn.VNetPath(z.ID, v.ID); !isUsable(path) && !slices.ContainsFunc(tagPaths[path], isUsable) {
			continue
		}
		r := method.Record{"iface": v.ID, "type": "vnet", "active": 1}
		if r.Put("comments", v.Alias); v.VLANAware {
			r["bridge_vlan_aware"] = 1
		}
		all = append(all, r)
	}
	return all, nil
}
