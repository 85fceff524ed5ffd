package template

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"etcpve/agents/storage/datastore"
	"etcpve/agents/storage/datastore/blob"
	"etcpve/agents/storage/datastore/local"
	"etcpve/agents/storage/datastore/pxar"
	"etcpve/fixtures/golden"
)

// TestRestoresWhatProxmoxsClientWrote has a whole archive, and two split and encrypted ones.
func TestRestoresWhatProxmoxsClientWrote(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	dir := t.TempDir()
	shell(t, dir, "tar --strip-components=1 -xzf "+filepath.Join(golden.Dir(t, "../samples"), "datastore.tar.gz"))
	store, err := local.Open(dir, "root@pam")
	must(err)
	text, err := os.ReadFile(filepath.Join(dir, "key.json"))
	must(err)
	key, err := blob.ParseKey(text)
	must(err)
	for _, c := range []struct {
		id  string
		day int
		key *blob.Key
	}{{"900", 1, nil}, {"901", 1, key}, {"901", 2, key}} {
		r, err := datastore.Read(t.Context(), store, datastore.Snapshot{Type: "ct", ID: c.id, Time: time.Date(2026, 1, c.day, 0, 0, 0, 0, time.UTC)}, c.key)
		must(err)
		defer r.Close()
		archive, err := pxar.Find(pxar.Root, func(name string) (pxar.File, error) { return r.Open(t.Context(), name) })
		must(err)
		files, err := archive.At("/")
		must(err)
		to, root := target(t, nil)
		must(to.Unpack(t.Context(), files))
		if warnings, err := to.Finish(t.Context()); err != nil || warnings != nil {
			t.Errorf("%s: %q, %v", c.id, warnings, err)
		}
		got := shell(t, root+"/srv", `seq 3000 | cmp - same; stat -c '%n %F %h' numbers empty fifo; getfattr -e hex -n security.NTACL attrs; getfattr -n user.note attrs
			getcap attrs; lsattr flag | tr -cd A; echo; getfacl -cnE acl | grep '[0-9]'`)
		want := "numbers regular file 2\nempty regular empty file 1\nfifo fifo 1\n# file: attrs\nsecurity.NTACL=0x0400\n\n# file: attrs\nuser.note=\"hello\"\n\n" +
			"attrs cap_net_raw=ep\nA\nuser:1234:r-x\ndefault:group:77:rw-\n"
		if string(got) != want {
			t.Errorf("%s, day %d:\n%s\nwant\n%s", c.id, c.day, got, want)
		}
	}
}
