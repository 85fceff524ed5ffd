package maintenance

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"etcpve/agents/kit/method"
	"etcpve/agents/kit/reconcile"
	"etcpve/agents/kit/wait"
	"etcpve/cfs/format/maintenance"
	"etcpve/cfs/format/view"
)

const followPoll = 250 * time.Millisecond

// maxUnreadable is for how long a command outlasts a tree that cannot be read, as during an upgrade of pmxcfs.
const maxUnreadable = time.Minute

// A nodeStatus is what a node's agent has last said of the file.
type nodeStatus struct {
	drain    string // "unknown" if the node is offline, or has not seen the present file
	messages []string
}

func (o Options) statusOf(d Desired, node string) (s nodeStatus) {
	document := reconcile.Read(o.Tree, "nodes/"+node+"/"+maintenance.File)
	m, err := view.Of(o.Tree).Members()
	switch {
	case err != nil:
		return nodeStatus{string(reconcile.Unknown), []string{err.Error()}}
	case node != m.Self && !m.Nodes[node].Online:
		return nodeStatus{string(reconcile.Unknown), []string{"the node is offline"}}
	case d.content == "" && d.Records[node].IsIdle():
		return nodeStatus{drain: notDrained}
	case document.State == "" || document.State == reconcile.Unknown:
		return nodeStatus{string(reconcile.Unknown), []string{"waiting for the node's agent"}}
	case !document.IsOf([]byte(d.content)):
		return nodeStatus{drain: string(reconcile.Unknown)}
	}
	s = nodeStatus{cmp.Or(document.Value("drain"), string(reconcile.Unknown)), document.Errors}
	for _, p := range document.Pending {
		s.messages = append(s.messages, p.Reason)
	}
	return s
}

func (o Options) status(_ context.Context, c *method.Call) (any, error) {
	d, err := o.desiredFor(c)
	rows := []method.Record{}
	for _, node := range slices.Sorted(maps.Keys(d.Records)) {
		s := o.statusOf(d, node)
		row := method.Record{"node": node, "drain": s.drain, "failed": method.Flag(d.Records[node].Failure != ""), "paused": method.Flag(d.Update != nil && d.Update.Paused)}
		row.Put("update", updateState(d, node))
		row.Put("message", strings.Join(s.messages, "; "))
		rows = append(rows, row)
	}
	return rows, err
}

// follow shows a command's user what the node that look names waits for, until look returns "" or that node fails.
func (o Options) follow(ctx context.Context, c *method.Call, look func(Desired) (node string, err error)) error {
	if c.Line == nil || c.Values["wait"] == "0" {
		return nil
	}
	var shown []string
	for lastRead := time.Now(); ; {
		d, err := readDesired(view.Of(o.Tree), o.Node)
		if err == nil {
			node, err := look(d)
			if node == "" || err != nil {
				return err
			}
			if r := d.Records[node]; r.Failure != "" && !isStale(d, node) {
				return fmt.Errorf("node %s: %s; %s", node, r.Failure, retryAdvice(r))
			}
			if len(d.Problems) > 0 {
				return errors.New(maintenance.File + ": " + strings.Join(d.Problems, "; "))
			}
			lastRead, shown = time.Now(), showNew(c, node, o.statusOf(d, node).messages, shown)
		} else if time.Since(lastRead) > maxUnreadable {
			return err
		}
		if err := wait.Sleep(ctx, followPoll); err != nil {
			return fmt.Errorf("the work goes on; see 'pvenode update status': %w", err)
		}
	}
}

// isStale reports whether a node's failure is about another request than the file has now.
func isStale(d Desired, node string) bool {
	d.Node = node
	return d.Records[node].FailedRequest != d.Request()
}

// showNew prints the messages that are not among those shown before, and returns those that count as shown now.
func showNew(c *method.Call, node string, messages, shown []string) (now []string) {
	for _, message := range messages {
		line := node + ": " + message
		if now = append(now, line); !slices.Contains(shown, line) {
			c.Line(line)
		}
	}
	if now == nil {
		return shown
	}
	return now
}

func (o Options) followDrain(ctx context.Context, c *method.Call, node, goal string) error {
	err := o.follow(ctx, c, func(d Desired) (string, error) {
		isDrainWanted := slices.Contains(d.Drained, node)
		switch {
		case isDrainWanted != (goal == drained):
			return "", fmt.Errorf("somebody has changed the drain of node %s in %s", node, maintenance.File)
		case o.statusOf(d, node).drain == goal && d.Records[node].Draining == isDrainWanted:
			return "", nil
		}
		return node, nil
	})
	if err != nil || goal != drained {
		return err
	}
	if c.Line != nil && c.Values["wait"] != "0" {
		c.Line("node " + node + " is drained")
	}
	if warning := o.CephStopWarning(ctx, node); warning != "" {
		c.Warnf("warning: %s", warning)
	}
	return nil
}

func (o Options) followUpdate(ctx context.Context, c *method.Call, name string) error {
	return o.follow(ctx, c, func(d Desired) (string, error) {
		switch {
		case d.Update == nil || d.Update.Name != name:
			return "", errors.New("the update has been aborted")
		case d.Update.Paused:
			return "", errors.New("the update has been paused; continue it with 'pvenode update resume'")
		}
		return d.Turn(), nil
	})
}
