package methods

import (
	"context"
	"maps"
	"slices"
	"strconv"
	"strings"

	"etcpve/agents/access"
	"etcpve/agents/cluster/inventory"
	"etcpve/agents/guest/placement"
	"etcpve/agents/ha"
	"etcpve/agents/ha/files"
	"etcpve/agents/kit/method"
	"etcpve/agents/kit/reconcile"
	"etcpve/agents/kit/sample"
	"etcpve/agents/storage"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/view"
	"etcpve/cfs/format/vmlist"
	"etcpve/cfs/layout"
)

// resources lists what there is in the cluster and the caller may see.
func (d domain) resources(ctx context.Context, c *method.Call) (any, error) {
	s, err := d.survey(ctx)
	if err != nil {
		return nil, err
	}
	rules, err := d.Who.RulesFor(c)
	if err != nil {
		return nil, err
	}
	only, have := c.Values["type"], s.have
	var listed method.Encoded
	if only == "" && len(rules.Pools) > 0 {
		if listed, err = listed.With(pools(have, rules, c)); err != nil {
			return nil, err
		}
	}
	if only == "" || only == "vm" {
		listed = s.visible(listed, c)
	}
	var all []method.Record
	if only == "" || only == "node" {
		for _, node := range have.Nodes {
			r := have.Node(node, c.Can("/nodes/"+node, "Sys.Audit"))
			r.Put("hastate", s.care["node:"+node])
			r.Put("drain", s.drains[node])
			all = append(all, r)
		}
	}
	if only == "" || only == "storage" {
		all = append(all, d.storages(have, c)...)
	}
	if only == "" && c.Can("/sdn/zones/localnetwork", "SDN.Audit") {
		for _, node := range have.Nodes {
			all = append(all, method.Record{"id": "network/" + node + "/zone/localnetwork", "type": "network", "network-type": "zone",
				"network": "localnetwork", "node": node, "status": "ok"})
		}
	}
	if (only == "" || only == "sdn") && d.Networks != nil {
		all = append(all, d.Networks(c, have.Nodes)...)
	}
	if only == "ceph" && d.Ceph != nil { // clients refuse a list with a type that they do not know
		all = d.Ceph(ctx, c)
	}
	return listed.With(all)
}

// care is the state of each service and node under high availability.
func (d domain) care() (map[string]string, error) {
	tree := files.Tree{Root: d.Tree}
	status, err := tree.Status()
	if err != nil {
		return nil, err
	}
	states := map[string]string{}
	asked, err := tree.Services()
	if err != nil {
		return nil, err
	}
	for sid, state := range asked {
		request, known := ha.ParseRequest(state)
		if !known {
			request = ha.DefaultResource.Request
		}
		states[sid] = string(request)
	}
	for sid, s := range status.Services {
		states[sid] = string(s.State)
	}
	for node, state := range status.Nodes {
		states["node:"+node] = string(state)
	}
	return states, nil
}

// pools lists the pools, with what their guests use together.
func pools(have inventory.Inventory, rules access.Rules, c *method.Call) (all []method.Record) {
	type sum struct{ uptime, memory, most, used, cpus float64 }
	sums := map[string]sum{}
	for _, g := range have.Guests {
		s := have.Sample(g)
		if s.Uptime.Number() == 0 {
			continue
		}
		t := sums[rules.VMs[int(g.VMID)]]
		t.uptime = max(t.uptime, s.Uptime.Number())
		t.memory, t.most = t.memory+s.MemoryUsed.Number(), t.most+s.Memory.Number()
		t.used, t.cpus = t.used+s.CPU.Number()*s.CPUs.Number(), t.cpus+s.CPUs.Number()
		sums[rules.VMs[int(g.VMID)]] = t
	}
	for _, name := range slices.Sorted(maps.Keys(rules.Pools)) {
		if !c.Can("/pool/"+name, "Pool.Audit") {
			continue
		}
		r := method.Record{"id": "/pool/" + name, "pool": name, "type": "pool"}
		if t := sums[name]; t.uptime > 0 {
			r["uptime"], r["mem"], r["maxmem"], r["maxcpu"] = t.uptime, t.memory, t.most, t.cpus
			r["cpu"] = sample.Share(t.used / t.cpus)
		}
		all = append(all, r)
	}
	return all
}

// services are the names of guests under high availability, by their kind.
var services = map[layout.Kind]string{layout.QEMU: "vm", layout.LXC: "ct"}

// guestAt is the guest whose configuration has a path.
func labelsOf(g layout.Guest, text string) vmlist.Labels {
	vmid := strconv.FormatUint(uint64(g.VMID), 10)
	return vmlist.ParseLabels(vmid + " " + strings.Join(guest.Labels(g, []byte(text)), "\n"+vmid+" "))[g.VMID]
}

// labels returns how to find what a list shows of a guest's configuration. The file system
// has it for all guests in one file; a tree that has none is looked through.
func (d domain) labels() func(layout.Guest) vmlist.Labels {
	v := view.Of(d.Tree)
	if all, err := v.GuestLabels(); err == nil {
		return func(g layout.Guest) vmlist.Labels { return all[g.VMID] }
	}
	return func(g layout.Guest) vmlist.Labels {
		l, _ := view.ParsedFile(v, g.Path(), func(text string) vmlist.Labels { return labelsOf(g, text) }) // which has no file for a moment when it moves or goes
		return l
	}
}

// storages marks those as inactive that have no fresh sample, and that their node cannot activate. Their status
// stays "unknown", as clients expect.
func (d domain) storages(have inventory.Inventory, c *method.Call) (all []method.Record) {
	reported := map[string][]string{}
	isInactive := func(node, id string) bool {
		if _, isRead := reported[node]; !isRead {
			reported[node] = placement.InactiveStorages(reconcile.Read(d.Tree, "nodes/"+node+"/"+storage.File))
		}
		return slices.Contains(reported[node], id)
	}
	for _, s := range have.Storages {
		if !s.Enabled() || !c.Can("/storage/"+s.ID, "Datastore.Audit") {
			continue
		}
		for _, node := range have.Nodes {
			if !s.OnNode(node) {
				continue
			}
			r := have.Storage(s, node)
			if r["status"] != "available" && have.Online(node) && isInactive(node, s.ID) {
				r["inactive"] = 1
			}
			all = append(all, r)
		}
	}
	return all
}
