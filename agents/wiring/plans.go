package wiring

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"maps"
	"net/http"
	"net/url"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"etcpve/agents/kit/endpoint"
	"etcpve/agents/kit/method"
	"etcpve/agents/kit/reconcile"
	"etcpve/agents/plan"
	"etcpve/agents/plan/cluster"
)

// plannerOf returns what answers for the plans of an agent, nil for one that applies no files.
func plannerOf(a agent) reconcile.Planner {
	switch a := a.(type) {
	case interface{ Loop() *reconcile.Loop }:
		return a.Loop()
	case reconcile.Planner:
		return a
	}
	return nil
}

// planSocket is where a running agent answers for its plans.
func (p env) planSocket(name string) string {
	return filepath.Join(p.ownRun(), "plans", p.Node+"."+name)
}

// servePlans answers for the plans of an agent until ctx ends. The agent works without that, too.
func (p env) servePlans(ctx context.Context, name string, a agent, log *slog.Logger) {
	plans := plannerOf(a)
	if plans == nil {
		return
	}
	l, err := reconcile.ListenForPlans(p.planSocket(name))
	if err != nil {
		log.Warn("the agent's plan socket is not available", "agent", name, "err", err)
		return
	}
	reconcile.ServePlans(ctx, l, plans)
}

// clusterPlanner makes plans with the running agents of all nodes.
func (p env) clusterPlanner(signer endpoint.Signer) cluster.Planner {
	return cluster.Planner{Tree: p.Tree, Node: p.Node, AskAgents: p.askAgents, AskNode: func(ctx context.Context, node string, files plan.Files) (r plan.Result, err error) {
		err = p.askForPlan(ctx, signer, node, "etcpve/plan/files", url.Values{"local": {"1"}, "files": {plan.EncodeFiles(files)}}, &r)
		return r, err
	}}
}

// clusterPlan returns the function that plans a change for the whole cluster.
func (p env) clusterPlan(signer endpoint.Signer) plan.Func { return p.clusterPlanner(signer).Plan }

// askAgents asks the running agents of this node what they would do about a change.
func (p env) askAgents(ctx context.Context, files plan.Files) (all []cluster.AgentPlan) {
	names := planningAgents()
	byAgent := make([][]reconcile.KeyPlan, len(names))
	var asking sync.WaitGroup
	for i, name := range names {
		asking.Go(func() {
			var err error
			if byAgent[i], err = reconcile.AskForPlan(ctx, p.planSocket(name), files); err != nil {
				byAgent[i] = []reconcile.KeyPlan{{Unknown: err.Error()}}
			}
		})
	}
	asking.Wait()
	for i, plans := range byAgent {
		for _, one := range plans {
			all = append(all, cluster.AgentPlan{Agent: names[i], KeyPlan: one})
		}
	}
	return all
}

// planFileOn asks another node for the plan of one file.
func (p env) planFileOn(ctx context.Context, signer endpoint.Signer, node, path, text string) (all []method.Record, err error) {
	err = p.askForPlan(ctx, signer, node, "etcpve/plan", url.Values{"node": {node}, "path": {path}, "text": {text}}, &all)
	return all, err
}

// askForPlan calls the API of another node as root.
func (p env) askForPlan(ctx context.Context, signer endpoint.Signer, node, at string, form url.Values, into any) error {
	peer, err := endpoint.NodeAs(p.Tree, node, method.Administrator.User, signer)
	if err != nil {
		return err
	}
	defer peer.Close()
	peer.Timeout = reconcile.PlanTimeout + 5*time.Second
	return peer.Ask(ctx, http.MethodPost, at, form, into)
}

// printPlans prints what agents would do about the tree as it is. It asks those that run, because
// they hold the connections to the guests.
func (p env) printPlans(ctx context.Context, made map[string]agent) (failure error) {
	for _, name := range slices.Sorted(maps.Keys(made)) {
		own := plannerOf(made[name])
		if own == nil {
			continue
		}
		plans, err := reconcile.AskForPlan(ctx, p.planSocket(name), nil)
		if errors.Is(err, reconcile.ErrNotRunning) || errors.Is(err, fs.ErrPermission) {
			plans, err = own.PlanFiles(ctx, nil)
		}
		if err != nil {
			failure = errors.Join(failure, fmt.Errorf("%s: %w", name, err))
		}
		for _, plan := range plans {
			for _, step := range plan.Steps {
				fmt.Printf("%s %s: %s\n", name, plan.Key, step.Text)
			}
			for _, text := range append(plan.Errors, plan.Unknown) {
				if text != "" {
					fmt.Printf("%s %s: error: %s\n", name, plan.Key, text)
				}
			}
		}
	}
	return failure
}
