package methods

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"

	"etcpve/agents/kit/endpoint"
	"etcpve/agents/kit/method"
	"etcpve/cfs/cli"
	"etcpve/cfs/format/corosync"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout"
)

// joinVersion is what is spoken when a node joins, as 'pvecm apiver' says.
const joinVersion = 1

// definition are the methods about how the cluster is defined.
func (d domain) definition() []method.Method {
	audit := method.On("/", "Sys.Audit")
	const at = "GET /cluster/config"
	return []method.Method{
		{At: at, Text: "List the API paths for the cluster configuration.", Needs: audit, Below: "name"},
		{At: at + "/apiversion", Text: "Show the version of the cluster join API.", Needs: audit, Do: func(context.Context, *method.Call) (any, error) { return joinVersion, nil }},
		{At: at + "/nodes", Text: "List the nodes in the cluster configuration (corosync.conf).", Needs: audit, Below: "node", Columns: "name nodeid quorum_votes ring0_addr", Do: d.defined},
		{At: at + "/totem", Text: "Show the cluster communication settings (the totem section of corosync.conf).", Needs: audit, Do: d.totem},
		{At: at + "/qdevice", Text: "Show the status of the QDevice, the external witness that provides an extra vote.", Needs: audit, Do: d.device},
		{At: at + "/join", Text: "Show the information that a new node needs to join this cluster.", Needs: audit, Do: d.joining, Keys: schema.Keys{
			"node": method.Node().Else("current connected node").Help("The cluster node that the new node should connect to."),
		}},
	}
}

// corosync reads the definition; nil for a node of its own.
func (d domain) corosync() (*corosync.Section, string, error) {
	text, err := d.Tree.ReadFile(corosync.File)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, "", nil
	}
	if err != nil {
		return nil, "", err
	}
	root, err := corosync.Parse(string(text))
	return root, layout.Digest(text), err
}

// listed are the nodes as they are defined.
func listed(root *corosync.Section) ([]method.Record, error) {
	all := []method.Record{}
	if root == nil {
		return all, nil
	}
	defined, err := corosync.Define(root)
	for _, n := range defined.Nodes {
		if n.Witness {
			continue
		}
		r := method.Record{"name": n.Name, "node": n.Name, "nodeid": n.ID, "quorum_votes": n.Votes, "ring0_addr": n.Address()}
		for link, address := range n.Addresses {
			r[fmt.Sprintf("ring%d_addr", link)] = address
		}
		all = append(all, r)
	}
	return all, err
}

func (d domain) defined(context.Context, *method.Call) (any, error) {
	root, _, err := d.corosync()
	if err != nil {
		return nil, err
	}
	return listed(root)
}

func (d domain) totem(context.Context, *method.Call) (any, error) {
	root, _, err := d.corosync()
	r := method.Record{}
	if err == nil && root != nil && root.Sections["totem"] != nil {
		r = entries(root.Sections["totem"])
	}
	return r, err
}

// entries is a block as answers have it.
func entries(s *corosync.Section) method.Record {
	r := method.Record{}
	for _, key := range slices.Sorted(maps.Keys(s.Entries)) {
		r[key] = s.Entries[key]
	}
	for name, blocks := range s.Repeated {
		byID := method.Record{}
		for id, block := range blocks {
			byID[id] = entries(block)
		}
		r[name] = byID
	}
	return r
}

func (d domain) device(context.Context, *method.Call) (any, error) {
	root, _, err := d.corosync()
	r := method.Record{}
	if err != nil || root == nil {
		return r, err
	}
	defined, e1 := corosync.Define(root)
	members, e2 := view.Of(d.Tree).Members()
	if w, _ := defined.Node(corosync.Witness); w.Witness {
		r["Model"], r["Name"], r["QNetd host"], r["State"] = "net", w.Name, w.Address(), "Connect failed" // the words of corosync-qdevice
		if members.Witness != nil && members.Witness.Online {
			r["State"] = "Connected"
		}
	}
	return r, errors.Join(e1, e2)
}

// joining is what 'pvecm add' and the pages of Proxmox VE need.
func (d domain) joining(_ context.Context, c *method.Call) (any, error) {
	root, digest, err := d.corosync()
	if err != nil {
		return nil, err
	}
	if root == nil {
		return nil, &method.Refusal{Status: 500, Text: "node is not in a cluster, no join info available!"}
	}
	nodes, err := listed(root)
	if err != nil {
		return nil, err
	}
	preferred := c.Values["node"]
	if preferred == "" {
		preferred = d.Node
	}
	found := false
	for _, r := range nodes {
		name := r["name"].(string)
		found = found || name == preferred
		r["pve_addr"] = r["ring0_addr"]
		// A node that 'pvecm addnode' has entered has no certificate until it joins.
		if r["pve_fp"], err = endpoint.JoinFingerprint(d.Tree, name); err != nil && name == preferred {
			return nil, err
		}
	}
	if !found {
		return nil, method.BadParameter(map[string]string{"node": fmt.Sprintf("no such node '%s'", preferred)})
	}
	return method.Record{"nodelist": nodes, "preferred_node": preferred, "pve-version": cli.API + ".0", "config_digest": digest, "totem": entries(root.Sections["totem"])}, nil
}
