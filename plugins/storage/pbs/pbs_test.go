package pbs_test

import (
	"errors"
	"net"
	"os"
	"reflect"
	"strings"
	"testing"
	"time"

	"etcpve/agents/storage"
	"etcpve/agents/storage/datastore"
	"etcpve/agents/storage/datastore/blob"
	"etcpve/agents/storage/datastore/serve/servetest"
	"etcpve/cfs/layout/pvefs"
	"etcpve/fixtures/loopback"
	"etcpve/plugins/storage/pbs"
)

// newStorage is one on a server of the test, with a key, and a password in its place.
func newStorage(t *testing.T) (pbs.Plugin, *storage.Config, *servetest.Server) {
	t.Helper()
	s, tree := servetest.New(t), pvefs.At(t.TempDir())
	key, err := blob.GenerateKey()
	if err == nil {
		err = os.MkdirAll(tree.Path("priv/storage"), 0o700)
	}
	for name, text := range map[string]string{"bak.pw": s.At.Password + "\n", "bak.enc": string(key)} {
		err = errors.Join(err, os.WriteFile(tree.Path("priv/storage", name), []byte(text), 0o600))
	}
	if err != nil {
		t.Fatal(err)
	}
	return pbs.New(tree), &storage.Config{ID: "bak", Type: "pbs", Values: map[string]string{"server": s.At.Host, "port": s.At.Port,
		"fingerprint": s.At.Fingerprint, "username": s.At.User, "datastore": s.At.Datastore, "encryption-key": "1"}}, s
}

// keep makes a backup of a guest at a second.
func keep(t *testing.T, p pbs.Plugin, c *storage.Config, kind, id string, second int) {
	t.Helper()
	store, err := p.Store(c, "")
	if err != nil {
		t.Fatal(err)
	}
	key, err := c.Key(p.Tree)
	if err != nil {
		t.Fatal(err)
	}
	b, err := datastore.Create(t.Context(), store, datastore.Snapshot{Type: kind, ID: id, Time: time.Date(2026, 1, 2, 3, 4, second, 0, time.UTC)}, key)
	if err == nil {
		file := map[string]string{"vm": "qemu-server.conf", "ct": "pct.conf", "host": "etc.conf"}[kind]
		err = errors.Join(b.Blob(t.Context(), file, []byte("cores: 1\n")), b.Finish(t.Context(), "before\nall"))
	}
	if err != nil {
		t.Fatal(err)
	}
}

func TestBackups(t *testing.T) {
	p, c, _ := newStorage(t)
	ctx := t.Context()
	if err := p.Activate(ctx, c); err != nil {
		t.Fatal(err)
	}
	if s, err := p.Status(ctx, c); err != nil || s.Total == 0 || s.Total < s.Used+s.Available {
		t.Errorf("%+v, %v", s, err)
	}
	keep(t, p, c, "vm", "100", 5)
	keep(t, p, c, "ct", "101", 5)
	keep(t, p, c, "host", "n1", 5)
	all, err := p.List(ctx, c, storage.Query{Content: storage.Backup})
	if err != nil || len(all) != 2 {
		t.Fatalf("%+v, %v", all, err)
	}
	i := all[1]
	if i.Name != "backup/vm/100/2026-01-02T03:04:05Z" || i.VMID != 100 || i.Subtype != "qemu" || i.Notes != "before" || i.Encrypted == "" || i.Created != 1767323045 {
		t.Errorf("%+v", i)
	}
	v, err := p.Parse(i.Name)
	if err != nil {
		t.Fatal(err)
	}
	if text, err := p.GuestConfig(ctx, c, v); err != nil || text != "cores: 1\n" {
		t.Errorf("%q, %v", text, err)
	}
	if err := errors.Join(p.SetNotes(ctx, c, v, "other\nnotes"), p.Protect(ctx, c, v, true)); err != nil {
		t.Error(err)
	}
	if text, err := p.Notes(ctx, c, v); err != nil || text != "other\nnotes" {
		t.Errorf("%q, %v", text, err)
	}
	if err := p.Free(ctx, c, v); err == nil || !strings.Contains(err.Error(), "protected") {
		t.Errorf("a protected backup is removed: %v", err)
	}
	if err := errors.Join(p.Protect(ctx, c, v, false), p.Free(ctx, c, v)); err != nil {
		t.Error(err)
	}
	if left, err := p.List(ctx, c, storage.Query{Content: storage.Backup, VMID: 100}); err != nil || len(left) != 0 {
		t.Errorf("%+v, %v", left, err)
	}
}

func TestServerPrunes(t *testing.T) {
	p, c, _ := newStorage(t)
	for second := range 3 {
		keep(t, p, c, "vm", "100", second)
	}
	keep(t, p, c, "ct", "101", 0)
	for _, preview := range []bool{true, false} {
		got, err := p.Prune(t.Context(), c, storage.Retention{"keep-last": 1, "keep-daily": 0}, "qemu", 0, preview)
		if err != nil || len(got) != 3 || got[0].Mark != storage.Remove || got[2].Mark != storage.Keep || got[0].ID != "bak:backup/vm/100/2026-01-02T03:04:00Z" || got[0].VMID != 100 {
			t.Errorf("%+v, %v", got, err)
		}
	}
	if left, err := p.List(t.Context(), c, storage.Query{Content: storage.Backup}); err != nil || len(left) != 2 {
		t.Errorf("%+v, %v", left, err)
	}
}

func TestDatastoresAreFound(t *testing.T) {
	_, _, server := newStorage(t)
	s := storage.BackupServer{Host: server.At.Host, Port: server.At.Port, Password: "right", Fingerprint: server.At.Fingerprint}
	want := []storage.Datastore{{Name: "backups"}}
	for _, user := range []string{"joe@pve", "joe@pve!t"} {
		s.User = user
		if found, err := (pbs.Plugin{}).Datastores(t.Context(), s); err != nil || !reflect.DeepEqual(found, want) {
			t.Errorf("%s: %+v, %v", user, found, err)
		}
	}
	for what, change := range map[string]func(*storage.BackupServer){
		"authentication": func(s *storage.BackupServer) { s.Password = "wrong" },
		"certificate":    func(s *storage.BackupServer) { s.Fingerprint = "00" + s.Fingerprint[2:] },
		"x509":           func(s *storage.BackupServer) { s.Fingerprint = "" },
	} {
		s := s
		change(&s)
		if found, err := (pbs.Plugin{}).Datastores(t.Context(), s); err == nil || !strings.Contains(err.Error(), what) {
			t.Errorf("%s: %+v, %v", what, found, err)
		}
	}
}

func TestNames(t *testing.T) {
	p := pbs.New(pvefs.Tree{})
	for _, name := range []string{"", "backup/vm/100", "backup/vm/x/2026-11-20T03:00:00Z", "vm/100/2026-11-20T03:00:00Z", "backup/vm/../2026-11-20T03:00:00Z", "backup/vm/0100/2026-11-20T03:00:00Z"} {
		if v, err := p.Parse(name); err == nil {
			t.Errorf("%q is taken for %+v", name, v)
		}
	}
	v, err := p.Parse("backup/vm/100/2026-11-20T03:00:00Z")
	if err != nil {
		t.Fatal(err)
	}
	c := &storage.Config{Values: map[string]string{"username": "u@pbs!tok", "server": "2001:db8::7", "port": "8009", "datastore": "store"}}
	if path, err := p.Path(c, v, ""); err != nil || path != "pbs://u@pbs!tok@[2001:db8::7]:8009:store/vm/100/2026-11-20T03:00:00Z" {
		t.Errorf("%s, %v", path, err)
	}
}

func TestSilentServerIsOffline(t *testing.T) {
	server := loopback.Address(1).String()
	l, err := net.Listen("tcp", net.JoinHostPort(server, "8007"))
	if err != nil {
		t.Fatal(err)
	}
	p, c := pbs.New(pvefs.Tree{}), &storage.Config{ID: "bak", Values: map[string]string{"server": server}}
	if err := p.Activate(t.Context(), c); err != nil {
		t.Error(err)
	}
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	if err := p.Activate(t.Context(), c); !errors.Is(err, storage.ErrOffline) {
		t.Errorf("%v", err)
	}
}
