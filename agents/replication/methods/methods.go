// Package methods defines the API methods for replication jobs and the copies that they keep.
package methods

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"etcpve/agents/kit/collection"
	"etcpve/agents/kit/guests/replica"
	"etcpve/agents/kit/method"
	"etcpve/agents/replication"
	"etcpve/agents/replication/drives"
	"etcpve/agents/replication/remote"
	"etcpve/cfs/format/definitions"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/format/section"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout"
)

type domain struct {
	remote.Node
	jobs collection.Collection
	list func(context.Context, *method.Call) (any, error)
}

// JobID is the rule of a job's ID.
func JobID() *schema.Property {
	id := schema.Matching(`[1-9][0-9]{2,8}-\d{1,9}`).Help("ID of the replication job: the guest's VMID and a job number, as in 100-0.")
	id.Format.Name = "pve-replication-job-id"
	return id
}

// Table returns the methods of a node.
func Table(n remote.Node) []method.Method {
	k := collection.Collection{Tree: n.Tree, File: replica.File, Of: definitions.Replication, ID: "id", Noun: "replication job", Check: checkJob}
	d := domain{n, k, method.Completed(k.List(func(c *method.Call, id string) bool { return c.Can("/vms/"+guestOf(id), "VM.Audit") }), numbered)}
	const at, onNode = " /cluster/replication", " /nodes/{node}/replication"
	id := JobID().Must()
	anyID := schema.Matching(`[1-9][0-9]{2,8}-(\d{1,9}|remote)`).Must().Help("ID of the replication job, as in 100-0, or 100-remote for one to another cluster.")
	add := k.Keys(false).With(schema.Keys{"id": id, "type": schema.Choice("local").Must().Help("Type of the replication job; local replicates to another node of this cluster.")})
	see, change := onGuestOfJob("VM.Audit"), onGuestOfJob("VM.Replicate")
	guest := schema.Keys{"guest": method.VMID().Help("List only the jobs of the guest with this VMID.")}
	return method.Table(schema.Keys{"id": id}, append(d.copyMethods(), []method.Method{
		{At: "GET" + at, Tool: "pvesr list", Text: "List the replication jobs.", Below: "id", Columns: "id target schedule disable", Do: d.list},
		{At: "POST" + at, Tool: "pvesr create-local-job <id> <target>", Text: "Create a replication job.", Authorize: change, Do: method.Silent(d.add), Keys: add},
		{At: "GET" + at + "/{id}", Tool: "pvesr read <id>", Text: "Show a replication job.", Authorize: see, Do: method.Completed(k.Show, numbered)},
		{At: "PUT" + at + "/{id}", Tool: "pvesr update <id>", Text: "Change a replication job.", Authorize: change, Do: method.Silent(d.set), Keys: k.Keys(true)},
		{At: "DELETE" + at + "/{id}", Tool: "pvesr delete <id>", Text: "Remove a replication job and delete its copy. The guest's node does that in the background.", Authorize: change, Do: method.Silent(d.remove), Keys: schema.Keys{
			"force": schema.Bool().Else(0).Help("Remove the job from replication.cfg at once, and leave the copy and the job's snapshots behind."),
			"keep":  schema.Bool().Else(0).Help("Keep the copy on the target node."),
		}},
		{At: "GET" + onNode, Tool: "pvesr status", Text: "List the replication jobs of a node's guests with their state.", OnNode: true, Below: "id", Columns: "id target last_sync error", Do: d.statuses, Keys: guest},
		{At: "GET" + onNode + "/{id}", Text: "List the API paths for a replication job.", Below: "name"},
		{At: "GET" + onNode + "/{id}/status", Text: "Show the state of a replication job.", OnNode: true, Authorize: see, Do: d.status, Keys: schema.Keys{"id": anyID}},
		{At: "GET" + onNode + "/{id}/log", Tool: "pvesr log <id>", Text: "Read the log of a replication job's last run.", OnNode: true, Authorize: mayReadLog, Do: d.log, Keys: schema.Keys{
			"start": schema.Integer().Min(0).Help("Skip this many lines."), "limit": schema.Integer().Min(0).Help("Return at most this many lines."),
		}},
		{At: "POST" + onNode + "/{id}/schedule_now", Tool: "pvesr schedule-now <id>", Text: "Run a replication job as soon as possible.", Authorize: change, Do: d.scheduleNow},
		{At: "GET /etcpve/replication-check", Text: "Show why a new replication job would fail, and its possible modes and storages.", Authorize: change, Do: d.preview, Keys: schema.Keys{
			"id":             id,
			"target":         method.Node().Help("The node that would get the copy."),
			"target-storage": schema.Named("pve-storage-id").Help("The storage that would get the copy."),
		}},
		{At: "GET /etcpve/replicas", Tool: "pvesr copies", Text: "List the copies of replicated guests on all nodes, with their age. This also works while a node is down.",
			Columns: "guest node state time age", Do: d.copies, Keys: guest},
		{At: "GET /etcpve/replicas/{vmid}", Tool: "pvesr states <vmid>", Text: "List the states that the copies of a guest keep, the newest first.", Columns: "node state time age damaged",
			Authorize: func(c *method.Call) error { return c.May(method.On("/vms/"+c.Values["vmid"], "VM.Audit")[0]) }, Do: d.states, Keys: schema.Keys{"vmid": method.VMID().Must()}},
	}...)...)
}

func guestOf(job string) string {
	vmid, _, _ := strings.Cut(job, "-")
	return vmid
}

func vmidOf(c *method.Call) uint32 {
	vmid, _ := layout.ParseVMID(guestOf(c.Values["id"])) // 0, which no guest has
	return vmid
}

func onGuestOfJob(privilege string) func(*method.Call) error {
	return func(c *method.Call) error { return c.May(method.On("/vms/"+guestOf(c.Values["id"]), privilege)[0]) }
}

func mayReadLog(c *method.Call) error {
	if c.Can("/nodes/"+c.Values["node"], "Sys.Audit") {
		return nil
	}
	return onGuestOfJob("VM.Audit")(c)
}

// numbered adds the two parts of its ID to a job.
func numbered(r method.Record) {
	var vmid, number int
	if _, err := fmt.Sscanf(r["id"].(string), "%d-%d", &vmid, &number); err == nil {
		r["guest"], r["jobnum"] = vmid, number
	}
}

// mayUseStorage refuses a caller who may not create volumes on the storage that a call names.
func mayUseStorage(c *method.Call) error {
	if id := c.Values["target-storage"]; id != "" {
		return c.May(method.On("/storage/"+id, "Datastore.AllocateSpace")[0])
	}
	return nil
}

// locate returns the guest of a job.
func (d domain) locate(c *method.Call) (layout.Guest, error) {
	g, found, err := view.Of(d.Tree).Locate(vmidOf(c))
	if err == nil && !found {
		err = fmt.Errorf("guest '%s' does not exist", guestOf(c.Values["id"]))
	}
	return g, err
}

// add notes the source of a job.
func (d domain) add(ctx context.Context, c *method.Call) error {
	g, err := d.locate(c)
	if err := cmp.Or(mayUseStorage(c), err, d.checkTarget(c), d.checkMode(c)); err != nil {
		return err
	}
	c.Values["source"] = g.Node
	return d.jobs.Add(ctx, c)
}

// checkTarget refuses a target that does not exist, or to which the guest has another job.
func (d domain) checkTarget(c *method.Call) error {
	v, target := view.Of(d.Tree), c.Values["target"]
	nodes, e1 := v.List("nodes")
	jobs, e2 := replica.ReadJobs(v)
	members, e3 := v.Members()
	if err := errors.Join(e1, e2, e3); err != nil {
		return err
	}
	if _, member := members.Nodes[target]; !member && !slices.Contains(nodes, target) {
		return fmt.Errorf("target '%s' does not exist", target)
	}
	for _, j := range jobs.All {
		if j.VMID == vmidOf(c) && j.Target == target && j.ID != c.Values["id"] {
			return fmt.Errorf("replication job for guest '%d' to target 'local/%s' already exists", j.VMID, target)
		}
	}
	return nil
}

func (d domain) set(ctx context.Context, c *method.Call) error {
	if err := cmp.Or(mayUseStorage(c), d.checkMode(c)); err != nil {
		return err
	}
	return d.jobs.Set(ctx, c)
}

func (d domain) checkMode(c *method.Call) error {
	if c.Values["mode"] != "sync" {
		return nil
	}
	return d.checkSync(c)
}

// checkSync refuses mode sync for a container, and for a second job of a VM.
func (d domain) checkSync(c *method.Call) error {
	v := view.Of(d.Tree)
	g, found, e1 := v.Locate(vmidOf(c))
	jobs, e2 := replica.ReadJobs(v)
	switch err := errors.Join(e1, e2); {
	case err != nil:
		return err
	case found && g.Kind != layout.QEMU:
		return method.BadParameter(map[string]string{"mode": "mode sync works only for VMs"})
	case slices.ContainsFunc(jobs.All, func(j replica.Job) bool { return j.VMID == g.VMID && j.Sync && j.ID != c.Values["id"] }):
		return method.BadParameter(map[string]string{"mode": "a VM can have only one job with mode sync"})
	}
	return nil
}

// preview runs the checks of add and of a run, and lists the modes and the target storages that pass them.
func (d domain) preview(_ context.Context, c *method.Call) (any, error) {
	g, err := d.locate(c)
	if err := cmp.Or(mayUseStorage(c), err); err != nil {
		return nil, err
	}
	j := replica.Job{VMID: g.VMID, Target: c.Values["target"], Storage: c.Values["target-storage"]}
	modes, storages, obstacle := []string{"async"}, []string{}, d.CheckJob(g, j)
	if d.checkSync(c) == nil {
		modes = append(modes, "sync")
	}
	if j.Target != "" {
		obstacle = cmp.Or(d.checkTarget(c), obstacle)
		all, err := d.CopyStorages(j.Target, g.Kind)
		if err != nil {
			return nil, err
		}
		for _, s := range all {
			if c.Can("/storage/"+s.ID, "Datastore.AllocateSpace") {
				storages = append(storages, s.ID)
			}
		}
	}
	answer := method.Record{"modes": modes, "storages": storages}
	if obstacle != nil {
		answer["obstacle"] = obstacle.Error()
	}
	return answer, nil
}

// checkJob refuses a job whose target is its source, and options that exclude each other.
func checkJob(s section.Section) error {
	source, _ := s.Get("source")
	if target, _ := s.Get("target"); target == source {
		return method.BadParameter(map[string]string{"target": "the target is the node that the guest is already on"})
	}
	mode, _ := s.Get("mode")
	if keep, _ := s.Get("keep"); mode == "sync" && strings.Trim(keep, "0") != "" {
		return method.BadParameter(map[string]string{"keep": "older states cannot be kept with mode sync"})
	}
	return nil
}

// remove marks a job for removal. One that has never run is removed at once.
func (d domain) remove(ctx context.Context, c *method.Call) error {
	k := d.jobs
	k.AbsentText, k.Check = "no such job '%s'", nil
	r, err := replica.Read(view.Of(d.Tree), vmidOf(c))
	if c.Bool("force") || err == nil && r.Node == "" {
		return k.Remove(ctx, c)
	}
	mode := "full"
	if c.Bool("keep") {
		mode = "local"
	}
	mark := *c
	mark.Values, mark.Given = schema.Values{"id": c.Values["id"], "remove_job": mode}, nil
	return k.Set(ctx, &mark)
}

func (d domain) statuses(ctx context.Context, c *method.Call) (any, error) {
	defined, e1 := d.list(ctx, c)
	known, e2 := d.Statuses()
	abroad, e3 := d.JobStatuses()
	if err := errors.Join(e1, e2, e3); err != nil {
		return nil, err
	}
	all := []method.Record{}
	for _, r := range defined.([]method.Record) {
		if isAskedFor := !c.Has("guest") || c.Values["guest"] == guestOf(r["id"].(string)); isAskedFor && d.addState(r, known) {
			all = append(all, r)
		}
	}
	for _, r := range abroad {
		if vmid := fmt.Sprint(r["guest"]); c.Can("/vms/"+vmid, "VM.Audit") && (!c.Has("guest") || c.Values["guest"] == vmid) {
			all = append(all, r)
		}
	}
	return all, nil
}

// addState adds the state of a job to its record, and reports whether the job is this node's. One that
// cannot run counts as failed, because no monitor would miss it.
func (d domain) addState(r method.Record, known []replication.Status) bool {
	id := r["id"].(string)
	if i := slices.IndexFunc(known, func(s replication.Status) bool { return s.ID == id }); i >= 0 {
		d.describe(r, known[i])
		return true
	}
	vmid, _ := layout.ParseVMID(guestOf(id)) // 0, which no guest has
	kind, why := d.WhyNotRun(id, vmid)
	maps.Copy(r, method.Record{"source": d.Name, "vmtype": string(kind), "last_sync": int64(0), "last_try": int64(0), "next_sync": int64(0), "fail_count": 1, "error": why})
	return why != ""
}

// describe adds the state of a job that runs on this node to its record.
func (d domain) describe(r method.Record, s replication.Status) {
	maps.Copy(r, method.Record{"source": d.Name, "target": s.Target, "vmtype": string(s.Kind), "last_sync": s.SyncTime(), "last_try": s.LastTry,
		"next_sync": s.Next, "fail_count": s.Failures})
	if problem := s.Problem(d.Name); problem != "" {
		r["error"], r["fail_count"] = problem, max(s.Failures, 1) // monitors look at the count alone
	}
	if s.LastTry > 0 {
		r["duration"], r["sent"] = s.Duration, s.Sent
	}
	if s.LastVerify > 0 {
		r["last_verify"] = s.LastVerify
	}
	if s.IsRunning() {
		r["pid"] = s.Process.PID
	}
	if s.SyncTime() > 0 {
		r["age"] = max(time.Now().Unix()-s.SyncTime(), 0)
	}
	if s.Sync {
		r["in_sync"] = method.Flag(s.InSync && s.Outdated == "")
	}
	setText(r, "postponed", s.Postponed)
	setText(r, "omitted", strings.Join(s.Copy().Omitted, "; "))
}

func setText(r method.Record, key, text string) {
	if text != "" {
		r[key] = text
	}
}

func noSuchJob(c *method.Call) error {
	return fmt.Errorf("no such replication job '%s'", c.Values["id"])
}

func (d domain) status(ctx context.Context, c *method.Call) (any, error) {
	all, err := d.statuses(ctx, c)
	if err != nil {
		return nil, err
	}
	for _, r := range all.([]method.Record) {
		if r["id"] == c.Values["id"] {
			return r, nil
		}
	}
	return nil, noSuchJob(c)
}

func (d domain) log(_ context.Context, c *method.Call) (any, error) {
	if _, err := d.jobs.Find(c.Values["id"]); err != nil {
		return nil, noSuchJob(c)
	}
	lines, err := d.Log(c.Values["id"])
	start, _ := strconv.Atoi(c.Values["start"]) // without them, all lines
	limit, _ := strconv.Atoi(c.Values["limit"])
	part := []method.Record{}
	for i := start; i < len(lines) && (limit == 0 || i-start < limit); i++ {
		part = append(part, method.Record{"n": i + 1, "t": lines[i]})
	}
	return method.Part{Data: part, Total: len(lines)}, err
}

func (d domain) scheduleNow(_ context.Context, c *method.Call) (any, error) {
	job, err := d.jobs.Find(c.Values["id"])
	if err != nil {
		return nil, noSuchJob(c)
	}
	if fmt.Sprint(job["disable"]) == "1" && job["remove_job"] == nil {
		return nil, fmt.Errorf("replication job '%s' is disabled", c.Values["id"])
	}
	return "", replication.Request(d.Tree, c.Values["id"])
}

// copies lists each node that has volumes of a replicated guest, or is to get them.
func (d domain) copies(_ context.Context, c *method.Call) (any, error) {
	guests, err := d.Guests()
	v, all := view.Of(d.Tree), []method.Record{}
	members, e := v.Members()
	if e != nil {
		return nil, e
	}
	for _, g := range guests {
		if !c.Can(fmt.Sprint("/vms/", g.VMID), "VM.Audit") || c.Has("guest") && c.Values["guest"] != fmt.Sprint(g.VMID) {
			continue
		}
		live := cmp.Or(g.Record.Node, g.Node)
		nodes := slices.Concat([]string{live}, slices.Collect(maps.Keys(g.Record.Copies)), slices.Collect(maps.Keys(g.Record.Kept)))
		for _, j := range g.Jobs {
			nodes = append(nodes, j.Target)
		}
		slices.Sort(nodes)
		for _, node := range slices.Compact(nodes) {
			if _, isMember := members.Nodes[node]; members.Cluster && !isMember && node != live && node != replica.Remote {
				continue
			}
			r := describeCopy(v, g, node, node == live)
			if own := g.Record.Copies[node]; node != live && own.IsComplete() {
				setText(r, "lacks", strings.Join(removedByTakeover(v, g.Guest, own), ", "))
			}
			all = append(all, r)
		}
	}
	return all, err
}

// removedByTakeover returns what the activation of a copy would take out of the guest's configuration.
func removedByTakeover(v *view.View, g layout.Guest, own replica.Copy) []string {
	c, _, e1 := v.Guest(g)
	storages, e2 := v.Storages()
	if e1 != nil || e2 != nil { // then the copy cannot be activated either
		return nil
	}
	return drives.Lacking(c, own, storages)
}

func describeCopy(v *view.View, g replication.Guest, node string, live bool) method.Record {
	r := method.Record{"guest": g.VMID, "vmtype": string(g.Kind), "node": node, "state": "incomplete"}
	kept := slices.Clone(g.Record.Kept[node])
	var stranded []string
	for key, d := range g.Record.Stranded(node) {
		stranded, kept = append(stranded, fmt.Sprintf("%s (%s)", key, d.Volume)), slices.DeleteFunc(kept, func(volume string) bool { return volume == d.Volume })
	}
	slices.Sort(stranded)
	setText(r, "kept", strings.Join(kept, ", "))
	setText(r, "stranded", strings.Join(stranded, ", "))
	if live {
		if r["state"] = "live"; g.Record.Takeover != nil && (g.Record.Takeover.To == node || len(g.Record.Kept) > 0) {
			t := g.Record.Takeover
			r["takeover"], r["takeover_time"], r["takeover_age"] = t.String(), t.Time, max(t.Time-t.CopyTime, 0)
			setText(r, "removed", strings.Join(t.Removed, ", "))
		}
		return r
	}
	own := g.Record.Copies[node]
	j, scheduled := replica.To(g.Jobs, node)
	if r["ha"] = 0; scheduled {
		r["job"] = j.ID
	}
	if !own.IsComplete() {
		return r
	}
	if j.Sync && g.Kind == layout.QEMU {
		r["in_sync"] = method.Flag(own.InSync)
	}
	age := max(time.Now().Unix()-own.DataTime(), 0)
	maps.Copy(r, method.Record{"state": "complete", "time": own.DataTime(), "age": age, "volumes": strings.Join(own.Volumes(), ", "),
		"ha": method.Flag(replica.WhyUnusable(v, g.Record, g.Kind, g.Jobs, node, time.Now().Unix()) == "")})
	if own.Diverged {
		r["state"] = "diverged"
	}
	if own.Fault() != "" {
		r["state"], r["fault"] = "damaged", own.Fault()
	}
	setText(r, "omitted", strings.Join(own.Omitted, "; "))
	return r
}

func (d domain) states(_ context.Context, c *method.Call) (any, error) {
	vmid, _ := layout.ParseVMID(c.Values["vmid"]) // the key's rule has checked it
	r, err := replica.Read(view.Of(d.Tree), vmid)
	all := []method.Record{}
	nodes := slices.Collect(maps.Keys(r.Copies))
	for _, p := range r.Pinned {
		nodes = append(nodes, p.Node)
	}
	slices.Sort(nodes)
	for _, node := range slices.Compact(nodes) {
		listed := map[string]bool{} // an aborted migration may have pinned the copy's own state
		for _, s := range r.StatesOn(node) {
			if s.Time != 0 && !listed[s.Name()] {
				listed[s.Name()] = true
				all = append(all, method.Record{"node": node, "state": s.Name(), "time": s.Time, "age": max(time.Now().Unix()-s.Time, 0),
					"disks": strings.Join(slices.Sorted(maps.Keys(s.Disks)), ", "), "damaged": method.Flag(s.Damaged)})
			}
		}
	}
	slices.SortStableFunc(all, func(a, b method.Record) int { return cmp.Compare(b["time"].(int64), a["time"].(int64)) })
	return all, err
}
