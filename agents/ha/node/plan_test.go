package node

import (
	"log/slog"
	"strings"
	"testing"

	"etcpve/agents/ha/files"
)

func TestPlanShowsWhatTheNextRoundWouldDecideDifferently(t *testing.T) {
	const resources = "vm: 100\n\tstate started\n"
	const status = `{"master_node":"n2","node_status":{"n1":"online","n2":"online"},"service_status":{"vm:100":{"state":"started","node":"n1","uid":"a","running":1}}}`
	tree := plant(t, map[string]string{
		".members":                      `{"nodename":"n2","cluster":{"quorate":1},"nodelist":{"n1":{"online":1},"n2":{"online":1}}}`,
		"nodes/n1/qemu-server/100.conf": "memory: 64\n", "nodes/n2/qemu-server/101.conf": "memory: 64\n",
		files.Resources: resources, files.Status: status,
	})
	for _, c := range []struct{ node, path, text, want string }{
		{"n2", files.Resources, resources, ""},
		{"n2", "storage.cfg", "", ""},
		{"n2", files.Resources, resources + "\nvm: 101\n", "manage service vm:101; start service vm:101 on n2"},
		{"n2", files.Resources, "vm: 100\n\tstate stopped\n", "stop service vm:100 on n1 (interrupts)"},
		{"n2", files.Resources, resources + "\nvm: 101\n\tstate stopped\n", "manage service vm:101; stop service vm:101 on n2"},
		{"n2", files.Resources, "", "release service vm:100"},
		{"n2", files.Rules, "node-affinity: r\n\tresources vm:100\n\tnodes n2\n\tstrict 1\n", "migrate service vm:100 to n2"},
		{"n1", files.Resources, "", ""}, // the master answers
	} {
		a := New(Options{Tree: tree.Root, Node: c.node, Log: slog.New(slog.DiscardHandler)})
		plans, err := a.PlanFiles(t.Context(), map[string][]byte{c.path: []byte(c.text)})
		var steps []string
		for _, p := range plans {
			for _, s := range p.Steps {
				if steps = append(steps, s.Text); s.Interrupts {
					steps[len(steps)-1] += " (interrupts)"
				}
			}
		}
		if got := strings.Join(steps, "; "); got != c.want || err != nil {
			t.Errorf("%s on %s with %q: got %q, %v; want %q", c.path, c.node, c.text, got, err, c.want)
		}
	}
	if got := read(t, tree, files.Status); got != status {
		t.Errorf("planning has changed the manager status to %s", got)
	}
}
