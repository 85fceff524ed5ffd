// Package cluster makes the plans of a whole cluster: for a change of files, and for the failure
// of nodes. It asks the running agents, and adds what the cluster file system does by itself.
// It never writes a file and checks no permissions.
package cluster

import (
	"bytes"
	"context"
	"errors"
	"io/fs"
	"maps"
	"slices"
	"sync"
	"time"

	"etcpve/agents/kit/reconcile"
	"etcpve/agents/kit/wait"
	"etcpve/agents/plan"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout/pvefs"
)

// An AgentPlan is what one agent of this node would do about one of its keys.
type AgentPlan struct {
	Agent string
	reconcile.KeyPlan
}

// A Planner makes plans on one node. All fields are required.
type Planner struct {
	Tree pvefs.Tree
	Node string
	// AskAgents returns the plans of this node's running agents.
	AskAgents func(ctx context.Context, files plan.Files) []AgentPlan
	// AskNode returns the result of PlanNode on another node.
	AskNode func(ctx context.Context, node string, files plan.Files) (plan.Result, error)
}

// Plan is the plan.Func of the cluster. A change that cannot be saved has errors and no steps.
func (p Planner) Plan(ctx context.Context, files plan.Files) (plan.Result, error) {
	tree := view.Of(p.Tree)
	files, err := withoutUnchanged(tree, files)
	r := plan.Merge()
	if err != nil || len(files) == 0 {
		return r, err
	}
	if checkTexts(&r, tree, files); len(r.Errors) > 0 {
		return r, nil
	}
	online, err := Members(tree, p.Node)
	if err != nil {
		return r, err
	}
	nodes := slices.Sorted(maps.Keys(online))
	byNode := make([]plan.Result, len(nodes))
	var asking sync.WaitGroup
	for i, node := range nodes {
		asking.Go(func() { byNode[i] = p.planOn(ctx, node, online[node], files) })
	}
	checkReferences(&r, tree, files)
	err = addRemovedGuests(&r, tree, files)
	asking.Wait()
	return plan.Merge(append([]plan.Result{r}, byNode...)...), err
}

// Members returns the nodes of the cluster that self is in, and whether each is online.
func Members(tree *view.View, self string) (map[string]bool, error) {
	members, err := tree.Members()
	if err != nil {
		return nil, err
	}
	online := map[string]bool{}
	for name, node := range members.Nodes {
		online[name] = node.Online
	}
	online[self] = true
	return online, nil
}

func (p Planner) planOn(ctx context.Context, node string, online bool, files plan.Files) (r plan.Result) {
	err := errOffline
	if node == p.Node {
		r, err = p.PlanNode(ctx, files)
	} else if online {
		r, err = p.askWhileOnline(ctx, node, files)
	}
	if err != nil {
		return plan.Result{Unknown: []plan.Note{{Source: plan.Source{Node: node, Agent: "all"}, Text: err.Error()}}}
	}
	return r
}

var errOffline = errors.New("the node is offline")

// membersPoll is how often a plan looks whether a node that has not answered yet is still online.
const membersPoll = 250 * time.Millisecond

// askWhileOnline is AskNode, but does not wait for a node that has just failed.
func (p Planner) askWhileOnline(ctx context.Context, node string, files plan.Files) (plan.Result, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	var watching sync.WaitGroup
	defer watching.Wait()
	defer cancel(nil)
	watching.Go(func() {
		for {
			if wait.Sleep(ctx, membersPoll) != nil {
				return
			}
			if online, err := Members(view.Of(p.Tree), p.Node); err == nil && !online[node] {
				cancel(errOffline)
			}
		}
	})
	r, err := p.AskNode(ctx, node, files)
	switch {
	case err != nil && ctx.Err() != nil:
		err = context.Cause(ctx)
	case errors.Is(err, context.DeadlineExceeded):
		err = errors.New("the node is online, but its API has not answered in time")
	}
	return r, err
}

// withoutUnchanged returns the files that differ from the tree.
func withoutUnchanged(tree *view.View, files plan.Files) (plan.Files, error) {
	changed := plan.Files{}
	for path, content := range files {
		old, err := tree.Read(path)
		exists := err == nil
		if !exists && !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
		if exists != (content != nil) || !bytes.Equal(old, content) {
			changed[path] = content
		}
	}
	return changed, nil
}
