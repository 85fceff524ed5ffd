// Package nodemethods defines the API methods below /nodes/{node}/sdn, which show the state of zones,
// VNets and fabrics on one node, and the SDN entries in the lists of resources and interfaces.
package nodemethods

import (
	"context"
	"errors"
	"fmt"

	"etcpve/agents/kit/method"
	"etcpve/agents/network/sdn/frr"
	"etcpve/agents/network/sdn/status"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/format/sdn"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout/pvefs"
)

// localZone is the name under which permissions and lists have the node's own bridges.
const localZone = "localnetwork"

// A Domain answers for one node.
type Domain struct {
	tree pvefs.Tree
	node string
	view *view.View
	frr  frr.Suite
}

// New returns the domain of the local node.
func New(tree pvefs.Tree, node string, suite frr.Suite) Domain {
	return Domain{tree, node, view.Of(tree), suite}
}

// Table returns the methods.
func (d Domain) Table() []method.Method {
	const at = "GET /nodes/{node}/sdn"
	id := func(p *schema.Property, pattern, help string) *schema.Property {
		p.Pattern = pattern
		return p.Short(2).Long(8).Must().Help(help)
	}
	const letters = "[a-zA-Z][a-zA-Z0-9]*[a-zA-Z0-9]"
	names := schema.Keys{
		"zone": id(schema.Text(), letters, "Name of the SDN zone."), "vnet": id(schema.Text(), letters, "Name of the VNet."),
		"fabric": id(schema.Named("pve-sdn-fabric-id"), "[a-zA-Z0-9][a-zA-Z0-9-]{0,6}[a-zA-Z0-9]", "Name of the SDN fabric."),
	}
	anyZone := schema.Keys{"zone": schema.Text().Must().Help("Name of the SDN zone.")} // localnetwork has more than 8 letters
	zone, fabric := method.On("/sdn/zones/{zone}", "SDN.Audit"), method.On("/sdn/fabrics/{fabric}", "SDN.Audit")
	return method.Table(names,
		d.tagCheck(),
		method.Method{At: at, Text: "List the API paths for the state of SDN on a node.", OnNode: true, Below: "name"},
		method.Method{At: at + "/zones", Text: "List the SDN zones of a node with their status.", OnNode: true, Do: d.zones, Below: "zone", Columns: "zone status"},
		method.Method{At: at + "/zones/{zone}", Text: "List the API paths for a zone on a node.", Needs: zone, Below: "subdir"},
		method.Method{At: at + "/zones/{zone}/content", Text: "List the VNets of a zone with their status on a node.", OnNode: true, Needs: zone, Do: d.content, Below: "vnet", Columns: "vnet status statusmsg"},
		method.Method{At: at + "/zones/{zone}/bridges", Text: "List the bridges of a zone on a node with their ports. The zone localnetwork has the node's own bridges.", OnNode: true, Needs: zone, Keys: anyZone, Do: d.bridges},
		method.Method{At: at + "/zones/{zone}/ip-vrf", Text: "List the routes in the VRF of a zone.", OnNode: true, Needs: zone, Keys: anyZone, Do: d.ipVRF, Columns: "ip protocol metric nexthops"},
		method.Method{At: at + "/vnets/{vnet}", Text: "List the API paths for a VNet on a node.", Authorize: d.authorizeVNet, Below: "subdir"},
		method.Method{At: at + "/vnets/{vnet}/mac-vrf", Text: "List the MAC and IP addresses that EVPN knows in a VNet, with the node that has each.", OnNode: true, Authorize: d.authorizeVNet, Do: d.macVRF, Columns: "ip mac nexthop"},
		method.Method{At: at + "/fabrics/{fabric}", Text: "List the API paths for a fabric on a node.", Needs: fabric, Below: "subdir"},
		method.Method{At: at + "/fabrics/{fabric}/interfaces", Text: "List a node's interfaces in a fabric with their state.", OnNode: true, Needs: fabric, Do: d.onFabric("interfaces"), Columns: "name type state listen-port public-key"},
		method.Method{At: at + "/fabrics/{fabric}/neighbors", Text: "List a node's neighbors in a fabric.", OnNode: true, Needs: fabric, Do: d.onFabric("neighbors"), Columns: "neighbor name interface status uptime latest-handshake"},
		method.Method{At: at + "/fabrics/{fabric}/routes", Text: "List the routes that a node has learned in a fabric.", OnNode: true, Needs: fabric, Do: d.onFabric("routes"), Columns: "route via"},
	)
}

// applied is the applied configuration with its text, of which the nodes report the digest.
type applied struct {
	*sdn.Config
	content []byte
	err     error
}

func (d Domain) applied() (applied, error) {
	a, err := view.Parsed(d.view, sdn.RunningFile, func(text string) (a applied) {
		a.content = []byte(text)
		a.Config, a.err = sdn.ParseRunning(text)
		return a
	})
	return a, errors.Join(err, a.err)
}

func badParameter(key, format string, args ...any) error {
	return method.BadParameter(map[string]string{key: fmt.Sprintf(format, args...)})
}

// authorizeVNet refuses a VNet that does not exist like one that the caller may not see.
func (d Domain) authorizeVNet(c *method.Call) error {
	a, err := d.applied()
	if err != nil {
		return err
	}
	path := "/sdn/zones"
	if v, ok := a.VNet(c.Values["vnet"]); ok {
		path += "/" + v.Zone + "/" + v.ID
	}
	return c.May(method.On(path, "SDN.Audit")[0])
}

func (d Domain) zones(_ context.Context, c *method.Call) (any, error) {
	a, err := d.applied()
	if err != nil {
		return nil, err
	}
	all, node := []method.Record{}, status.ReadFor(d.tree, d.node, a.content)
	for _, z := range a.Zones {
		if z.IsOn(d.node) && c.Can(sdn.ZonePath(z.ID), "SDN.Audit") {
			all = append(all, method.Record{"zone": z.ID, "status": node.Zone(z.ID).Name})
		}
	}
	return all, nil
}

func (d Domain) content(_ context.Context, c *method.Call) (any, error) {
	a, err := d.applied()
	if err != nil {
		return nil, err
	}
	all, node := []method.Record{}, status.ReadFor(d.tree, d.node, a.content)
	if z, ok := a.Zone(c.Values["zone"]); ok && z.IsOn(d.node) {
		for _, v := range a.VNetsOf(z.ID) {
			state := node.VNet(v.ID)
			r := method.Record{"vnet": v.ID, "status": state.Name}
			r.Put("statusmsg", state.Reason)
			all = append(all, r)
		}
	}
	return all, nil
}
