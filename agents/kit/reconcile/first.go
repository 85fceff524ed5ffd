package reconcile

import (
	"maps"
	"path"
	"slices"

	"etcpve/cfs/format/view"
)

// witness is a file on which the agents of every node report, whether or not it exists.
const witness = "storage.cfg"

// IsFirstNode reports whether node is the one that does what one node does for all: the first by name
// that is online, whose agents run, and that can. A nil can takes every node. Two nodes may briefly
// both think so, so what they do must be safe to repeat.
func IsFirstNode(v *view.View, node string, can func(node string) bool) (bool, error) {
	m, err := v.Members()
	if err != nil {
		return false, err
	}
	stateOn := func(name string) State {
		text, _ := v.Text(path.Join(statusDir, "nodes", name, witness)) // an unreadable status says nothing
		return ParseDocument(text).State
	}
	for _, name := range slices.Sorted(maps.Keys(m.Nodes)) {
		if name >= node {
			break
		}
		if !m.Nodes[name].Online || can != nil && !can(name) {
			continue
		}
		// Silence counts only where this node's own report shows that agents report at all.
		state := stateOn(name)
		hasNeverReported := state == "" && stateOn(node) != ""
		if state != Unknown && !hasNeverReported {
			return false, nil
		}
	}
	return can == nil || can(node), nil
}
