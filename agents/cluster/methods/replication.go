package methods

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"etcpve/agents/cluster/inventory"
	"etcpve/agents/guest/guestkit"
	"etcpve/agents/kit/collection"
	"etcpve/agents/kit/method"
	"etcpve/cfs/format/definitions"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/format/section"
	"etcpve/cfs/layout"
)

// errNotRun is the state of every replication job. Monitors show it, so that nobody relies on
// copies that are not made.
var errNotRun = errors.New("replication jobs are defined here but not run: no volume is copied")

// replications are the definitions of jobs that copy guests' volumes to other nodes.
func (d domain) replications() []method.Method {
	k := collection.Collection{Tree: d.Tree, File: "replication.cfg", Of: definitions.Replication, ID: "id", Noun: "replication job", Check: copiesOnce}
	removal := k
	removal.AbsentText = "no such job '%s'"
	const at, onNode = " /cluster/replication", " /nodes/{node}/replication"
	id := schema.Matching(`[1-9][0-9]{2,8}-\d{1,9}`).Must().Help("ID of the replication job: the guest's VMID and a job number, as in 100-0.")
	id.Format.Name = "pve-replication-job-id"
	add := k.Keys(false).With(schema.Keys{"id": id, "type": schema.Choice("local").Must().Help("Type of the replication job; local replicates to another node of this cluster.")})
	list := method.Completed(k.List(func(c *method.Call, id string) bool { return c.Can("/vms/"+guestOf(id), "VM.Audit") }), numbered)
	see, change := onGuestOfJob("VM.Audit"), onGuestOfJob("VM.Replicate")
	states := jobStates{d.Tree, list}
	return method.Table(schema.Keys{"id": id}, []method.Method{
		{At: "GET" + at, Text: "List the replication jobs.", Below: "id", Columns: "id target schedule disable", Do: list},
		{At: "POST" + at, Text: "Create a replication job. The job is only stored; it is not run.", Authorize: change, Do: method.Silent(addReplication(k)), Keys: add},
		{At: "GET" + at + "/{id}", Text: "Show a replication job.", Authorize: see, Do: method.Completed(k.Show, numbered)},
		{At: "PUT" + at + "/{id}", Text: "Change a replication job.", Authorize: change, Do: method.Silent(k.Set), Keys: k.Keys(true)},
		{At: "DELETE" + at + "/{id}", Text: "Delete a replication job. Volumes that were already replicated are kept.", Authorize: change, Do: method.Silent(removal.Remove), Keys: schema.Keys{
			"force": schema.Bool().Else(0).Help("Accepted for compatibility; has no effect."),
			"keep":  schema.Bool().Else(0).Help("Accepted for compatibility; replicated volumes are always kept."),
		}},
		{At: "GET" + onNode, Text: "List the replication jobs of a node's guests.", Below: "id", Columns: "id target last_sync error", Do: states.all,
			Keys: schema.Keys{"guest": method.VMID().Help("List only the jobs of the guest with this VMID.")}},
		{At: "GET" + onNode + "/{id}", Text: "List the API paths for a replication job.", Below: "name"},
		{At: "GET" + onNode + "/{id}/status", Text: "Show the state of a replication job.", Authorize: see, Do: states.one},
	}...)
}

func guestOf(job string) string {
	vmid, _, _ := strings.Cut(job, "-")
	return vmid
}

func onGuestOfJob(privilege string) func(*method.Call) error {
	return func(c *method.Call) error { return c.May(method.On("/vms/"+guestOf(c.Values["id"]), privilege)[0]) }
}

// numbered adds the two parts of its ID to a job.
func numbered(r method.Record) {
	var vmid, number int
	if _, err := fmt.Sscanf(r["id"].(string), "%d-%d", &vmid, &number); err == nil {
		r["guest"], r["jobnum"] = vmid, number
	}
}

// owner finds the guest of a job.
func owner(guests []layout.Guest, job string) (layout.Guest, bool) {
	vmid, _ := layout.ParseVMID(guestOf(job)) // 0, which no guest has
	if i := slices.IndexFunc(guests, func(g layout.Guest) bool { return g.VMID == vmid }); i >= 0 {
		return guests[i], true
	}
	return layout.Guest{}, false
}

// addReplication refuses a job without a guest or a target, and notes its source.
func addReplication(k collection.Collection) func(context.Context, *method.Call) error {
	return func(ctx context.Context, c *method.Call) error {
		have, err := inventory.Look(k.Tree)
		if err != nil {
			return err
		}
		g, ok := owner(have.Guests, c.Values["id"])
		if !ok {
			return fmt.Errorf("guest '%s' does not exist", guestOf(c.Values["id"]))
		}
		if !slices.Contains(have.Nodes, c.Values["target"]) {
			return fmt.Errorf("target '%s' does not exist", c.Values["target"])
		}
		c.Values["source"] = g.Node
		return k.Add(ctx, c)
	}
}

// copiesOnce refuses a copy of a node for itself.
func copiesOnce(s section.Section) error {
	source, _ := s.Get("source")
	if target, _ := s.Get("target"); target == source {
		return method.BadParameter(map[string]string{"target": "the target is the node that the guest is already on"})
	}
	return nil
}

// jobStates are the jobs of one node's guests, among those that a caller sees.
type jobStates struct {
	tree string
	list func(context.Context, *method.Call) (any, error)
}

func (s jobStates) all(ctx context.Context, c *method.Call) (any, error) {
	defined, err := s.list(ctx, c)
	if err != nil {
		return nil, err
	}
	guests, err := guestkit.All(s.tree)
	all := []method.Record{}
	for _, r := range defined.([]method.Record) {
		id := r["id"].(string)
		if g, _ := owner(guests, id); g.Node == c.Values["node"] && (!c.Has("guest") || c.Values["guest"] == guestOf(id)) {
			// Monitors look at the count alone. A job that is disabled is not expected to run.
			failures := method.Flag(fmt.Sprint(r["disable"]) != "1")
			maps.Copy(r, method.Record{"source": g.Node, "vmtype": string(g.Kind), "last_sync": 0, "last_try": 0, "next_sync": 0, "fail_count": failures, "error": errNotRun.Error()})
			all = append(all, r)
		}
	}
	return all, err
}

func (s jobStates) one(ctx context.Context, c *method.Call) (any, error) {
	all, err := s.all(ctx, c)
	if err != nil {
		return nil, err
	}
	for _, r := range all.([]method.Record) {
		if r["id"] == c.Values["id"] {
			return r, nil
		}
	}
	return nil, fmt.Errorf("no such replication job '%s'", c.Values["id"])
}
