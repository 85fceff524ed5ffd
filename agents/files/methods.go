// Package files defines the API methods for the files of the tree: content, history, status and
// plans.
//
// A user may read or change a file if they have the matching privilege on the object that it
// defines; root may change all. The package also authorizes local users who work on the mounted
// files. Its saves pass the same checks as any other.
package files

import (
	"context"
	"net/http"
	"net/url"
	"path"
	"strings"

	"etcpve/agents/guest/privilege"
	"etcpve/agents/kit/method"
	"etcpve/agents/plan/cluster"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/layout"
	"etcpve/cfs/layout/pvefs"
)

// Options say where the answers come from.
type Options struct {
	Tree pvefs.Tree // the cluster file system
	Node string     // the local node

	// Methods are those of all domains: who may use them may do the same with files.
	Methods func() []method.Method
	// Authorizer knows who may change which settings of a guest.
	Authorizer func(*method.Call, layout.Guest) privilege.Authorizer
	// Rights are what a caller may do by now, for those who stay.
	Rights func(method.Caller) (method.Rights, error)
	// RightsIn is Rights for another content of user.cfg and of the records of deleted objects.
	RightsIn func(c method.Caller, users string, deleted []byte) (method.Rights, error)
	// Planner makes the plans of the cluster.
	Planner cluster.Planner
	// PlanFileOn asks another node what it would do if one file had another text, and returns its response.
	PlanFileOn func(ctx context.Context, node, path, text string) ([]method.Record, error)
	// AskNode sends a GET request to another node as root.
	AskNode func(ctx context.Context, node, path string, query url.Values, into any) error
}

// A domain is the functions of the methods.
type domain struct{ Options }

// Table returns all methods. Proxmox VE has none of them.
func Table(o Options) []method.Method {
	d := domain{o}
	const at = " /etcpve"
	file := func(keys schema.Keys) schema.Keys {
		return keys.With(schema.Keys{"path": schema.Text().Long(4096).Must().Help("Path of the file, relative to /etc/pve.")})
	}
	read := schema.Keys{"digest": schema.Text().Long(64).Must().Help("Digest of the file when you read it. The save is refused if the file has changed since. Use an empty digest for a file that did not exist.")}
	unchanged := schema.Keys{"digest": schema.Digest(64)}
	text := schema.Keys{"text": schema.Text().Must().Help("The complete new content of the file.")}
	version := schema.Integer().Min(0).Help("Return the file's content at this version number.")
	return method.Table(nil, append([]method.Method{
		{At: "GET" + at, Text: "List the API paths for the files in /etc/pve.", Below: "subdir"},
		{At: "GET" + at + "/file", Text: "Read a file in /etc/pve.", Do: d.show, Keys: file(nil)},
		{At: "POST" + at + "/file", Text: "Save a file in /etc/pve.", Do: d.save, Keys: file(read.With(text))},
		{At: "GET" + at + "/history", Text: "Show the change history of a file (who changed it, when and how), or its content at an earlier version.", Do: d.fromLongest("history"), SendsWarnings: true, Columns: "version time user login node size added removed",
			Keys: file(schema.Keys{"version": version, "limit": schema.Integer().Min(1).Max(1000).Else(50).Help("Maximum number of recent versions to list.")})},
		{At: "POST" + at + "/undo", Text: "Restore a file to an earlier version.", Do: d.undoElsewhere("version", d.undo), Keys: file(unchanged.With(schema.Keys{"version": schema.Integer().Min(0).Must().Help("Number of the version to restore.")}))},
		{At: "GET" + at + "/tree", Text: "Show the version of each file at a point in time, and which files have changed since.", Do: d.fromLongest("tree"), SendsWarnings: true, Columns: "path version time user changed",
			Keys: schema.Keys{
				"time": schema.Integer().Min(0).Must().Help("The point in time, in seconds since the Unix epoch."),
				"path": schema.Text().Long(4096).Help("Show only the files in this directory."),
			}},
		{At: "GET" + at + "/status", Text: "Show the status that the agents report for a file: applied changes, pending changes and errors.", Do: d.status, Keys: file(nil)},
		{At: "GET" + at + "/drift", Text: "List where the git repository, the files and the machines differ, with the agents' warnings and the status of GitOps.", Do: d.drift,
			Needs: append(method.On("/", "Sys.Audit"), method.On("/vms", "VM.Audit")...)},
		{At: "GET" + at + "/addresses", Text: "List the MAC addresses and static IP addresses in the configurations of guests.", Do: d.addresses, Columns: "vmid macs ips"},
		{At: "GET" + at + "/leases", Text: "List the addresses that guests have taken from the DHCP servers of the SDN.", Do: d.leases, Needs: method.On("/sdn", "SDN.Audit"), Columns: "vnet ip mac node"},
		{At: "GET" + at + "/rejected", Text: "List the saves that a node recently rejected, with the reasons.", Do: d.rejected, Columns: "time user file line key reason",
			Keys: schema.Keys{"node": schema.Named("pve-node").Help("The node to query; by default, the node that receives the request.")}},
		d.dependantsMethod(),
		{At: "GET" + at + "/quorum", Text: "Show whether this node has quorum, which is required to save files. Every user may call this method.", Do: d.quorum},
		{At: "POST" + at + "/plan", Text: "Preview a change (dry run): show what the agents on all nodes would do if the file were saved with the given content.", Do: d.plan, Columns: "node agent key steps unknown",
			Keys: file(text.With(schema.Keys{"node": schema.Named("pve-node").Help("Query only the agents on this node.")}))},
		{At: "POST" + at + "/plan/files", Text: "Show what the agents of all nodes would do if several files were saved or removed together.", Do: d.planFiles, Keys: planKeys},
		{At: "GET" + at + "/plan/failure", Text: "Show what would happen to the quorum, guests and jobs if nodes failed.", Do: d.planFailure, Needs: method.On("/", "Sys.Audit"), Keys: failureKeys},
		{At: "GET" + at + "/events", Text: "Stream committed changes as server-sent events.", Upgrade: d.events,
			Keys: schema.Keys{"after": schema.Integer().Min(0).Help("Start the stream after the event with this number.")}},
	}, d.changeMethods()...)...)
}

// named is the file that a call is about. Links lead to the place of this node, as they do
// in a shell.
func (d domain) named(c *method.Call) (string, error) {
	name := strings.TrimPrefix(c.Values["path"], "/etc/pve/")
	for _, link := range layout.Links(d.Node) {
		if rest, ok := strings.CutPrefix(name, link.Name+"/"); ok {
			name = link.Target + "/" + rest
		}
	}
	_, last := layout.Split(name)
	if name != path.Clean(name) || strings.HasPrefix(name, "/") || strings.HasPrefix(name, ".") || strings.ContainsAny(name, "\x00\n") || layout.IsTemporary(last) {
		return "", method.BadParameter(map[string]string{"path": "expected a file below /etc/pve, such as storage.cfg"})
	}
	return name, nil
}

// absent is a file that is not there.
func absent(name string) error {
	return &method.Refusal{Status: http.StatusNotFound, Text: "file '" + name + "' does not exist"}
}
