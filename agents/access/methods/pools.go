package methods

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"etcpve/agents/cluster/inventory"
	"etcpve/agents/kit/method"
	"etcpve/cfs/format/schema"
)

// listPools lists the pools that the caller sees, or tells of one.
func (d domain) listPools(_ context.Context, c *method.Call) (any, error) {
	if c.Values["poolid"] != "" {
		if err := c.May(method.On("/pool/{poolid}", "Pool.Audit")[0]); err != nil {
			return nil, err
		}
		one, err := d.pool(c)
		return []method.Record{one}, err
	}
	rules, err := d.Who.RulesFor(c)
	if err != nil {
		return nil, err
	}
	all := []method.Record{}
	for _, name := range sorted(rules.Pools) {
		if c.Can("/pool/"+name, "Pool.Audit") {
			r := method.Record{"poolid": name}
			r.Put("comment", rules.Pools[name].Comment)
			all = append(all, r)
		}
	}
	return all, nil
}

func (d domain) onePool(_ context.Context, c *method.Call) (any, error) { return d.pool(c) }

// pool tells of a pool and its members.
func (d domain) pool(c *method.Call) (method.Record, error) {
	rules, err := d.Who.RulesFor(c)
	if err != nil {
		return nil, err
	}
	id, kind := c.Values["poolid"], c.Values["type"]
	pool := rules.Pools[id]
	if pool == nil {
		return nil, fmt.Errorf("pool '%s' does not exist", id)
	}
	have, err := inventory.Look(d.Tree)
	if err != nil {
		return nil, err
	}
	members := []method.Record{}
	for _, g := range have.Guests {
		if pool.VMs[int(g.VMID)] && (kind == "" || kind == string(g.Kind)) {
			members = append(members, have.Guest(g))
		}
	}
	for _, s := range have.Storages {
		if !pool.Storages[s.ID] || kind != "" && kind != "storage" {
			continue
		}
		node := d.Node
		if nodes := schema.SplitList(s.Value("nodes")); !s.OnNode(node) {
			node = slices.Min(nodes)
		}
		members = append(members, have.Storage(s, node))
	}
	if kind == "" || kind == "network" {
		for _, n := range pool.VNets() {
			label := fmt.Sprintf("%s (%s)", strings.TrimSuffix(n.VNet+"."+n.Tag, "."), n.Zone)
			members = append(members, method.Record{"type": "network", "network-type": "vnet", "id": "network/" + n.String(), "network": n.String(), "text": label})
		}
	}
	r := method.Record{"poolid": id, "members": members}
	r.Put("comment", pool.Comment)
	return r, nil
}
