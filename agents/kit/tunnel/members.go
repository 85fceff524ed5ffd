package tunnel

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"etcpve/cfs/format/members"
)

// Members are the nodes of the cluster as this one sees them.
type Members struct{ members.Members }

// ReadMembers reads .members of a tree.
func ReadMembers(tree string) (m Members, err error) {
	text, err := os.ReadFile(filepath.Join(tree, ".members"))
	if err == nil {
		m.Members, err = members.Parse(text)
	}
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

// First reports whether a node is the first of those that answer, which does what one does for
// all. Others than those who can are left out; nil takes all.
func First(tree, node string, can func(node string) bool) (bool, error) {
	m, err := ReadMembers(tree)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return false, err
	}
	for _, name := range slices.Sorted(maps.Keys(m.Nodes)) {
		if name != node && (can == nil || can(name)) && m.Online(name) == nil {
			return false, nil
		}
		if name == node {
			break
		}
	}
	return can == nil || can(node), nil
}

func (m Members) address(node string) (string, error) {
	if at := m.Nodes[node]; at.IP != "" {
		return at.IP, nil
	}
	return "", fmt.Errorf("the address of node '%s' is unknown (it is not in .members); check that the node is online", node)
}
