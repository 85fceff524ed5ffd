package reconcile

import (
	"testing"

	"etcpve/cfs/format/view"
	"etcpve/cfs/layout/pvefs"
)

func TestTheFirstNodeIsOneWhoseAgentsRun(t *testing.T) {
	for name, c := range map[string]struct {
		online, status string // of n1
		unable, want   string
	}{
		"all run":              {"1", "state: applied\n", "", "n1"},
		"a storage has failed": {"1", "state: failed\n", "", "n1"},
		"offline":              {"0", "state: applied\n", "", "n2"},
		"agents stopped":       {"1", "state: unknown\n", "", "n2"},
		"agents never ran":     {"1", "", "", "n2"},
		"not allowed":          {"1", "state: applied\n", "n1", "n2"},
	} {
		tree := pvefs.At(newTree(t, ".status/nodes/n1", ".status/nodes/n2", ".status/nodes/n3"))
		write(t, tree, ".members", `{"nodename": "n2", "version": 1, "cluster": {"name": "lab", "version": 1, "nodes": 3, "quorate": 1},
			"nodelist": {"n1": {"id": 1, "online": `+c.online+`}, "n2": {"id": 2, "online": 1}, "n3": {"id": 3, "online": 1}}}`)
		for node, status := range map[string]string{"n1": c.status, "n2": "state: applied\n", "n3": "state: applied\n"} {
			write(t, tree, ".status/nodes/"+node+"/storage.cfg", status)
		}
		for _, node := range []string{c.want, "n3"} {
			got, err := IsFirstNode(view.Of(tree), node, func(node string) bool { return node != c.unable })
			if err != nil || got != (node == c.want) {
				t.Errorf("%s: IsFirstNode(%s) = %v, %v; want only %s", name, node, got, err, c.want)
			}
		}
	}
}
