package methods

import (
	"context"
	"fmt"

	"etcpve/agents/kit/method"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/format/sdn"
	"etcpve/cfs/format/view"
)

func typeKey(file string) schema.Keys {
	return schema.Keys{"type": schema.Choice(sdn.Definitions[file].TypeNames()...).Help("List only entries of this type.")}
}

func (d domain) zones() objects { return d.objectsOf(sdn.ZonesFile, "zone", "sdn zone") }

func (d domain) zoneMethods() []method.Method {
	o, own := d.zones(), method.On("/sdn/zones/{zone}", allocate)
	return []method.Method{
		{At: "GET /cluster/sdn/zones", Text: "List the SDN zones.", Below: "zone", Keys: viewKeys().With(typeKey(o.File)), Do: o.list(visibleBelow("/sdn/zones"))},
		{At: "POST /cluster/sdn/zones", Text: "Create an SDN zone.", Needs: method.On("/sdn/zones", allocate), Keys: o.writeKeys(false), Do: d.locked(o.create)},
		{At: "GET /cluster/sdn/zones/{zone}", Text: "Show an SDN zone.", Needs: own, Keys: viewKeys(), Do: o.show},
		{At: "PUT /cluster/sdn/zones/{zone}", Text: "Change an SDN zone.", Needs: own, Keys: o.writeKeys(true), Do: d.locked(o.Set)},
		{At: "DELETE /cluster/sdn/zones/{zone}", Text: "Delete an SDN zone that has no VNets.", Needs: own, Keys: tokenKey(), Do: d.locked(d.deleteZone)},
	}
}

func (d domain) deleteZone(ctx context.Context, c *method.Call) error {
	saved, err := sdn.Saved(view.Dir(d.Tree))
	if err != nil {
		return err
	}
	if vnets := saved.VNetsOf(c.Values["zone"]); len(vnets) > 0 {
		return fmt.Errorf("zone %s is used by vnet %s", c.Values["zone"], vnets[0].ID)
	}
	return d.zones().Remove(ctx, c)
}

func (d domain) controllerMethods() []method.Method {
	o, may := d.objectsOf(sdn.ControllersFile, "controller", "sdn controller"), method.On("/sdn/controllers", allocate)
	const one = " /cluster/sdn/controllers/{controller}"
	return []method.Method{
		{At: "GET /cluster/sdn/controllers", Text: "List the SDN controllers.", Below: "controller", Keys: viewKeys().With(typeKey(o.File)), Do: o.list(visibleBelow("/sdn/controllers"))},
		{At: "POST /cluster/sdn/controllers", Text: "Create an SDN controller.", Needs: may, Keys: o.writeKeys(false), Do: d.locked(o.create)},
		{At: "GET" + one, Text: "Show an SDN controller.", Needs: method.On("/sdn/controllers/{controller}", allocate), Keys: viewKeys(), Do: o.show},
		{At: "PUT" + one, Text: "Change an SDN controller.", Needs: may, Keys: o.writeKeys(true), Do: d.locked(o.Set)},
		{At: "DELETE" + one, Text: "Delete an SDN controller that no zone uses.", Needs: may, Keys: tokenKey(), Do: d.locked(o.Remove)},
	}
}
