package files

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"

	"etcpve/agents/kit/method"
	"etcpve/agents/kit/reconcile"
	"etcpve/agents/plan/cluster"
	"etcpve/cfs/format/redact"
	"etcpve/cfs/format/rules/owned"
	"etcpve/cfs/format/rules/refs"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout"
)

// plan asks the running agents of all nodes what they would do. Nothing is saved, and nothing is done.
func (d domain) plan(ctx context.Context, c *method.Call) (any, error) {
	name, err := d.named(c)
	if err != nil {
		return nil, err
	}
	before, there, err := d.read(name)
	if err == nil {
		err = d.mayRead(c, name, before)
	}
	if err != nil {
		return nil, err
	}
	after, kept := d.asSaved(name, before, redact.Reveal(name, c.Values["text"], before))
	if said, err := d.checkSave(c, name, before, there, after, warnOfBroken); err != nil {
		return said, err
	}
	online, err := d.planningNodes(c.Values["node"])
	if err != nil {
		return nil, err
	}
	nodes := slices.Sorted(maps.Keys(online))
	byNode := make([][]method.Record, len(nodes))
	var asking sync.WaitGroup
	for i, node := range nodes {
		asking.Go(func() { byNode[i] = d.planOn(ctx, node, online[node], name, after) })
	}
	asking.Wait()
	all := []method.Record{}
	if c.Values["node"] == "" {
		all = append(append(all, d.keptKeys(kept)...), d.brokenReferences(name, after)...)
	}
	for _, r := range slices.Concat(byNode...) {
		// The change may affect guests that the caller is not to know of.
		path, _ := r["path"].(string)
		if _, isGuest := layout.GuestOf(path); !isGuest || d.mayRead(c, path, "") == nil {
			all = append(all, r)
		}
	}
	return all, nil
}

// keptKeys returns an entry for the keys that would not get the saved value, if there are any.
func (d domain) keptKeys(kept []owned.Kept) []method.Record {
	p := cluster.AgentPlan{Agent: "save"}
	for _, k := range kept {
		p.Errors = append(p.Errors, k.Text)
	}
	if p.IsEmpty() {
		return nil
	}
	return []method.Record{planRecord(d.Node, p)}
}

// brokenReferences returns an entry for the problems that a text would cause between files, if it does.
func (d domain) brokenReferences(name, after string) []method.Record {
	tree := view.Of(d.Tree)
	problems, err := refs.Check(tree, tree.With(map[string][]byte{name: []byte(after)}))
	p := cluster.AgentPlan{Agent: "references"}
	for _, problem := range slices.Concat(problems.Refused, problems.Warnings) {
		p.Errors = append(p.Errors, problem.Error())
	}
	if err != nil {
		p.Unknown = err.Error()
	}
	if p.IsEmpty() {
		return nil
	}
	return []method.Record{planRecord(d.Node, p)}
}

// planningNodes returns the members of the cluster, or only one of them, and whether each is online.
func (d domain) planningNodes(only string) (map[string]bool, error) {
	online, err := cluster.Members(view.Of(d.Tree), d.Node)
	if err != nil || only == "" {
		return online, err
	}
	if _, isMember := online[only]; !isMember {
		return nil, method.BadParameter(map[string]string{"node": "no such cluster node '" + only + "'"})
	}
	return map[string]bool{only: online[only]}, nil
}

// planOn returns the plans of one node's agents.
func (d domain) planOn(ctx context.Context, node string, online bool, name, text string) (all []method.Record) {
	if node == d.Node {
		for _, p := range d.Planner.AgentPlans(ctx, map[string][]byte{name: []byte(text)}) {
			all = append(all, planRecord(node, p))
		}
		return all
	}
	err := errors.New("the node is offline")
	if online {
		all, err = d.PlanFileOn(ctx, node, name, text)
	}
	if err != nil {
		return []method.Record{planRecord(node, cluster.AgentPlan{Agent: "all", KeyPlan: reconcile.KeyPlan{Unknown: err.Error()}})}
	}
	return all
}

func planRecord(node string, p cluster.AgentPlan) method.Record {
	steps, actions, errs := []string{}, []method.Record{}, []method.Record{}
	for _, s := range p.Steps {
		action := method.Record{"object": s.Object, "verb": s.Verb, "reason": s.Reason, "interrupts": 0, "destroys": 0}
		if s.Interrupts {
			action["interrupts"] = 1
		}
		if s.Destroys {
			action["destroys"] = 1
		}
		steps, actions = append(steps, s.Text), append(actions, action)
	}
	r := method.Record{"node": node, "agent": p.Agent, "steps": steps, "actions": actions, "pending": waiting(p.Pending)}
	r.Put("key", p.Key)
	r.Put("path", p.Path)
	r.Put("unknown", p.Unknown)
	for _, text := range p.Errors {
		errs = append(errs, complaint(text))
	}
	if p.Unknown != "" { // a client that does not know the field must not take this for an empty plan
		errs = append(errs, method.Record{"reason": "unknown: " + p.Unknown})
	}
	if len(errs) > 0 {
		r["errors"] = errs
	}
	return r
}
