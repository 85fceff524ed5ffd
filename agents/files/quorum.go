package files

import (
	"context"
	"maps"
	"slices"

	"etcpve/agents/kit/method"
	clusterplan "etcpve/agents/plan/cluster"
	"etcpve/cfs/format/view"
)

// quorum tells whether files can be saved on this node. It takes no privilege: a refused
// save would tell the same.
func (d domain) quorum(context.Context, *method.Call) (any, error) {
	m, err := view.Of(d.Tree).Members()
	if err != nil {
		return nil, err
	}
	online := map[string]bool{}
	for name, n := range m.Nodes {
		online[name] = m.Cluster && n.Online
	}
	answer := method.Record{"quorate": method.Flag(!m.Cluster || m.Quorate)}
	if essential, err := essentialNodes(view.Of(d.Tree), online); err == nil { // else they are unknown, and the quorum still has to be told
		answer["essential"] = essential
	}
	return answer, nil
}

// essentialNodes are the online nodes without which the others are not sure to have quorum.
func essentialNodes(tree *view.View, online map[string]bool) ([]string, error) {
	essential := []string{}
	for _, name := range slices.Sorted(maps.Keys(online)) {
		if !online[name] || len(online) == 1 {
			continue
		}
		others := maps.Clone(online)
		others[name] = false
		isKept, err := clusterplan.KeepsQuorum(tree, others)
		if err != nil {
			return nil, err
		}
		if !isKept {
			essential = append(essential, name)
		}
	}
	return essential, nil
}
