package remote

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"etcpve/agents/guest/privilege"
	"etcpve/agents/kit/collection"
	"etcpve/agents/kit/guests/replica"
	"etcpve/agents/kit/method"
	"etcpve/agents/kit/task"
	"etcpve/cfs/format/definitions"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/format/tasks"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout"
)

func (n Node) jobs() collection.Collection {
	return collection.Collection{Tree: n.Tree, File: replica.RemoteFile, Of: definitions.RemoteReplication, Kind: "guest", ID: "vmid", Noun: "remote replication job"}
}

// Methods returns the API methods, and the commands of pvesr.
func (n Node) Methods() []method.Method {
	const remotes, jobs, guests = " /etcpve/replication/remotes", " /etcpve/replication/jobs", " /etcpve/replication/guests"
	k, vmid, name := n.jobs(), method.VMID().Must(), schema.Named("pve-configid").Must().Help("Name of the other cluster.")
	on := func(privileges ...string) []method.Need { return method.On("/vms/{vmid}", privileges...) }
	modify := method.On("/", "Sys.Modify")
	change, incoming := append(on("VM.Replicate"), modify...), append(on("VM.Allocate"), method.On("/", "Sys.Incoming")...)
	ask := func(verb, name, tool, text string, needs []method.Need) method.Method {
		return method.Method{At: verb, Tool: "pvesr " + tool, Text: text, Needs: needs, Keys: tasks.Parameters(name), Do: n.startTask(name)}
	}
	unreachable := *k.Keys(false)["unreachable"]
	test := ask("POST"+guests+"/{vmid}/test", "standbytest", "test-start <vmid> <newid>",
		"Start a clone of a standby with its network devices disconnected. The standby and its job are not affected.", append(on("VM.Clone"), method.On("/vms/{newid}", "VM.Allocate")...))
	test.Authorize = n.mayTest
	return method.Table(schema.Keys{"vmid": vmid, "name": name}, []method.Method{
		{At: "GET" + remotes, Tool: "pvesr remote list", Text: "List the other clusters to which guests can be replicated. Their secrets are not shown.",
			Needs: method.On("/", "Sys.Audit"), Columns: "name host port token", Do: n.listRemotes},
		{At: "PUT" + remotes + "/{name}", Tool: "pvesr remote add <name> <target-endpoint>", Text: "Save the address and the API token of another cluster, or replace them.",
			Needs: modify, Do: method.Silent(n.saveRemote), Keys: schema.Keys{"target-endpoint": tasks.RemoteMigrateKeys(layout.QEMU)["target-endpoint"]}},
		{At: "DELETE" + remotes + "/{name}", Tool: "pvesr remote remove <name>", Text: "Delete the address and the API token of another cluster.", Needs: modify, Do: method.Silent(n.removeRemote)},

		{At: "GET" + jobs, Tool: "pvesr remote-job list", Text: "List the jobs that replicate guests to other clusters.", Columns: "vmid remote target-vmid schedule disable",
			Do: k.List(func(c *method.Call, id string) bool { return c.Can("/vms/"+id, "VM.Audit") })},
		{At: "POST" + jobs, Tool: "pvesr remote-job create <vmid> <remote>", Text: "Create a job that replicates a guest to another cluster.", Needs: change,
			Do: method.Silent(n.addJob), Keys: k.Keys(false).With(schema.Keys{"vmid": vmid, "unreachable": unreachable.Must()})},
		{At: "PUT" + jobs + "/{vmid}", Tool: "pvesr remote-job update <vmid>", Text: "Change a job that replicates a guest to another cluster.", Needs: change, Do: method.Silent(k.Set), Keys: k.Keys(true)},
		{At: "DELETE" + jobs + "/{vmid}", Tool: "pvesr remote-job delete <vmid>", Text: "Remove a job, and destroy its standby in the other cluster. The guest's node does that in the background.",
			Needs: change, Do: method.Silent(n.deleteJob), Keys: schema.Keys{
				"force": schema.Bool().Else(0).Help("Remove the job at once, without contacting the other cluster."),
				"keep":  schema.Bool().Else(0).Help("Keep the standby in the other cluster."),
			}},
		ask("POST"+jobs+"/{vmid}/run", "replicate", "remote-job run <vmid>", "Run a job that replicates a guest to another cluster now.", on("VM.Replicate")),
		{At: "GET /etcpve/nodes/{node}/replication/{vmid}/log", Tool: "pvesr remote-job log <vmid>", Text: "Read the log of the last run of a job that replicates a guest to another cluster.",
			OnNode: true, Needs: on("VM.Audit"), Do: n.readLog},

		{At: "GET" + guests, Tool: "pvesr remote status", Text: "List the guests that are replicated to or from another cluster, with their role and the age of their copy.",
			Columns: "vmid node role remote age error", Do: n.listGuests},
		test,
		ask("POST"+guests+"/{vmid}/failover", "failover", "failover <vmid>",
			"Run a replicated guest in the cluster of its standby. In the source cluster, this first shuts the guest down and sends its last changes.", on("VM.Migrate", "VM.PowerMgmt")),
		ask("POST"+guests+"/{vmid}/failback", "failback", "failback <vmid>",
			"Shut down a guest in the cluster that took it over, fetch its changes, and run it in this cluster again.", on("VM.Migrate", "VM.PowerMgmt")),
		ask("DELETE"+guests+"/{vmid}", "standbydestroy", "remote destroy-standby <vmid>", "Destroy a standby with its volumes.", on("VM.Allocate")),

		{At: "GET " + incomingPath + "/{vmid}/role", Text: "Tell the source cluster of a standby whether this cluster has taken the guest over.", Needs: incoming, Do: n.tellRole, Keys: schema.Keys{
			"pair": schema.Matching(pairPattern).Must().Help("The ID that the guest and its standby share."),
			"role": schema.Choice(string(live), string(standby)).Must().Help("The role of the guest in the source cluster."),
		}},
		{At: "GET " + incomingPath + "/{vmid}/tunnel", Text: "Open a WebSocket connection on which another cluster replicates a guest, or hands it over.", Needs: incoming, Upgrade: n.serveTunnel},
	}...)
}

func vmidOf(c *method.Call) uint32 {
	vmid, _ := layout.ParseVMID(c.Values["vmid"]) // its rule has checked it
	return vmid
}

// startTask returns the function of a method that has the guest's node run a task.
func (n Node) startTask(name string) func(context.Context, *method.Call) (any, error) {
	return func(ctx context.Context, c *method.Call) (any, error) {
		g, err := n.locate(vmidOf(c))
		if err != nil {
			return nil, err
		}
		return n.StartTask(ctx, c, g.Node, name)
	}
}

// StartTask has a node run a task about the guest of a call, with the call's parameters.
func (n Node) StartTask(ctx context.Context, c *method.Call, node, name string) (any, error) {
	r := task.Request{Type: name, ID: c.Values["vmid"], User: c.Caller.String(), Params: map[string]string{}}
	for key := range tasks.Parameters(name) {
		if c.Has(key) {
			r.Params[key] = c.Values[key]
		}
	}
	asking := task.Asking{Tree: n.Tree, Node: node, Line: c.Line}
	if node == n.Name {
		asking.LogDir = n.TaskLogs
	}
	return asking.Answer(ctx, r)
}

// mayTest refuses a caller who may not use the storages and the bridge of a test guest.
func (n Node) mayTest(c *method.Call) error {
	r, err := replica.Read(view.Of(n.Tree), vmidOf(c))
	for _, own := range r.Copies {
		for _, volume := range own.Volumes() {
			id, _, _ := strings.Cut(volume, ":")
			err = cmp.Or(err, c.May(method.On("/storage/"+cmp.Or(c.Values["storage"], id), "Datastore.AllocateSpace")[0]))
		}
	}
	if err != nil || !c.Has("bridge") {
		return err
	}
	need, err := privilege.UseOfBridge(n.Tree, c.Values["bridge"])
	if err != nil {
		return err
	}
	return c.May(need)
}

func (n Node) listRemotes(context.Context, *method.Call) (any, error) {
	v, all := view.Of(n.Tree), []method.Record{}
	files, err := v.List(replica.Dir)
	for _, file := range files {
		name, ok := strings.CutSuffix(file, endpointSuffix)
		if !ok {
			continue
		}
		r := method.Record{"name": name}
		at, err := readEndpoint(v, name)
		if err != nil {
			r["error"] = err.Error()
		}
		for _, key := range []string{"host", "port", "fingerprint"} {
			r.Put(key, at[key])
		}
		if id, _, complete := strings.Cut(strings.TrimPrefix(at["apitoken"], "PVEAPIToken="), "="); complete && strings.Contains(id, "!") {
			r["token"] = id
		}
		all = append(all, r)
	}
	return all, err
}

func (n Node) saveRemote(_ context.Context, c *method.Call) error {
	if err := n.Tree.MkdirAll(replica.Dir); err != nil {
		return err
	}
	return n.Tree.Save(endpointPath(c.Values["name"]), []byte(c.Values["target-endpoint"]+"\n"))
}

func (n Node) removeRemote(_ context.Context, c *method.Call) error {
	name := c.Values["name"]
	jobs, err := replica.ReadRemoteJobs(view.Of(n.Tree))
	for _, j := range jobs.ByVMID {
		if j.Cluster == name {
			return fmt.Errorf("remote '%s' is used by the job of guest %d", name, j.VMID)
		}
	}
	if err == nil {
		err = n.Tree.Remove(endpointPath(name))
	}
	if errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("remote '%s' does not exist", name)
	}
	return err
}

func (n Node) addJob(ctx context.Context, c *method.Call) error {
	_, e1 := n.locate(vmidOf(c))
	_, e2 := readEndpoint(view.Of(n.Tree), c.Values["remote"])
	if err := cmp.Or(e1, e2); err != nil {
		return err
	}
	return n.jobs().Add(ctx, c)
}

// deleteJob marks a job for removal. One that has never run is removed at once.
func (n Node) deleteJob(ctx context.Context, c *method.Call) error {
	g, err := n.readGuest(view.Of(n.Tree), vmidOf(c))
	if c.Bool("force") || err == nil && !g.Pair.Source {
		return n.jobs().Remove(ctx, c)
	}
	if g.Record.IsStandby() {
		return fmt.Errorf("guest %d is live in the other cluster; fail back first, or destroy this copy and its job with 'pvesr remote destroy-standby %[1]d'", g.VMID)
	}
	mark := *c
	if mark.Values, mark.Given = (schema.Values{"vmid": c.Values["vmid"], "remove_job": "full"}), nil; c.Bool("keep") {
		mark.Values["remove_job"] = "local"
	}
	return n.jobs().Set(ctx, &mark)
}

func (n Node) readLog(_ context.Context, c *method.Call) (any, error) {
	if _, err := n.jobs().Find(c.Values["vmid"]); err != nil {
		return nil, err
	}
	lines, err := n.Log(replica.RemoteJobID(vmidOf(c)))
	all := []method.Record{}
	for i, line := range lines {
		all = append(all, method.Record{"n": i + 1, "t": line})
	}
	return all, err
}

func (n Node) listGuests(_ context.Context, c *method.Call) (any, error) {
	w, err := n.read(view.Of(n.Tree))
	all := []method.Record{}
	for _, g := range w.Guests {
		if g.Node != "" && c.Can(fmt.Sprint("/vms/", g.VMID), "VM.Audit") {
			all = append(all, n.describe(g))
		}
	}
	for _, problem := range w.Problems {
		c.Warnf("%s", problem)
	}
	return all, err
}

func (n Node) describe(g Guest) method.Record {
	r := method.Record{"vmid": g.VMID, "vmtype": string(g.Kind), "node": g.Node, "role": string(roleOf(g.Record))}
	state, copied := g.Pair.State, g.Pair.State.LastSync
	if g.Node == n.Name {
		state = g.Pair.state(n.Name)
	}
	if own := g.Record.Copies[g.Node]; g.Record.IsStandby() {
		copied = own.Time
		r.Put("omitted", strings.Join(own.Omitted, "; "))
	}
	if copied > 0 {
		r["last_sync"], r["age"] = copied, max(time.Now().Unix()-copied, 0)
	}
	r.Put("switched", g.Pair.Switched)
	r.Put("kept", strings.Join(g.Record.Kept[g.Node], ", "))
	if g.Job.ID != "" {
		r["remote"], r["target-vmid"], r["fail_count"] = g.Job.Cluster, g.Job.TargetVMID, state.Failures
		r["next_sync"], r["running"] = n.scheduler(nil).Next(g.run(), state), method.Flag(state.Process.PID != 0)
		r.Put("error", g.problem(n.scheduler(nil), state, contact{}))
	}
	return r
}

// JobStatuses describes the jobs of this node's guests in the form of those within the cluster, which monitors read.
func (n Node) JobStatuses() (all []method.Record, err error) {
	w, err := n.read(view.Of(n.Tree))
	for _, g := range w.Guests {
		if g.Node != n.Name || g.Job.ID == "" {
			continue
		}
		s, state := n.scheduler(nil), g.Pair.state(n.Name)
		r := method.Record{"id": g.Job.ID, "type": "remote", "guest": int(g.VMID), "vmtype": string(g.Kind), "source": n.Name, "target": g.Job.Cluster,
			"last_sync": state.LastSync, "last_try": state.LastTry, "next_sync": s.Next(g.run(), state), "fail_count": state.Failures, "duration": state.Duration}
		r.Put("schedule", g.Job.Schedule)
		if problem := g.problem(s, state, contact{}); problem != "" {
			r["error"], r["fail_count"] = problem, max(state.Failures, 1)
		}
		if g.Job.Disabled {
			r["disable"] = 1
		}
		if state.IsRunning() {
			r["pid"] = state.Process.PID
		}
		all = append(all, r)
	}
	return all, err
}
