package node

import (
	"errors"
	"path/filepath"
	"slices"

	"etcpve/agents/ha/crm"
	"etcpve/agents/ha/files"
	"etcpve/agents/ha/lrm"
)

// cluster is a manager's place in the cluster. A tree that cannot be read is
// one without quorum.
type cluster struct {
	clock
	files files.Tree
	node  string
}

var (
	_ crm.Cluster = cluster{}
	_ lrm.Cluster = cluster{}
)

// Quorate reports whether this node belongs to the majority.
func (c cluster) Quorate() bool {
	m, err := c.files.Members()
	return err == nil && m.Quorate
}

// Offline returns the members that do not answer.
func (c cluster) Offline() (nodes []string) {
	m, err := c.files.Members()
	if err != nil { // the node has no quorum then, and decides nothing
		return nil
	}
	for node, isOnline := range m.Online {
		if !isOnline {
			nodes = append(nodes, node)
		}
	}
	slices.Sort(nodes)
	return nodes
}

// Consistent reports whether the cluster file system is there.
func (c cluster) Consistent() bool {
	_, err := c.files.Root.Stat(filepath.Join("nodes", c.node))
	return err == nil && c.isMounted()
}

// isMounted reads a file, because the kernel answers a stat from its cache after pmxcfs has died.
func (c cluster) isMounted() bool {
	_, err := c.files.Members()
	return err == nil
}

var errUnmounted = errors.New("the cluster file system is not mounted")

// readMounted calls read, and fails unless the tree is mounted before and after. Without a mount
// all files are missing, and an LRM would conclude that it has no guests to fence.
func readMounted[T any](c cluster, read func() (T, error)) (T, error) {
	wasMounted := c.isMounted()
	value, err := read()
	if err == nil && !(wasMounted && c.isMounted()) {
		err = errUnmounted
	}
	return value, err
}

// ShutdownPolicy returns the policy of datacenter.cfg, or the default where it
// cannot be read.
func (c cluster) ShutdownPolicy() string {
	s, _ := c.files.Settings() // what could not be read is at its default
	return s.ShutdownPolicy
}
