package placement

import (
	"cmp"
	"slices"

	"etcpve/cfs/format/resources"
	"etcpve/cfs/format/resources/rules"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout"
)

// HARules are what HA's rules say about the moves of one guest.
type HARules struct {
	Blockers   map[string][]Blocker // by node
	Companions []string             // the resources that move with it
}

// A Blocker is a rule that forbids a node, and the resource that is its reason.
type Blocker struct {
	Cause rules.Kind
	SID   string
}

// ReadHARules judges some nodes for a guest. No rule concerns a guest that HA does not manage.
func ReadHARules(tree *view.View, g layout.Guest, nodes []string) (r HARules, err error) {
	sid := resources.ID(g.Kind, g.VMID)
	services, err := tree.HA()
	if !services.Managed(sid) {
		return r, err
	}
	rulesText, e1 := tree.Text(resources.RulesFile)
	statusText, e2 := tree.Text(resources.StatusFile)
	status, e3 := resources.ParseStatus(statusText)
	if err := cmp.Or(e1, e2, e3); err != nil {
		return r, err
	}
	parsed, _ := rules.Parse(rulesText) // HA reports and ignores the rules that are wrong
	_, sound := rules.Check(parsed, nodes)
	constraints := rules.Derive(sound)
	r.Blockers = map[string][]Blocker{}
	r.Companions = slices.DeleteFunc(slices.Clone(constraints.Together(sid)), func(other string) bool { return !services.Managed(other) })
	affinity, _ := constraints.Affinity(sid)
	for _, node := range nodes {
		if _, isNamed := affinity.Nodes[node]; affinity.Strict && !isNamed {
			r.Blockers[node] = append(r.Blockers[node], Blocker{rules.NodeAffinity, sid})
		}
		for _, rival := range status.StayingOn(node, constraints.Apart(sid)) {
			r.Blockers[node] = append(r.Blockers[node], Blocker{rules.ResourceAffinity, rival})
		}
	}
	return r, nil
}
