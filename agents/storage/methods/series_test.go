package methods

import (
	"bytes"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"etcpve/agents/kit/guests/inventory"
	"etcpve/agents/rest/resttest"
	"etcpve/agents/storage"
	deposit "etcpve/agents/storage/datastore"
	"etcpve/agents/storage/datastore/backend"
	"etcpve/agents/storage/datastore/blob"
	"etcpve/agents/storage/series"
	"etcpve/fixtures/memory"
	"etcpve/plugins/storage/datastore"
)

// addDatastore makes "two" the only storage, and returns it with its directory.
func addDatastore(t *testing.T, tree *resttest.Tree) (deposit.Store, string) {
	dir := memory.Dir(t)
	tree.Put("storage.cfg", "datastore: two\n\tpath "+dir+"\n")
	c := storage.Catalog{Tree: tree.Mount, Node: "n1", Plugins: map[string]storage.Plugin{"datastore": datastore.New(tree.Mount)}}
	store, _, err := c.Depot(t.Context(), "two", "root@pam")
	tree.Must(err)
	return store, dir
}

func TestRightsOnAVMIDDoNotReachTheBackupsOfAFormerGuest(t *testing.T) {
	tree, s := serve(t)
	store, _ := addDatastore(t, tree)
	tree.Put("user.cfg", tree.Read("user.cfg")+"acl:1:/storage/two:ann@pve:PVEDatastoreUser:\n")
	tree.Put("nodes/n1/qemu-server/100.conf", "name: web\n")
	backUp := func(second int64) (hasBase bool) {
		name, err := series.ForNewBackup(t.Context(), tree.Mount, 100)
		tree.Must(err)
		b, err := deposit.Create(t.Context(), store, deposit.Snapshot{Type: "vm", ID: "100", Time: time.Unix(second, 0)}, nil)
		tree.Must(err)
		tree.Must(b.Label(t.Context(), series.BlobPrefix+name, series.Label(name)))
		base, err := b.ReadLast(t.Context())
		if hasBase = !errors.Is(err, fs.ErrNotExist); hasBase {
			tree.Must(err)
			base.Close()
		}
		tree.Must(b.Finish(t.Context(), ""))
		return hasBase
	}
	if backUp(1); !backUp(2) {
		t.Error("a guest's last backup is not the base of its next")
	}
	const at, denied = "/nodes/n1/storage/two/", `null,"message":"Permission check failed`
	const former = at + "content/two:backup%2Fvm%2F100%2F1970-01-01T00:00:01Z"
	s.Want([][3]string{{"GET " + former, "", `{"format":"pbs-vm"`}})

	tree.Must(inventory.Forget(t.Context(), tree.Mount, 100))
	if backUp(3) {
		t.Error("the former guest's backup is the base of the new guest's")
	}
	s.Want([][3]string{
		{"GET " + at + "content", `[{"content":"backup","ctime":1,`, `[{"content":"backup","ctime":3,`},
		{"GET " + former, `{"format":"pbs-vm"`, `null,`},
		{"PUT " + former + " protected=0", `null}`, `null,`},
		{"DELETE " + former, "", denied},
		{"GET " + at + "prunebackups?vmid=100&prune-backups=keep-last=1", `[{"ctime":3,"mark":"keep"`, ""},
		{"GET " + at + "prunebackups?prune-backups=keep-last=2", `[{"ctime":1,"mark":"keep"`, denied},
	})
	tree.Must(os.Remove(tree.Mount.Path("nodes/n1/qemu-server/100.conf")))
	s.Want([][3]string{
		{"GET " + at + "content", "", `[]}`},
		{"DELETE " + at + "prunebackups?vmid=100&prune-backups=keep-last=1", "", denied},
	})
	tree.Put("user.cfg", tree.Read("user.cfg")+"acl:1:/vms:ann@pve:PVEVMAdmin:\n")
	s.Want([][3]string{{"GET " + former, "", `{"format":"pbs-vm"`}})
}

func TestRightsOnANewGuestDoNotReachOlderBackupsWithoutASeries(t *testing.T) {
	tree, s := serve(t)
	store, _ := addDatastore(t, tree)
	tree.Put("user.cfg", tree.Read("user.cfg")+"acl:1:/storage/two:ann@pve:PVEDatastoreUser:\n")
	tree.Put("nodes/n1/qemu-server/100.conf", "name: web\n")
	b, err := deposit.Create(t.Context(), store, deposit.Snapshot{Type: "vm", ID: "100", Time: time.Unix(1, 0)}, nil)
	tree.Must(err)
	tree.Must(errors.Join(b.Blob(t.Context(), "qemu-server.conf", []byte("name: old\n")), b.Finish(t.Context(), "")))
	const list = "GET /nodes/n1/storage/two/content"
	const show = list + "/two:backup%2Fvm%2F100%2F1970-01-01T00:00:01Z"
	s.Want([][3]string{{show, "", `{"format":"pbs-vm"`}})
	tree.Must(series.Begin(t.Context(), tree.Mount, 100))
	s.Want([][3]string{{show, `{"format":"pbs-vm"`, `null,`}, {list, `[{"content":"backup"`, `[]}`}})
}

func TestALostChunkMarksEveryBackupThatNeedsIt(t *testing.T) {
	for call, want := range map[string]string{"check?volume=backup/vm/100/1970-01-01T00:00:02Z": "1 of 1 backups are damaged", "collect": "WARNINGS"} {
		tree, s := serve(t)
		store, dir := addDatastore(t, tree)
		shared := []byte("shared")
		for n, content := range [][]byte{[]byte("intact"), shared, shared} {
			b, err := deposit.Create(t.Context(), store, deposit.Snapshot{Type: "vm", ID: "100", Time: time.Unix(int64(n+1), 0)}, nil)
			tree.Must(err)
			a, err := b.Archive(t.Context(), "root.pxar")
			tree.Must(err)
			_, err = bytes.NewReader(content).WriteTo(a)
			tree.Must(errors.Join(err, a.Close(), b.Finish(t.Context(), "")))
		}
		tree.Must(os.Remove(filepath.Join(dir, backend.ChunkPath((*blob.Key)(nil).Digest(shared)))))
		_, body := s.Ask("POST", "/api2/json/etcpve/nodes/n1/storage/two/"+call, resttest.Root, nil)
		result := await(t, tree, body)
		all, err := store.Snapshots(t.Context(), "", "")
		tree.Must(err)
		var states []string
		for _, i := range all {
			states = append(states, i.Verified)
		}
		if !strings.Contains(result, want) || !slices.Equal(states, []string{"", deposit.Failed, deposit.Failed}) {
			t.Errorf("%s: got %q and the states %q, want %q and the last two failed", call, result, states, want)
		}
	}
}
