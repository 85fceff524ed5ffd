// Package files is what can be asked about the files of the tree: what they say, who has
// changed them and how, what came of it, and what would.
//
// It owns the table of these methods and who may read or change which file: whoever may do
// that with what the file is about, and root in person with all. A save takes the way of all
// saves and their checks. Of the users of this node it tells the file system the same, for
// those who work on the mounted files. It never does what a file asks for: agents do.
package files

import (
	"context"
	"net/http"
	"path"
	"strings"

	"etcpve/agents/guest/privilege"
	"etcpve/agents/kit/method"
	"etcpve/agents/plan/cluster"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/layout"
)

// Options say where the answers come from.
type Options struct {
	Tree string // the cluster file system
	Node string // the local node

	// Methods are those of all domains: who may use them may do the same with files.
	Methods func() []method.Method
	// Judge knows who may change which settings of a guest.
	Judge func(*method.Call, layout.Guest) privilege.Judge
	// Rights are what a caller may do by now, for those who stay.
	Rights func(method.Caller) (method.Rights, error)
	// Planner makes the plans of the cluster.
	Planner cluster.Planner
	// PlanFileOn asks another node what it would do if one file had another text, and returns its response.
	PlanFileOn func(ctx context.Context, node, path, text string) ([]method.Record, error)
}

// A domain is the functions of the methods.
type domain struct{ Options }

// Table returns all methods. Proxmox VE has none of them.
func Table(o Options) []method.Method {
	d := domain{o}
	const at = " /etcpve"
	file := func(keys schema.Keys) schema.Keys {
		return keys.With(schema.Keys{"path": schema.Text().Long(4096).Must().Says("The file, as below /etc/pve.")})
	}
	read := schema.Keys{"digest": schema.Text().Long(64).Must().Says("The digest of what was read: another text is not saved over. It is empty for a file that was not there.")}
	unchanged := schema.Keys{"digest": schema.Text().Long(64).Says("Refuse if the file has another digest by now.")}
	text := schema.Keys{"text": schema.Text().Must().Says("All that the file is to say.")}
	version := schema.Integer().Min(0).Says("The number of a version.")
	return method.Table(nil, append([]method.Method{
		{At: "GET" + at, Text: "List what there is to ask about files.", Below: "subdir"},
		{At: "GET" + at + "/file", Text: "Show a file.", Do: d.show, Keys: file(nil)},
		{At: "POST" + at + "/file", Text: "Save a file.", Do: d.save, Keys: file(read.With(text))},
		{At: "GET" + at + "/history", Text: "Show who has changed a file, when and how, or what it said then.", Do: d.history, Columns: "version time user node size added removed",
			Keys: file(schema.Keys{"version": version, "limit": schema.Integer().Min(1).Max(1000).Else(50).Says("How many of the last versions.")})},
		{At: "POST" + at + "/undo", Text: "Have a file say what it said in an earlier version.", Do: d.undo, Keys: file(unchanged.With(schema.Keys{"version": schema.Integer().Min(0).Must().Says("The number of that version.")}))},
		{At: "GET" + at + "/tree", Text: "Show which version each file had at a moment, and what is different since.", Do: d.moment, Columns: "path version time user changed",
			Keys: schema.Keys{
				"time": schema.Integer().Min(0).Must().Says("The moment, in seconds since 1970."),
				"path": schema.Text().Long(4096).Says("Only what is in this directory."),
			}},
		{At: "GET" + at + "/status", Text: "Show what the agents say of a file: what is done, what waits, and what went wrong.", Do: d.status, Keys: file(nil)},
		{At: "GET" + at + "/rejected", Text: "Show which saves a node has refused lately, and why.", Do: d.rejected, Columns: "time user file line key reason",
			Keys: schema.Keys{"node": schema.Named("pve-node").Says("The node, by default the one that is asked.")}},
		{At: "GET" + at + "/quorum", Text: "Tell any user whether this node has the quorum that saves need.", Do: d.quorum},
		{At: "POST" + at + "/plan", Text: "Show what the agents of all nodes would do if a file had another text.", Do: d.plan, Columns: "node agent key steps unknown",
			Keys: file(text.With(schema.Keys{"node": schema.Named("pve-node").Says("Ask only the agents of this node.")}))},
		{At: "POST" + at + "/plan/files", Text: "Show what the agents of all nodes would do if several files were saved or removed together.", Do: d.planFiles, Keys: planKeys},
		{At: "GET" + at + "/plan/failure", Text: "Show what would happen to the quorum, guests and jobs if nodes failed.", Do: d.planFailure, Needs: method.On("/", "Sys.Audit"), Keys: failureKeys},
		{At: "GET" + at + "/events", Text: "Stream what is committed, as server-sent events.", Upgrade: d.events,
			Keys: schema.Keys{"after": schema.Integer().Min(0).Says("Begin behind the event of this number.")}},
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
		return "", method.Unfit(map[string]string{"path": "expected a file below /etc/pve, such as storage.cfg"})
	}
	return name, nil
}

// absent is a file that is not there.
func absent(name string) error {
	return &method.Refusal{Status: http.StatusNotFound, Text: "file '" + name + "' does not exist"}
}
