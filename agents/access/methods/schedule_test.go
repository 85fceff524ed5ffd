package methods

import (
	"os"
	"testing"

	"etcpve/agents/kit/jobs"
	"etcpve/cfs/layout/pvefs"
)

func TestOneNodeBringsUsersForAll(t *testing.T) {
	tree := pvefs.At(t.TempDir())
	for _, c := range []struct {
		members, node string
		does          bool
	}{
		{`{"nodename":"n2"}`, "n2", true},
		{`{"nodename":"n2","nodelist":{"n1":{"online":1},"n2":{"online":1}}}`, "n2", false},
		{`{"nodename":"n1","nodelist":{"n1":{"online":1},"n2":{"online":1}}}`, "n1", true},
		{`{"nodename":"n2","nodelist":{"n1":{"online":0},"n2":{"online":1}}}`, "n2", true},
	} {
		if err := os.WriteFile(tree.Path(".members"), []byte(c.members), 0o600); err != nil {
			t.Fatal(err)
		}
		r, err := Jobs(tree, c.node).Request(jobs.Job{Type: "realm-sync", ID: "x", Values: map[string][]string{"realm": {"ldap"}, "scope": {"users"}}})
		if err != nil || (r != nil) != c.does || r != nil && (r.ID != "ldap" || r.Params["scope"] != "users") {
			t.Errorf("%s of %s: %+v, %v", c.node, c.members, r, err)
		}
	}
}
