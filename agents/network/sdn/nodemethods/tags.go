package nodemethods

import (
	"cmp"
	"context"
	"strconv"

	"etcpve/agents/kit/method"
	"etcpve/agents/network/bridgeport"
	"etcpve/agents/network/sdn/guestport"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/format/sdn"
)

// tagCheck is the method that makes the checks of a guest's start for a network device that does not exist yet.
func (d Domain) tagCheck() method.Method {
	return method.Method{At: "GET /etcpve/nodes/{node}/vlan-check", Text: "Show why a guest could not use a VLAN tag on a bridge or VNet of a node.",
		OnNode: true, Authorize: d.authorizeTag, Do: d.checkTag, Keys: schema.Keys{
			"bridge": schema.Named("pve-bridge-id").Must().Help("Name of the bridge or VNet."),
			"tag":    schema.Integer().Min(1).Max(4094).Must().Help("The VLAN tag."),
		}}
}

func (d Domain) authorizeTag(c *method.Call) error {
	a, err := d.applied()
	if err != nil {
		return err
	}
	vnet, _ := a.VNet(c.Values["bridge"])
	path := sdn.VNetPath(cmp.Or(vnet.Zone, localZone), c.Values["bridge"])
	return c.May(method.Need{Or: append(method.OneOn(path, "SDN.Audit", "SDN.Use"), method.OneOn(path+"/{tag}", "SDN.Audit", "SDN.Use")...)})
}

func (d Domain) checkTag(_ context.Context, c *method.Call) (any, error) {
	tag, err := strconv.Atoi(c.Values["tag"])
	if err != nil {
		return nil, err
	}
	port, r := bridgeport.Port{Bridge: c.Values["bridge"], Tag: tag}, method.Record{}
	if obstacle := cmp.Or(guestport.New(d.tree, d.node).Check(port), bridgeport.CheckVLANs(port)); obstacle != nil {
		r["obstacle"] = obstacle.Error()
	}
	return r, nil
}
