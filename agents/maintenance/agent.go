// Package maintenance drains a node, takes its turn in a rolling update, and balances its guests, as
// maintenance.cfg asks. It acts only through the API methods and tasks that an operator would use.
// It also takes the node through a shutdown of the whole cluster.
package maintenance

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"etcpve/agents/guest/power"
	hafiles "etcpve/agents/ha/files"
	"etcpve/agents/kit/method"
	"etcpve/agents/kit/reconcile"
	"etcpve/agents/maintenance/plan"
	"etcpve/cfs/format/maintenance"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout/pvefs"
)

// How often the agent looks again while it waits, and while the node is merely drained.
const (
	busyPoll    = time.Second
	drainedPoll = 10 * time.Second
)

// maxRounds allows for the steps that only change the record, of which many can follow each other.
const maxRounds = 1000

// Options say where the agent and the methods work. All are required.
type Options struct {
	Tree pvefs.Tree
	Node string
	Log  *slog.Logger

	// Use calls an API method of any domain.
	Use func(ctx context.Context, verb, path string, c *method.Call) (any, error)

	// Boot and Runs stop the guests for a shutdown of the cluster. SharesMachine says that the node is
	// one of a lab, whose machine must stay on.
	Boot          *power.Boot
	Runs          power.Look
	SharesMachine bool

	// ZFSBlocker returns why the node would lose its ZFS pools at a reboot, or "".
	ZFSBlocker func(context.Context) (string, error)
	// CephMayStop and CephIsUp return why Ceph cannot do without the node's daemons, and which of them are down.
	CephMayStop, CephIsUp func(context.Context) error
	// CephStopWarning returns what an operator must know before switching any node off, or "".
	CephStopWarning func(ctx context.Context, node string) string
}

// An Agent applies maintenance.cfg to one node.
type Agent struct {
	Options
	loop *reconcile.Loop
}

// New returns the agent of a node.
func New(o Options) *Agent {
	a := &Agent{Options: o}
	a.loop = reconcile.NewLoop(a, reconcile.Options{Name: "maintenance", Tree: o.Tree, Node: o.Node, Keys: reconcile.OneKey("maintenance"), MaxRounds: maxRounds, Log: o.Log})
	return a
}

// Run works until ctx ends. A task that it has started goes on.
func (a *Agent) Run(ctx context.Context) error {
	var shutdown sync.WaitGroup
	defer shutdown.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	shutdown.Go(func() { a.followShutdown(ctx) })
	return a.loop.Run(ctx)
}

// Loop returns the loop of the agent.
func (a *Agent) Loop() *reconcile.Loop { return a.loop }

// Desired is the file and the records.
type Desired struct {
	plan.Desired
	content string
}

// hasWork reports whether the node needs a look at the cluster.
func (d Desired) hasWork() bool {
	return !d.Records[d.Node].IsIdle() || slices.Contains(d.Drained, d.Node) || d.Turn() != "" || d.Balances() || len(d.Removed) > 0
}

// Desired reads the file and the records. Without a file, only the node's own record matters.
func (a *Agent) Desired(v *view.View, _ string) (Desired, error) {
	content, e1 := v.Text(maintenance.File)
	own, e2 := maintenance.ReadRecord(v, a.Node)
	if err := cmp.Or(e1, e2); err != nil || content == "" && own.IsIdle() {
		return Desired{Desired: plan.Desired{Node: a.Node}, content: content}, err
	}
	return readDesired(v, a.Node)
}

func readDesired(v *view.View, node string) (d Desired, err error) {
	if d.content, err = v.Text(maintenance.File); err != nil {
		return d, err
	}
	d.Desired = plan.Desired{Config: maintenance.Parse(d.content), Node: node, Records: map[string]maintenance.Record{}}
	m, err := v.Members()
	if err != nil {
		return d, err
	}
	for _, name := range append(slices.Collect(maps.Keys(m.Nodes)), m.Self) {
		if d.Records[name], err = maintenance.ReadRecord(v, name); err != nil {
			return d, err
		}
	}
	for _, name := range d.Drained {
		if _, isMember := d.Records[name]; !isMember && wasDrainedMember(v, name) {
			d.Removed = append(d.Removed, name)
		}
	}
	return d, nil
}

// wasDrainedMember tells a former member from a mistyped or future one, and from the new name of a
// node that is being renamed, which has no status of an LRM yet.
func wasDrainedMember(v *view.View, name string) bool {
	hasRun, _ := v.Exists(hafiles.LRMStatus(name)) // in doubt, its drain stays
	return hasRun && maintenance.IsDraining(v, name)
}

// Plan returns the next step, if there is one.
func (a *Agent) Plan(d Desired, o plan.Observed) []*plan.Action {
	if !d.hasWork() {
		return nil
	}
	if next := plan.Next(d.Desired, o).Action; next != nil {
		return []*plan.Action{next}
	}
	return nil
}

// The values of the status line "drain".
const (
	notDrained = "no"
	draining   = "draining"
	drained    = "drained"
	returning  = "returning"
)

// Report says how far the node has come, and what it waits for.
func (a *Agent) Report(_ string, d Desired, o plan.Observed, err error) reconcile.Report {
	report := reconcile.Report{Path: maintenance.File, PerNode: true, Content: append([]byte{}, d.content...), Errors: slices.Clone(d.Problems)}
	record := d.Records[a.Node]
	if err != nil {
		return report
	}
	if d.content == "" && record.IsIdle() {
		report.Content = nil
		return report
	}
	if d.hasWork() {
		for _, reason := range plan.Next(d.Desired, o).Waiting {
			report.Pending = append(report.Pending, reconcile.Pending{Key: subjectOf(record), Reason: reason})
		}
	}
	if record.Failure != "" {
		report.Errors = append(report.Errors, record.Failure+"; "+retryAdvice(record))
	}
	report.Lines = []reconcile.Line{{Key: "drain", Value: drainState(d, o)}}
	if d.Update != nil {
		reportUpdate(&report, d, o)
	}
	if len(report.Pending) > 0 && (!record.IsIdle() || !o.Quorate) {
		report.Again = busyPoll
	} else if record.Draining || d.Turn() != "" {
		report.Again = drainedPoll
	}
	return report
}

func subjectOf(r maintenance.Record) string {
	switch {
	case r.Update != nil:
		return maintenance.UpdateType
	case r.Task != nil && r.Task.Verb == string(plan.Balance):
		return r.Task.Verb
	}
	return maintenance.DrainType
}

func retryAdvice(r maintenance.Record) string {
	switch {
	case r.Update != nil:
		return "remove the cause and run 'pvenode update resume'"
	case r.Draining:
		return "remove the cause and run 'pvenode drain' again"
	}
	return "remove the cause and run 'pvenode undrain' again, or give it --leave"
}

// drainState calls a node drained only if it has just been seen to have no guest that must leave.
func drainState(d Desired, o plan.Observed) string {
	record := d.Records[d.Node]
	switch {
	case record.Draining && record.Task == nil && plan.IsDrained(d.Desired, o):
		return drained
	case record.Draining || slices.Contains(d.Drained, d.Node):
		return draining
	case len(record.Guests) > 0 || record.HAMaintenance:
		return returning
	}
	return notDrained
}

// reportUpdate also speaks for the node whose turn it is, if that is offline.
func reportUpdate(report *reconcile.Report, d Desired, o plan.Observed) {
	state, turn := updateState(d, d.Node), d.Turn()
	report.Lines = append(report.Lines, reconcile.Line{Key: "update", Value: state})
	if state == waiting {
		reason := "node " + turn + " comes first"
		if d.Update.Paused {
			reason = "the update is paused"
		}
		report.Pending = append(report.Pending, reconcile.Pending{Key: maintenance.UpdateType, Reason: reason})
	}
	switch u := d.Records[turn].Update; {
	case turn == "" || o.Nodes[turn].Online:
	case u == nil && !d.Update.Paused && o.Quorate:
		report.Errors = append(report.Errors, fmt.Sprintf("the update cannot go on, because node %s comes next and is offline", turn))
	case u != nil && o.Now.Sub(time.Unix(u.Since, 0)) > d.Timeout():
		report.Errors = append(report.Errors, fmt.Sprintf("node %s went offline in the step %s of its update, and is not back after %d s", turn, u.Step, int(d.Timeout().Seconds())))
	}
}

// The values of the status line "update", besides the names of the steps.
const (
	waiting    = "waiting"
	updated    = "done"
	notUpdated = "not included"
)

func updateState(d Desired, node string) string {
	switch record := d.Records[node]; {
	case record.Update != nil:
		return record.Update.Step
	case d.Update == nil:
		return ""
	case slices.Contains(record.Updated, d.Update.Name):
		return updated
	case slices.Contains(d.Remaining(), node):
		return waiting
	}
	return notUpdated
}
