package datastore

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"etcpve/agents/storage"
	"etcpve/agents/storage/datastore"
	"etcpve/agents/storage/datastore/blob"
	"etcpve/agents/storage/prune"
	"etcpve/cfs/layout/pvefs"
	"etcpve/fixtures/guestlist"
)

// node returns the catalog of a node whose only storage is an encrypted datastore.
func node(t testing.TB) storage.Catalog {
	t.Helper()
	tree := pvefs.At(t.TempDir())
	key, err := blob.GenerateKey()
	if err != nil {
		t.Fatal(err)
	}
	for path, text := range map[string]string{
		"storage.cfg":              "datastore: backups\n\tpath " + filepath.Join(t.TempDir(), "new") + "\n\tencryption-key 1\n",
		"priv/storage/backups.enc": string(key),
	} {
		path = tree.Path(path)
		if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	guestlist.WriteSingleNode(t, tree)
	return storage.Catalog{Tree: tree, Node: "n1", Locks: t.TempDir(), Plugins: map[string]storage.Plugin{"datastore": New(tree)}}
}

// TestBackupsAreVolumes has them listed, annotated, decided about and removed.
func TestBackupsAreVolumes(t *testing.T) {
	c, ctx := node(t), t.Context()
	store, key, err := c.Depot(ctx, "backups", "root@pam")
	if err != nil || key == nil {
		t.Fatal(key, err)
	}
	for day := range 3 {
		b, err := datastore.Create(ctx, store, datastore.Snapshot{Type: "ct", ID: "101", Time: time.Date(2026, 1, 1+day, 3, 0, 0, 0, time.UTC)}, key)
		if err != nil {
			t.Fatal(err)
		}
		if err := b.Blob(ctx, "pct.conf", []byte("hostname: web\n")); err != nil {
			t.Fatal(err)
		}
		if err := b.Finish(ctx, "one\ntwo"); err != nil {
			t.Fatal(err)
		}
	}
	all, err := c.List(ctx, "backups", "", 101)
	if err != nil || len(all) != 3 {
		t.Fatal(all, err)
	}
	if i := all[0]; i.Name != "backup/ct/101/2026-01-01T03:00:00Z" || i.Subtype != "lxc" || i.Notes != "one" || i.Encrypted != key.Fingerprint() || i.Size == 0 {
		t.Errorf("%+v", i)
	}
	id := "backups:" + all[0].Name
	a, at, err := c.Annotator(id)
	if err != nil {
		t.Fatal(err)
	}
	if notes, err := a.Notes(ctx, at.Config, at.Volume); err != nil || notes != "one\ntwo" {
		t.Errorf("%q, %v", notes, err)
	}
	if text, err := at.Plugin.(storage.Describer).GuestConfig(ctx, at.Config, at.Volume); err != nil || text != "hostname: web\n" {
		t.Errorf("%q, %v", text, err)
	}
	if err := a.Protect(ctx, at.Config, at.Volume, true); err != nil {
		t.Error(err)
	}
	if err := c.Free(ctx, id); err == nil {
		t.Error("a protected backup is removed")
	}
	decided, err := prune.Decide(ctx, c, "backups", storage.Retention{"keep-last": 1}, "", 0)
	marks := ""
	for _, d := range decided {
		marks += string(d.Mark) + " "
	}
	if err != nil || marks != "protected remove keep " {
		t.Errorf("%s, %v", marks, err)
	}
	if err := c.Free(ctx, decided[1].ID); err != nil {
		t.Error(err)
	}
}

// TestALostKey ends backups: they were readable for anybody.
func TestALostKey(t *testing.T) {
	c := node(t)
	if err := os.Remove(c.Tree.Path("priv/storage/backups.enc")); err != nil {
		t.Fatal(err)
	}
	if _, _, err := c.Depot(t.Context(), "backups", "root@pam"); err == nil || !strings.Contains(err.Error(), "encryption-key") {
		t.Errorf("%v", err)
	}
}

func TestAStorageWithoutItsKeyIsNotActive(t *testing.T) {
	c := node(t)
	s, _, err := c.Activate(t.Context(), "backups")
	if err != nil {
		t.Fatal(err)
	}
	key := c.Tree.Path("priv/storage/backups.enc")
	if err := os.Rename(key, key+".away"); err != nil {
		t.Fatal(err)
	}
	_, status := c.Status(t.Context(), s)
	activation := storage.NewAgent(storage.Options{Catalog: c}).Apply(t.Context(), "", storage.Action{Activate: true, Config: s})
	for _, err := range []error{status, activation} {
		if !strings.Contains(fmt.Sprint(err), "priv/storage/backups.enc is missing") {
			t.Errorf("without the key: got %v, want an error that names its file", err)
		}
	}
	if _, err := c.List(t.Context(), "backups", "", 0); err != nil {
		t.Errorf("a listing needs no key: %v", err)
	}
	if err := os.Rename(key+".away", key); err != nil {
		t.Fatal(err)
	}
	if _, err := c.Status(t.Context(), s); err != nil {
		t.Errorf("with the key: %v", err)
	}
}
