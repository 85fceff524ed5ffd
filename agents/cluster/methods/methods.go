// Package methods defines the API methods for the whole cluster: members, resources and options. It
// reads and edits the tree, and calls pvecm to change membership.
package methods

import (
	"context"
	"net"
	"slices"

	"etcpve/agents/access"
	"etcpve/agents/kit/host"
	"etcpve/agents/kit/method"
	"etcpve/agents/kit/sample"
	"etcpve/cfs/format/corosync"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout/pvefs"
)

// Options say where the answers come from.
type Options struct {
	Tree pvefs.Tree // the cluster file system
	Node string     // the local node
	Who  *access.Authenticator

	Run     Runner
	Recent  sample.Recent
	Logs    string // of tasks
	Secrets string // a directory for what tasks are told and nobody may read

	// Networks returns the resources of SDN on some nodes. It may be nil.
	Networks func(c *method.Call, nodes []string) []method.Record
	// Ceph returns the resource of the Ceph cluster. It may be nil.
	Ceph func(context.Context, *method.Call) []method.Record
}

// A Runner runs programs, as host.System does.
type Runner interface {
	Run(ctx context.Context, c host.Command) ([]byte, error)
}

// A domain is the functions of the methods.
type domain struct {
	Options
	surveyor *surveyor
}

// Table returns all methods.
func Table(o Options) []method.Method {
	d := domain{o, &surveyor{}}
	return method.Table(nil, append(slices.Concat(d.mappings(), d.servers(), d.jobs(), d.models(), d.profileMethods(), d.definition(), d.membership(), d.witness()), []method.Method{
		d.volumeUsersMethod(),
		d.guestIDMethod(),
		{At: "GET /", Text: "List the top-level API paths.", Below: "subdir"},
		{At: "GET /cluster", Text: "List the API paths for the cluster.", Below: "name"},
		{At: "GET /cluster/status", Text: "Show the status of the cluster and its nodes.", Do: d.status, Needs: method.On("/", "Sys.Audit")},
		{At: "GET /cluster/resources", Text: "List the guests, storages, nodes and pools of the cluster with their resource usage.", Do: d.resources,
			Columns: "id type node status name vmid cpu maxcpu mem maxmem disk maxdisk uptime",
			Keys:    schema.Keys{"type": schema.Choice("vm", "storage", "node", "sdn", "ceph").Help("List only resources of this type. The Ceph cluster is listed only on request.")}},
		{At: "GET /cluster/nextid", Text: "Find a free VMID.", Do: d.nextID, Keys: schema.Keys{"vmid": method.VMID().Help("Check whether this VMID is free, instead of searching for one.")}},
		{At: "GET /cluster/log", Text: "Show the most recent entries of the cluster log.", Do: d.log, Keys: schema.Keys{"max": schema.Integer().Min(1).Help("Maximum number of log entries to return.")}},
		{At: "GET /cluster/options", Text: "Show the cluster-wide options (datacenter.cfg).", Do: d.options},
		{At: "PUT /cluster/options", Text: "Change the cluster-wide options (datacenter.cfg).", Do: method.Silent(d.setOptions), Keys: optionKeys(), Needs: method.On("/", "Sys.Modify")},
	}...)...)
}

// A member is one line of the cluster's status: the cluster, or a node.
type member struct {
	Type    string  `json:"type"`
	ID      string  `json:"id"`
	Name    string  `json:"name"`
	Nodes   int     `json:"nodes,omitempty"`
	Version uint64  `json:"version,omitempty"`
	Quorate *int    `json:"quorate,omitempty"`
	NodeID  *uint32 `json:"nodeid,omitempty"`
	IP      string  `json:"ip,omitempty"`
	Online  *int    `json:"online,omitempty"`
	Local   *int    `json:"local,omitempty"`
	Level   *string `json:"level,omitempty"` // of support, which nodes have

	ClusterID string `json:"cluster-id,omitempty"` // of the cluster, or of a node that is in none
}

func flag(truth bool) *int {
	n := 0
	if truth {
		n = 1
	}
	return &n
}

// status is what .members and corosync.conf say. A node of its own is a
// cluster without a name.
func (d domain) status(context.Context, *method.Call) (any, error) {
	m, err := view.Of(d.Tree).Members()
	if err != nil {
		return nil, err
	}
	id, err := view.Of(d.Tree).ClusterID()
	if err != nil {
		return nil, err
	}
	if !m.Cluster {
		return []member{{ClusterID: id, Type: "node", ID: "node/" + d.Node, Name: d.Node, NodeID: new(uint32), IP: ownAddress(), Online: flag(true), Local: flag(true), Level: new(string)}}, nil
	}
	text, err := d.Tree.ReadFile(corosync.File)
	if err != nil {
		return nil, err
	}
	root, err := corosync.Parse(string(text))
	if err != nil {
		return nil, err
	}
	defined, err := corosync.Define(root)
	if err != nil {
		return nil, err
	}
	all := []member{{Type: "cluster", ID: "cluster", Name: defined.Cluster, Version: defined.Version, Quorate: flag(m.Quorate), ClusterID: id}}
	for _, n := range defined.Nodes {
		if n.Witness {
			continue
		}
		all[0].Nodes++
		at := m.Nodes[n.Name]
		all = append(all, member{Type: "node", ID: "node/" + n.Name, Name: n.Name, NodeID: &n.ID, IP: at.IP,
			Online: flag(at.Online), Local: flag(n.Name == d.Node), Level: new(string)})
	}
	return all, nil
}

// ownAddress is the first address by which others can reach a node that is in no cluster.
func ownAddress() string {
	all, _ := net.InterfaceAddrs() // then it has none
	for _, a := range all {
		if n, ok := a.(*net.IPNet); ok && n.IP.IsGlobalUnicast() {
			return n.IP.String()
		}
	}
	return "127.0.0.1"
}
