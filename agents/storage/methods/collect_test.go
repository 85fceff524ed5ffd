package methods

import (
	"path/filepath"
	"strings"
	"testing"

	"etcpve/agents/kit/host"
	"etcpve/agents/kit/task"
	"etcpve/agents/rest/resttest"
	"etcpve/agents/storage"
	"etcpve/cfs/format/user"
)

// All nodes of a shared datastore find at the same time that a collection is due.
func TestTheDailyCollectionGivesWayToARunningOne(t *testing.T) {
	tree, s := serve(t)
	_, dir := addDatastore(t, tree)
	release, err := host.Flock(t.Context(), filepath.Join(dir, ".gc-lock"))
	tree.Must(err)
	defer release()
	daily := task.Request{Type: storage.CollectTask, ID: "two", User: user.Root, Params: map[string]string{"storage": "two", "skip-if-running": "1"}}
	if err := (task.Asking{Tree: tree.Mount, Node: "n1"}).Do(t.Context(), daily); err != nil {
		t.Errorf("the daily collection failed with %q, want it to be skipped", err)
	}
	_, body := s.Ask("POST", "/api2/json/etcpve/nodes/n1/storage/two/collect", resttest.Root, nil)
	if result := await(t, tree, body); !strings.Contains(result, "already running") {
		t.Errorf("a collection that somebody asked for ended with %q, want an error that one is already running", result)
	}
}
