package tunnel

import (
	"fmt"

	"etcpve/cfs/format/members"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout/pvefs"
)

// Members are the nodes of the cluster as this one sees them.
type Members struct{ members.Members }

// ReadMembers reads .members of a tree.
func ReadMembers(tree pvefs.Tree) (m Members, err error) {
	m.Members, err = view.Of(tree).Members()
	return m, err
}

// Online refuses a node that is not there.
func (m Members) Online(node string) error {
	at, known := m.Nodes[node]
	switch {
	case node == m.Self:
		return nil
	case !known:
		return fmt.Errorf("no such cluster node '%s'", node)
	case !at.Online:
		return fmt.Errorf("node '%s' is not online", node)
	}
	return nil
}

func (m Members) address(node string) (string, error) {
	if at := m.Nodes[node]; at.IP != "" {
		return at.IP, nil
	}
	return "", fmt.Errorf("the address of node '%s' is unknown (it is not in .members); check that the node is online", node)
}
