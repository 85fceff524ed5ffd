// Package inventory lists the cluster's nodes, guests and storages with their metrics, in the API's
// record formats. It reads only the tree; callers filter by permission.
package inventory

import (
	"errors"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"etcpve/agents/kit/method"
	"etcpve/agents/kit/sample"
	"etcpve/agents/storage"
	"etcpve/cfs/format/members"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout"
	"etcpve/cfs/layout/pvefs"
)

// An Inventory is what there is at a moment.
type Inventory struct {
	Nodes    []string
	Guests   []layout.Guest // in the order of their VMIDs
	Storages []*storage.Config

	members members.Members
	samples sample.Samples
}

// Look reads the inventory of a tree, which shares its samples with other looks.
func Look(tree pvefs.Tree) (i Inventory, err error) {
	v := view.Of(tree)
	if i.members, err = v.Members(); err != nil {
		return i, err
	}
	i.Nodes = slices.Sorted(maps.Keys(i.members.Nodes))
	if !i.members.Cluster {
		i.Nodes = []string{i.members.Self}
	}
	list, e1 := v.GuestList()
	i.Guests = list.Guests()
	var e2, e3 error
	i.Storages, _, e2 = storage.ReadConfigs(tree)
	i.samples, e3 = view.Parsed(v, sample.File, sample.Parse)
	return i, errors.Join(e1, e2, e3)
}

// Online reports whether a node answers.
func (i Inventory) Online(node string) bool {
	return !i.members.Cluster && node == i.members.Self || i.members.Nodes[node].Online
}

// Node is a node. Its figures are for those who may see them.
func (i Inventory) Node(name string, figures bool) method.Record {
	r := method.Record{"id": "node/" + name, "node": name, "type": "node", "status": "offline"}
	s, known := i.samples.Nodes[name]
	if i.Online(name) {
		r["status"] = "online"
	}
	if known {
		r["level"] = "" // of support
	}
	if !known || !figures {
		return r
	}
	r["maxcpu"], r["maxmem"], r["maxdisk"] = s.CPUs, s.Memory, s.Root
	if i.Online(name) {
		r["uptime"], r["cpu"], r["mem"], r["disk"] = s.Uptime, s.CPU, s.MemoryUsed, s.RootUsed
	}
	return r
}

// Sample is what was measured of a guest last.
func (i Inventory) Sample(g layout.Guest) sample.Guest { return i.samples.Guests[g.VMID] }

// Guest is a guest.
func (i Inventory) Guest(g layout.Guest) method.Record {
	id := strings.TrimSuffix(filepath.Base(g.Path()), ".conf")
	r := make(method.Record, 24) // as many as there are, since there may be thousands of guests
	r["id"], r["vmid"], r["node"], r["type"], r["status"] = string(g.Kind)+"/"+id, g.VMID, g.Node, string(g.Kind), "unknown"
	s, known := i.samples.Guests[g.VMID]
	if !known {
		return r
	}
	r["name"], r["status"], r["template"] = s.Name, s.Status, method.Flag(s.Template)
	r["uptime"], r["cpu"], r["maxcpu"], r["mem"], r["maxmem"], r["memhost"] = s.Uptime, s.CPU, s.CPUs, s.MemoryUsed, s.Memory, s.MemoryHost
	r["disk"], r["maxdisk"], r["diskread"], r["diskwrite"] = s.DiskUsed, s.Disk, s.DiskRead, s.DiskWrite
	r["netin"], r["netout"] = s.NetIn, s.NetOut
	return r
}

// standInTypes has the nearest type of Proxmox VE for each type of storage that it lacks.
// Checkmk reads nothing of a cluster that has a storage of another type.
var standInTypes = map[string]string{"datastore": "pbs", "s3": "pbs", "glusterfs": "dir"}

// maxSampleLag is how much older than its node's a storage's sample may be. A storage that hangs
// gets no new ones, and its last one would stay for five minutes.
const maxSampleLag = 45 * time.Second

// Storage is a storage as one node sees it. If its plugintype is a stand-in, subtype has the type of storage.cfg.
func (i Inventory) Storage(c *storage.Config, node string) method.Record {
	r := method.Record{"id": "storage/" + node + "/" + c.ID, "storage": c.ID, "node": node, "type": "storage", "plugintype": c.Type,
		"status": "unknown", "shared": method.Flag(c.Shared()), "content": strings.Join(c.Content(), ",")}
	if standIn := standInTypes[c.Type]; standIn != "" {
		r["plugintype"], r["subtype"] = standIn, c.Type
	}
	if s := i.samples.Storages[node+"/"+c.ID]; s.Total != (sample.Value{}) && i.samples.Nodes[node].Time.Sub(s.Time) < maxSampleLag {
		r["status"], r["disk"], r["maxdisk"] = "available", s.Used, s.Total
	}
	return r
}
