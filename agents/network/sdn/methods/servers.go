package methods

import (
	"context"
	"errors"
	"slices"

	"etcpve/agents/kit/method"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/format/sdn"
)

func (d domain) serverMethods() []method.Method {
	ipams, dns := d.objectsOf(sdn.IPAMsFile, "ipam", "sdn ipam"), d.objectsOf(sdn.DNSFile, "dns", "sdn dns")
	mayIPAM, mayDNS := method.On("/sdn/ipams", allocate), method.On("/sdn/dns", allocate)
	oldMask := schema.Keys{"reversev6mask": schema.Integer().Help("Another name for reversemaskv6.")}
	return []method.Method{
		{At: "GET /cluster/sdn/ipams", Text: "List the IPAM backends.", Below: "ipam", Keys: typeKey(ipams.File), Do: listServers(ipams, "/sdn/ipams")},
		{At: "POST /cluster/sdn/ipams", Text: "Add an IPAM backend.", Needs: mayIPAM, Keys: ipams.writeKeys(false), Do: d.locked(exceptBuiltin(ipams.create))},
		{At: "GET /cluster/sdn/ipams/{ipam}", Text: "Show an IPAM backend.", Needs: method.On("/sdn/ipams/{ipam}", allocate), Do: showIPAM(ipams)},
		{At: "PUT /cluster/sdn/ipams/{ipam}", Text: "Change an IPAM backend.", Needs: mayIPAM, Keys: ipams.writeKeys(true), Do: d.locked(exceptBuiltin(ipams.Set))},
		{At: "DELETE /cluster/sdn/ipams/{ipam}", Text: "Remove an IPAM backend that no zone uses.", Needs: mayIPAM, Keys: tokenKey(), Do: d.locked(exceptBuiltin(ipams.Remove))},
		{At: "GET /cluster/sdn/ipams/{ipam}/status", Text: "List the addresses that are in use in the zones of an IPAM backend.", Do: d.listAddresses},

		{At: "GET /cluster/sdn/dns", Text: "List the DNS servers.", Below: "dns", Keys: typeKey(dns.File), Do: listServers(dns, "/sdn/dns")},
		{At: "POST /cluster/sdn/dns", Text: "Add a DNS server.", Needs: mayDNS, Keys: dns.writeKeys(false).With(oldMask), Do: d.locked(renameMask(dns.create))},
		{At: "GET /cluster/sdn/dns/{dns}", Text: "Show a DNS server.", Needs: method.On("/sdn/dns/{dns}", allocate), Do: dns.show},
		{At: "PUT /cluster/sdn/dns/{dns}", Text: "Change a DNS server.", Needs: mayDNS, Keys: dns.writeKeys(true), Do: d.locked(dns.Set)},
		{At: "DELETE /cluster/sdn/dns/{dns}", Text: "Remove a DNS server that no zone uses.", Needs: mayDNS, Keys: tokenKey(), Do: d.locked(dns.Remove)},
	}
}

var builtinIPAM = sdn.Section{Type: sdn.BuiltinIPAM, ID: sdn.BuiltinIPAM}

func builtinRecord() method.Record {
	return method.Record{"ipam": builtinIPAM.ID, "type": builtinIPAM.Type}
}

// listServers lists the servers that the caller may see.
func listServers(o objects, path string) func(context.Context, *method.Call) (any, error) {
	return func(_ context.Context, c *method.Call) (any, error) {
		wanted := visibleBelow(path)
		records, err := o.records(c, wanted)
		isListed := slices.ContainsFunc(records, func(r method.Record) bool { return r[o.ID] == builtinIPAM.ID })
		if o.File == sdn.IPAMsFile && !isListed && wanted(c, builtinIPAM) {
			records = append(records, builtinRecord())
		}
		return records, err
	}
}

func showIPAM(o objects) func(context.Context, *method.Call) (any, error) {
	return func(ctx context.Context, c *method.Call) (any, error) {
		if c.Values[o.ID] == builtinIPAM.ID {
			return builtinRecord(), nil
		}
		return o.show(ctx, c)
	}
}

func exceptBuiltin(edit change) change {
	return func(ctx context.Context, c *method.Call) error {
		if c.Values["ipam"] == builtinIPAM.ID {
			return errors.New("the IPAM 'pve' is built in, and cannot be added, changed or removed")
		}
		return edit(ctx, c)
	}
}

func renameMask(edit change) change {
	return func(ctx context.Context, c *method.Call) error {
		if c.Has("reversev6mask") && !c.Has("reversemaskv6") {
			c.Values["reversemaskv6"] = c.Values["reversev6mask"]
		}
		delete(c.Values, "reversev6mask")
		return edit(ctx, c)
	}
}
