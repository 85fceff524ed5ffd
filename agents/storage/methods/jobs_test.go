package methods

import (
	"bytes"
	"testing"

	"etcpve/agents/kit/jobs"
	"etcpve/agents/storage"
	"etcpve/cfs/layout/pvefs"
)

func TestANodeWithoutQuorumSkipsAPruneJob(t *testing.T) {
	tree := pvefs.At(fourNodes(t))
	err := tree.Edit(t.Context(), ".members", func(text []byte) ([]byte, error) {
		return bytes.Replace(text, []byte(`"quorate":1`), []byte(`"quorate":0`), 1), nil
	})
	if err != nil {
		t.Fatal(err)
	}
	r, err := PruneJobs(storage.Catalog{Tree: tree, Node: "n1"}).Request(jobs.Job{Values: map[string][]string{"storage": {"away"}}})
	if r != nil || err != nil {
		t.Errorf("got %+v and %v, want no task", r, err)
	}
}
