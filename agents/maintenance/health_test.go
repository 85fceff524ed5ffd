package maintenance

import (
	"errors"
	"os"
	"slices"
	"testing"

	"etcpve/agents/alerts/problem"
	"etcpve/agents/kit/reconcile"
	"etcpve/agents/maintenance/plan"
	"etcpve/agents/storage"
	"etcpve/cfs/layout/pvefs"
)

func TestAnUpdateWaitsForWhatTheListOfProblemsDoesNotShowYet(t *testing.T) {
	tree := pvefs.At(t.TempDir())
	c := &cluster{options: Options{Tree: tree}, desired: Desired{Desired: plan.Desired{Node: "n1"}}}
	publish := func(node string, r reconcile.Report) error {
		return errors.Join(os.MkdirAll(tree.Path(".status/nodes", node), 0o755), reconcile.Publisher{Tree: tree, Node: node}.Publish(r, nil))
	}
	expect := func(err error, want ...string) {
		t.Helper()
		listed, e1 := c.errorsOfCluster()
		inactive, e2 := c.inactiveStorages()
		if got, err := append(listed, inactive...), errors.Join(err, e1, e2); err != nil || !slices.Equal(got, want) {
			t.Fatalf("got %q, %v; want %q", got, err, want)
		}
	}
	const members = `{"nodename":"n1","cluster":{"name":"c","quorate":1},"nodelist":{"n1":{"online":1},"n2":{"online":1}}}`
	expect(errors.Join(os.WriteFile(tree.Path(".members"), []byte(members), 0o600), publish("n1", problem.EntriesReport("n1", nil, nil))),
		"Node n2 is not checked, because its agent 'alerts' is not running", "the node has not activated its storages yet")

	storages := reconcile.Report{Path: "nodes/n1/" + storage.File, Content: []byte{}, Lines: []reconcile.Line{{Key: "storage nfs", Value: "inactive"}, {Key: "storage local", Value: "active"}}}
	expect(errors.Join(publish("n2", problem.EntriesReport("n2", nil, nil)), publish("n1", storages)), "the storage nfs is not active yet")

	silenced := problem.Problem{Condition: problem.StorageInactive, Node: "n1", Storage: "nfs", Severity: problem.Error, Silenced: "known"}
	expect(publish("n1", problem.EntriesReport("n1", []problem.Entry{{Problem: silenced, State: problem.Active}}, nil)))
}
