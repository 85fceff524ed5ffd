package placement

import (
	"cmp"
	"maps"
	"slices"

	"etcpve/cfs/format"
	"etcpve/cfs/format/resources"
	"etcpve/cfs/format/resources/rules"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/format/section"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout"
)

// HARules are what HA's rules say about the moves of one guest.
type HARules struct {
	Blockers   map[string][]Blocker // by node
	Companions []string             // the resources that move with it
	Returns    map[string]string    // by node, the preferred one to which HA would move it on
	Resting    []string             // the nodes in HA's maintenance mode, from which HA moves it away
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
	resourcesText, e4 := tree.Text(resources.File)
	if err := cmp.Or(e1, e2, e3, e4); err != nil {
		return r, err
	}
	parsed, _ := rules.Parse(rulesText) // HA reports and ignores the rules that are wrong
	_, sound := rules.Check(parsed, nodes)
	constraints := rules.Derive(sound)
	r.Blockers, r.Returns = map[string][]Blocker{}, map[string]string{}
	resource, _ := section.ParseDocument(resourcesText, "").Section(format.GuestObject(g.VMID).ID)
	failback, _ := resource.Get("failback")
	isStarted := services[sid] == "started" || services[sid] == "enabled"
	isOnline := func(node string) bool { return status.Nodes[node] == "online" }
	r.Companions = slices.DeleteFunc(slices.Clone(constraints.Together(sid)), func(other string) bool { return !services.Managed(other) })
	affinity, _ := constraints.Affinity(sid)
	for _, node := range nodes {
		if isStarted {
			r.Returns[node] = FailbackTarget(affinity, node, schema.IsTrue(failback, true), isOnline)
		}
		if status.Nodes[node] == "maintenance" {
			r.Resting = append(r.Resting, node)
		}
		if _, isNamed := affinity.Nodes[node]; affinity.Strict && !isNamed {
			r.Blockers[node] = append(r.Blockers[node], Blocker{rules.NodeAffinity, sid})
		}
		for _, rival := range status.StayingOn(node, constraints.Apart(sid)) {
			r.Blockers[node] = append(r.Blockers[node], Blocker{rules.ResourceAffinity, rival})
		}
	}
	return r, nil
}

// FailbackTarget returns the node to which a node affinity rule moves a started resource that is put on a node, or "".
func FailbackTarget(rule rules.Affinity, node string, failback bool, isOnline func(node string) bool) string {
	priority, isNamed := rule.Nodes[node]
	isForbidden := rule.Strict && !isNamed
	if !failback && !isForbidden {
		return ""
	}
	byPriority := func(a, b string) int { return cmp.Or(cmp.Compare(rule.Nodes[b], rule.Nodes[a]), cmp.Compare(a, b)) }
	for _, other := range slices.SortedFunc(maps.Keys(rule.Nodes), byPriority) {
		isPreferred := !isNamed || rule.Nodes[other] > priority
		if isPreferred && isOnline(other) {
			return other
		}
	}
	return ""
}

// Judge adds what the rules say against a migration to a node to its verdict.
func (r HARules) Judge(v *Verdict, node string) {
	for _, b := range r.Blockers[node] {
		if b.Cause == rules.NodeAffinity {
			v.Obstacles = append(v.Obstacles, "is excluded by a strict node affinity rule of HA")
		} else {
			v.Obstacles = append(v.Obstacles, "has "+b.SID+", from which an HA rule keeps the guest apart")
		}
	}
	switch {
	case r.Blockers[node] != nil:
	case r.Returns[node] != "":
		v.Warnings = append(v.Warnings, "will not keep the guest: HA moves it to "+r.Returns[node]+", which a node affinity rule prefers")
	case slices.Contains(r.Resting, node):
		v.Warnings = append(v.Warnings, "will not keep the guest: it is in HA's maintenance mode")
	}
}
