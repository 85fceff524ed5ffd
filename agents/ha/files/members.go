package files

import (
	"cmp"

	"etcpve/cfs/format/view"
)

// Members is what .members says of the cluster.
type Members struct {
	Quorate bool
	Online  map[string]bool // every node, true if it answers
}

// IsOffline reports whether a node is a member that does not answer.
func (m Members) IsOffline(node string) bool {
	isOnline, isMember := m.Online[node]
	return isMember && !isOnline
}

// Members reads .members. A node without a cluster is its own.
func (t Tree) Members() (Members, error) {
	m, err := cmp.Or(t.View, view.Of(t.Root)).Members()
	switch {
	case err != nil:
		return Members{}, err
	case !m.Cluster:
		return Members{Quorate: true, Online: map[string]bool{m.Self: true}}, nil
	}
	out := Members{Quorate: m.Quorate, Online: map[string]bool{}}
	for name, n := range m.Nodes {
		out.Online[name] = n.Online
	}
	return out, nil
}
