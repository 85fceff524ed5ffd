package checks

import (
	"errors"
	"os"
	"testing"

	"etcpve/agents/kit/guests/replica"
	"etcpve/agents/kit/sample"
	"etcpve/agents/storage"
	"etcpve/cfs/layout/pvefs"
)

func TestAFullStorageNamesItsKeptVolumes(t *testing.T) {
	o := Options{Tree: pvefs.At(t.TempDir()), Node: "n1"}
	if err := errors.Join(os.MkdirAll(o.Tree.Path(replica.Dir), 0o755), os.Mkdir(o.Tree.Path("nodes"), 0o755)); err != nil {
		t.Fatal(err)
	}
	if _, err := replica.Update(t.Context(), o.Tree, 100, func(r *replica.Record) error {
		r.Node, r.Kept = "n2", map[string][]string{"n1": {"other:a", "thin:b", "thin:c"}, "n3": {"thin:d"}}
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	s := &Snapshot{Now: now, Storages: []*storage.Config{{ID: "thin"}}}
	s.Samples.Storages = map[string]sample.Storage{"n1/thin": {Time: now, Total: sample.Count(10), Used: sample.Count(10)}}
	all, err := o.storages(t.Context(), s)
	const want = "Storage 'thin' on node n1 is 100% full; replication has kept thin:b (and 1 more), which 'pvesr copies' lists and 'pvesm free' deletes"
	if err != nil || all[len(all)-1].Text != want {
		t.Errorf("got %v, %v; want %q", all, err, want)
	}
}
