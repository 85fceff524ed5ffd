// Package methods defines the API methods that VMs and containers share.
//
// It checks permissions and parameters and then starts a task on the guest's node. Each guest type
// adds its own parameters, checks and methods.
package methods

import (
	"context"
	"log/slog"
	"slices"
	"strings"

	"etcpve/agents/guest/edit"
	"etcpve/agents/guest/guestkit"
	"etcpve/agents/guest/view"
	"etcpve/agents/kit/method"
	"etcpve/agents/kit/sample"
	"etcpve/agents/storage"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/format/tasks"
	treeview "etcpve/cfs/format/view"
	"etcpve/cfs/layout"
	"etcpve/cfs/layout/pvefs"
)

// A Domain is the guests of one kind, as they are asked about on one node.
type Domain struct {
	Tree     pvefs.Tree // the cluster file system
	Node     string     // the local node
	Kind     layout.Kind
	Driver   Driver
	Extras   map[string]Extra // by what is done: "list", "start", …
	Storages storage.Catalog  // what the node knows of its storages
	Logs     string           // where the logs of this node's tasks are, for who waits for one
	Log      *slog.Logger

	// Obstacles are the checks of the kind's own tasks, by the action whose preview makes them.
	Obstacles map[string]Obstacle
	// History is what guests took, by the key of their samples.
	History sample.History
	// Care is what HA does for a service.
	Care func(sid string) method.Record
	// WhyNotLive says why a VM cannot migrate to a node while it runs, or "".
	WhyNotLive func(tree *treeview.View, g layout.Guest, target string) string
}

// A Driver answers what only a kind of guest knows. Guests may be on any node.
type Driver interface {
	// Observe says what a guest does, in the word of whatever runs it, and whether it runs.
	Observe(ctx context.Context, node string, vmid uint32) (status string, runs bool)
	// Figures are what a guest takes and gives, by its last sample too. To ask the guest
	// for all of them may take seconds.
	Figures(ctx context.Context, node string, g view.Guest, sample view.Figures, all bool) view.Figures
	// Change reads the change that parameters ask for, and whether the lock of the guest
	// goes with what is changed. In the parameters it leaves what the file of a task may
	// have, which others can read: of a password, its hash.
	Change(params map[string]string, now *guest.Config) (ch edit.Change, unlocks bool, err error)
	// Devices are the settings by which a guest uses what only its node has.
	Devices(c *guest.Config) []string
	// Abilities are what a page has to know of a guest to offer the right buttons.
	Abilities(g view.Guest) method.Record
}

// An Extra is what a kind of guest adds to a method that other kinds have too.
type Extra struct {
	Keys  schema.Keys // of a method without a task; the others have theirs in cfs/format/tasks
	Root  string      // names of parameters for root alone
	Check Check       // comes before those of the method
}

// one is where a guest is in the API. The kind and its tool are filled in by Table.
const one = " /nodes/{node}/{kind}/{vmid}"

// Table returns the methods that all kinds of guest have.
func Table(d Domain) []method.Method {
	all := slices.Concat(d.reading(), d.power(), d.settings(), d.provisioning(), d.snapshots(), d.moves())
	for i := range all {
		m := &all[i]
		m.At = strings.Replace(m.At, "{kind}", string(d.Kind), 1)
		m.Tool = strings.Replace(m.Tool, "{tool}", guestkit.Tool(d.Kind), 1)
	}
	return method.Table(Names(), all...)
}

// Names are the rules of what stands in the paths of guests.
func Names() schema.Keys {
	return schema.Keys{"vmid": method.VMID().Must(), "snapname": tasks.SnapshotName().Must()}
}

// keys are the parameters of what is done, with those of the kind.
func (d Domain) keys(what string, shared schema.Keys) schema.Keys {
	return shared.With(d.Extras[what].Keys)
}

// taskKeys are the parameters of the task that does something with this kind of guest.
func (d Domain) taskKeys(what string) schema.Keys {
	return tasks.Parameters(guestkit.TaskType(d.Kind, what))
}

// audit is what whoever looks at a guest needs.
func audit() []method.Need { return method.On("/vms/{vmid}", "VM.Audit") }

// reading are the methods that show guests as they are.
func (d Domain) reading() []method.Method {
	return []method.Method{
		{At: "GET /nodes/{node}/{kind}", Tool: "{tool} list", Text: "List the guests of a node.", Do: d.list, Below: "vmid", Keys: d.keys("list", nil)},
		{At: "GET" + one, Text: "List the API paths for a guest.", Below: "subdir"},
		{At: "GET" + one + "/status", Text: "List the API paths for a guest's status and power actions.", Below: "subdir"},
		{At: "GET" + one + "/status/current", Text: "Show a guest's status and its CPU, memory, disk and network usage.", Needs: audit(), Do: d.aboutRunning(current)},
		{At: "GET" + one + "/rrddata", Text: "Show the history of a guest's CPU, memory, disk and network usage (RRD data).", Needs: audit(), Do: d.historyOfEitherKind, Keys: sample.RowKeys()},
		{At: "GET" + one + "/rrd", Text: "Draw a graph of a guest's resource usage.", Needs: audit(), Do: d.historyOfEitherKind, Keys: sample.GraphKeys()},
		{At: "GET" + one + "/config", Tool: "{tool} config <vmid>", Text: "Show the configuration of a guest. Pending changes are shown as if they were applied, unless current is set.", Needs: audit(), MayChange: d.mayChange, Do: d.About(shown), Keys: schema.Keys{
			"current":  schema.Bool().Help("Show the values that are currently in effect, without pending changes."),
			"snapshot": tasks.SnapshotName().Help("Show the configuration stored in this snapshot."),
		}},
		{At: "GET" + one + "/pending", Tool: "{tool} pending <vmid>", Text: "Show the configuration of a guest with both the current values and the pending changes that wait for a restart.", Needs: audit(), MayChange: d.mayChange, Do: d.About(pending)},
	}
}

// Settings are those of a section, as answers have them.
func (d Domain) Settings(s *guest.Section) method.Record {
	all := method.Record{}
	if s = s.Folded(); len(s.Raw) > 0 {
		pairs := make([][]string, len(s.Raw))
		for i, raw := range s.Raw {
			pairs[i] = []string{raw.Key, raw.Value}
		}
		all["lxc"] = pairs
	}
	for _, key := range view.Keys(s) {
		if !guest.IsSource(d.Kind, key) { // clients of Proxmox VE do not know these
			all[key] = d.typed(key, view.Value(s, key))
		}
	}
	return all
}

// Entries are settings with what waits for them.
func (d Domain) Entries(list []view.Entry) []method.Record {
	all := []method.Record{}
	for _, e := range list {
		entry := method.Record{"key": e.Key}
		if e.HasOld {
			entry["value"] = d.typed(e.Key, e.Value)
		}
		if e.HasNew {
			entry["pending"] = d.typed(e.Key, e.New)
		}
		if e.Removal > 0 {
			entry["delete"] = e.Removal
		}
		all = append(all, entry)
	}
	return all
}

// typed is a setting as answers have it. What may have a fraction is a text, as it was
// written.
func (d Domain) typed(key, value string) any {
	switch {
	case key == "description":
		return view.Description(d.Kind, value)
	case d.Kind == layout.LXC && guest.IsVolume(d.Kind, key) && strings.Contains(value, "volume="): // clients look for it in the first place
		if v, err := guest.ParseVolume(d.Kind, key, value); err == nil {
			return v.String()
		}
	}
	if rule := guest.Keys(d.Kind)[key]; rule != nil && rule.Type != "number" {
		return method.Typed(rule, value)
	}
	return value
}
