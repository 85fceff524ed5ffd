package mount

import (
	"encoding/json"
	"fmt"
	"os"
	"testing"

	"etcpve/cfs/layout/pvefs"
)

// TestChangesAreRecordedUnderWhoAskedForThem and not under root, as which agents run.
func TestChangesAreRecordedUnderWhoAskedForThem(t *testing.T) {
	r := newRig(t)
	index := r.tree.Index()
	save := func(name string) func() error {
		return func() error { return pvefs.At(r.dir).Save(name, []byte("x")) }
	}
	for _, c := range [][2]string{{"ann@pve!ci", "a"}, {"root@pam", "b"}} {
		if err := pvefs.At(r.path("")).As(c[0], save(c[1])); err != nil {
			t.Fatal(err)
		}
	}
	if err := pvefs.At(r.path("")).As("ann@pve", func() error { return os.Remove(r.path("a")) }); err != nil {
		t.Fatal(err)
	}
	r.write("c", "x")
	f, err := os.Open(r.path(fmt.Sprintf(".events.%d", index)))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	events := json.NewDecoder(f)
	for _, want := range []string{"a ann@pve!ci", "b ", "a ann@pve", "c "} {
		var l line
		if err := events.Decode(&l); err != nil || l.Path+" "+l.User != want || l.Node != "n1" {
			t.Errorf("%+v, %v, want %q", l, err, want)
		}
	}
}
