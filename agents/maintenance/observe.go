package maintenance

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"etcpve/agents/guest/placement"
	"etcpve/agents/ha"
	hafiles "etcpve/agents/ha/files"
	"etcpve/agents/kit/host"
	"etcpve/agents/kit/method"
	"etcpve/agents/kit/sample"
	"etcpve/agents/kit/task"
	"etcpve/agents/maintenance/plan"
	"etcpve/cfs/format/maintenance"
	"etcpve/cfs/format/report"
	"etcpve/cfs/format/upid"
	"etcpve/cfs/format/view"
)

// maxSampleAge is how old a node's figures may be. Its agents take them every ten seconds.
const maxSampleAge = time.Minute

// Observe looks only at what the node's next step depends on.
func (a *Agent) Observe(ctx context.Context, _ string, d Desired) (plan.Observed, error) {
	if !d.hasWork() {
		return plan.Observed{}, nil
	}
	record := d.Records[a.Node]
	c, err := a.readCluster(d)
	if err != nil {
		return c.Observed, err
	}
	if record.Task != nil {
		c.Task, err = a.observeTask(*record.Task)
		return c.Observed, err
	}
	if !record.IsIdle() || slices.Contains(d.Drained, a.Node) || plan.MayBalance(d.Desired, c.Observed) {
		err = c.readGuests(ctx)
	}
	if err == nil && record.Update != nil && record.Failure == "" {
		err = c.observeUpdate(ctx, record.Update)
	}
	return c.Observed, err
}

// A cluster is one look at the tree on behalf of a node.
type cluster struct {
	plan.Observed
	options Options
	desired Desired
	tree    *view.View
	samples sample.Samples
	manager ha.ManagerStatus
}

func (o Options) readCluster(d Desired) (c *cluster, err error) {
	c = &cluster{Observed: plan.Observed{Now: time.Now(), Nodes: map[string]plan.Node{}}, options: o, desired: d, tree: view.Of(o.Tree)}
	m, e1 := c.tree.Members()
	queued, e2 := hafiles.Tree{Root: o.Tree}.Queued() // before the status, which the master writes before it empties the queue
	status, e3 := hafiles.Tree{Root: o.Tree}.Status()
	if err := cmp.Or(e1, e2, e3, c.readHA(status, queued)); err != nil {
		return c, err
	}
	if c.samples, err = sample.Read(o.Tree); err != nil {
		return c, err
	}
	c.Quorate, c.manager = m.Quorate || !m.Cluster, status
	for name := range d.Records {
		s := c.samples.Nodes[name]
		n := plan.Node{Node: placement.ReadNode(o.Tree, name, s), Online: m.Nodes[name].Online || name == m.Self, BusyCPUs: s.CPU.Number() * s.CPUs.Number()}
		switch {
		case !n.Online:
			n.Unavailable = "is offline"
		case c.Now.Sub(s.Time) > maxSampleAge:
			n.Unavailable = "has not reported its usage"
		case bool(status.Requests[name].Maintenance):
			n.Unavailable = "is in HA's maintenance mode"
		}
		c.Nodes[name] = n
	}
	return c, nil
}

func (c *cluster) readHA(status ha.ManagerStatus, queued []string) error {
	node := c.desired.Node
	services, err := c.tree.HA()
	for sid := range services {
		c.HA.InUse = c.HA.InUse || services.Managed(sid)
	}
	request := status.Requests[node]
	c.HA.Disarmed, c.HA.Maintenance, c.HA.EvacuatesVMs = status.Disarm != nil, bool(request.Maintenance), bool(request.EvacuateVMs)
	lrm, _ := hafiles.Tree{Root: c.options.Tree}.LRM(node) // it only explains why guests stay
	c.HA.IsStopped = bool(lrm.IsStopped)
	for _, command := range queued {
		switch command {
		case enableHA + node:
			c.HA.Maintenance = true
		case evacuateVMs + node:
			c.HA.EvacuatesVMs = true
		case disableHA + node:
			c.HA.Maintenance, c.HA.EvacuatesVMs = false, false
		}
	}
	isStillClosed := status.Nodes[node] == ha.Maintenance || request != ha.NodeRequest{}
	isLeaving := isStillClosed && !c.HA.Maintenance && !c.HA.EvacuatesVMs
	isMoving := slices.ContainsFunc(status.SIDs(), func(sid string) bool { return status.Services[sid].State.Moving() })
	c.HA.IsMoving = c.HA.InUse && (isLeaving || isMoving)
	return err
}

func (a *Agent) observeTask(t maintenance.Task) (plan.TaskState, error) {
	id, err := upid.Parse(t.UPID)
	if err != nil {
		return plan.TaskState{}, fmt.Errorf("%s: %w", maintenance.RecordPath(a.Node), err)
	}
	f, err := task.Load(a.Tree, id)
	switch {
	case err != nil:
		return plan.TaskState{}, err
	case f.Name == "": // its file has expired, so what it has done must be looked at again
		return plan.TaskState{HasEnded: true, Interrupted: true, Error: "its result is no longer known"}, nil
	case f.IsUnfinished():
		return plan.TaskState{}, nil
	case f.Fine():
		return plan.TaskState{HasEnded: true}, nil
	}
	// The task agent runs in the same process as this one.
	return plan.TaskState{HasEnded: true, Error: f.Status, Interrupted: t.Process != report.OwnProcess().Value}, nil
}

func (c *cluster) observeUpdate(ctx context.Context, u *maintenance.Progress) (err error) {
	if c.BootID, err = host.Proc.BootID(); err != nil || u.BootID != "" {
		return err
	}
	switch u.Step {
	case plan.Checking, plan.Recovering:
		c.Problems, err = c.problems(ctx)
	case plan.Listing:
		err = cmp.Or(c.listPackages(ctx), c.observeReboot(ctx))
	case plan.Rebooting:
		err = c.observeReboot(ctx)
	}
	return err
}

func (c *cluster) listPackages(ctx context.Context) error {
	answer, err := c.options.call(ctx, "GET", "/nodes/"+c.desired.Node+"/apt/update", nil)
	packages, _ := answer.([]method.Record) // as the method answers
	for _, p := range packages {
		c.Packages = append(c.Packages, fmt.Sprint(p["Package"]))
	}
	return err
}

func (c *cluster) observeReboot(ctx context.Context) error {
	answer, err := c.options.call(ctx, "GET", "/nodes/"+c.desired.Node+"/status", nil)
	if err != nil {
		return err
	}
	status, _ := answer.(method.Record) // as the method answers
	boot, _ := status["boot-info"].(method.Record)
	c.NeedsReboot = boot["reboot-required"] == 1
	c.RebootBlockers, err = c.rebootBlockers(ctx)
	return err
}
