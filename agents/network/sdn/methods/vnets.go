package methods

import (
	"context"
	"errors"
	"fmt"
	"net"

	"etcpve/agents/kit/method"
	"etcpve/cfs/format/interfaces"
	"etcpve/cfs/format/lazyregexp"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/format/sdn"
	"etcpve/cfs/format/view"
)

func (d domain) vnets() objects {
	o := d.objectsOf(sdn.VNetsFile, "vnet", "sdn vnet")
	o.Kind = "vnet"
	return o
}

func (d domain) vnetMethods() []method.Method {
	o := d.vnets()
	create := o.writeKeys(false).With(schema.Keys{"type": schema.Choice("vnet").Help("Type of the entry, which determines its other options.")})
	isVisible := func(c *method.Call, s sdn.Section) bool {
		return c.Can(sdn.VNetPath(s.Get("zone"), s.ID), audit, allocate)
	}
	return []method.Method{
		{At: "GET /cluster/sdn/vnets", Text: "List the VNets.", Below: "vnet", Keys: viewKeys(), Do: o.list(isVisible)},
		{At: "POST /cluster/sdn/vnets", Text: "Create a VNet.", Needs: method.On("/sdn/zones/{zone}", allocate), Keys: create, Do: d.locked(d.placeVNet(o.create))},
		{At: "GET /cluster/sdn/vnets/{vnet}", Text: "Show a VNet.", Authorize: d.onVNet(audit, allocate), Keys: viewKeys(), Do: o.show},
		{At: "PUT /cluster/sdn/vnets/{vnet}", Text: "Change a VNet.", Authorize: d.onVNet(allocate), Keys: o.writeKeys(true), Do: d.locked(d.placeVNet(o.Set))},
		{At: "DELETE /cluster/sdn/vnets/{vnet}", Text: "Delete a VNet that has no subnets and no guests.", Authorize: d.onVNet(allocate), Keys: tokenKey(), Do: d.locked(d.deleteVNet)},
	}
}

// findVNet returns a saved VNet, or an applied one whose deletion is pending.
func (d domain) findVNet(name string) (sdn.VNet, error) {
	running, saved, err := d.configs()
	if err != nil {
		return sdn.VNet{}, err
	}
	for _, c := range []*sdn.Config{saved, running} {
		if v, ok := c.VNet(name); ok {
			return v, nil
		}
	}
	return sdn.VNet{}, d.vnets().missing(name)
}

// onVNet requires one of some privileges on the VNet of a call.
func (d domain) onVNet(privileges ...string) func(*method.Call) error {
	return func(c *method.Call) error {
		v, err := d.findVNet(c.Values["vnet"])
		if err != nil {
			return err
		}
		return c.May(method.Need{Path: sdn.VNetPath(v.Zone, v.ID), Privileges: privileges, Any: true})
	}
}

// placeVNet guards a change that puts a VNet into a zone. Privileges on a bridge follow from the
// zone of the VNet with its name, so nobody may claim a bridge or another zone's VNet this way.
func (d domain) placeVNet(edit change) change {
	return func(ctx context.Context, c *method.Call) error {
		running, saved, err := d.configs()
		if err != nil {
			return err
		}
		name, zone := c.Values["vnet"], c.Values["zone"]
		if now, _ := saved.VNet(name); zone == "" || zone == now.Zone {
			return edit(ctx, c)
		}
		paths := []string{sdn.ZonePath(zone)}
		applied, isApplied := running.VNet(name)
		if isApplied {
			paths = append(paths, sdn.VNetPath(applied.Zone, name))
		}
		if z, _ := saved.Zone(zone); z.Type == "bridge" {
			paths = append(paths, sdn.VNetPath("localnetwork", name))
		} else if isTaken, err := d.isHostInterface(name); err != nil {
			return err
		} else if isTaken && !isApplied {
			return method.BadParameter(map[string]string{"vnet": fmt.Sprintf("the name %s belongs to a network interface of the nodes; use a zone of the type bridge for it", name)})
		}
		for _, path := range paths {
			if err := c.May(method.Need{Path: path, Privileges: []string{allocate}}); err != nil {
				return err
			}
		}
		return edit(ctx, c)
	}
}

var usualBridgeName = lazyregexp.New(`^(vmbr|bond)\d+$`)

// isHostInterface reports whether a name is, or may well be, that of an interface of some node.
func (d domain) isHostInterface(name string) (bool, error) {
	v := view.Of(d.Tree)
	nodes, err := v.List("nodes")
	for _, node := range nodes {
		content, e := v.Text("nodes/" + node + "/interfaces")
		if err = errors.Join(err, e); interfaces.Parse(content, nil).Interfaces[name] != nil {
			return true, nil
		}
	}
	_, missing := net.InterfaceByName(name)
	return missing == nil || usualBridgeName.MatchString(name), err
}

func (d domain) deleteVNet(ctx context.Context, c *method.Call) error {
	saved, err := sdn.Saved(view.Of(d.Tree))
	if err != nil {
		return err
	}
	if subnets := saved.SubnetsOf(c.Values["vnet"]); subnets != nil {
		return fmt.Errorf("cannot delete vnet %s if subnets exists: it has the subnet %s", c.Values["vnet"], subnets[0].Prefix)
	}
	return d.vnets().Remove(ctx, c)
}
