package files

import (
	"context"
	"maps"
	"slices"

	"etcpve/agents/kit/method"
	"etcpve/cfs/format/members"
	"etcpve/cfs/format/view"
)

// quorum tells whether files can be saved on this node. It takes no privilege: a refused
// save would tell the same.
func (d domain) quorum(context.Context, *method.Call) (any, error) {
	m, err := view.Of(d.Tree).Members()
	if err != nil {
		return nil, err
	}
	return method.Record{"quorate": method.Flag(!m.Cluster || m.Quorate), "essential": essentialNodes(m)}, nil
}

// essentialNodes are the online nodes without which the others have no quorum.
func essentialNodes(m members.Members) []string {
	essential := []string{}
	if !m.Cluster || len(m.Nodes) == 1 {
		return essential
	}
	for _, name := range slices.Sorted(maps.Keys(m.Nodes)) {
		if m.Nodes[name].Online && !m.Quorum(name).HasMajority() {
			essential = append(essential, name)
		}
	}
	return essential
}
