package storage_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"etcpve/agents/storage"
	"etcpve/agents/storage/storagetest"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout/pvefs"
	"etcpve/fixtures/mounted"
)

// dead is a type of storage whose server does not answer.
type dead struct{ storagetest.Memory }

func (*dead) Activate(context.Context, *storage.Config) error { return storage.ErrOffline }

func newCatalog(t *testing.T, cfg string) (storage.Catalog, *storagetest.Memory) {
	t.Helper()
	c := storage.Catalog{Tree: pvefs.At(mounted.Node(t, "n1")), Node: "n1", Locks: t.TempDir()}
	m := &storagetest.Memory{}
	c.Plugins = map[string]storage.Plugin{"lvmthin": m, "nfs": &dead{}}
	define(t, c, cfg)
	return c, m
}

func define(t *testing.T, c storage.Catalog, cfg string) {
	t.Helper()
	if err := c.Tree.Save(storage.File, []byte(cfg)); err != nil {
		t.Fatal(err)
	}
}

const thin = "dir: local\n\tpath /x\n\tdisable\n\nlvmthin: thin\n\tvgname v\n\tthinpool p\n\tcontent images,rootdir\n\n"

func TestAgentAppliesStorageCfg(t *testing.T) {
	c, m := newCatalog(t, thin+"nfs: nas\n\tpath /mnt/pve/nas\n\tserver s\n\texport /e\n")
	a := storage.NewAgent(storage.Options{Catalog: c, Log: slog.New(slog.DiscardHandler)})
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error)
	go func() { done <- a.Run(ctx) }()
	await := func(want string) {
		t.Helper()
		for deadline := time.Now().Add(2 * time.Minute); ; time.Sleep(10 * time.Millisecond) {
			text, _ := os.ReadFile(c.Tree.Path(".status", storage.File)) // "" while there is none
			if strings.Contains(string(text), want) {
				return
			}
			if time.Now().After(deadline) {
				t.Fatalf("no %q in\n%s", want, text)
			}
		}
	}
	await("storage nas: inactive\nstorage thin: active, total 1099511627776, used 0,")
	await("error: storage 'nas': storage is not online")
	define(t, c, "dir: local\n\tpath /x\n\tdisable\n\nlvmthin: thin\n\tvgname v\n\tthinpool p\n\tnodes n2\n")
	await("state: applied")
	cancel()
	if err := <-done; err != nil {
		t.Error(err)
	}
	if m.Active {
		t.Error("a storage of another node is active")
	}
}

func TestPlanTouchesOnlyWhatDiffers(t *testing.T) {
	a := storage.NewAgent(storage.Options{})
	one := &storage.Config{ID: "one", Values: map[string]string{"path": "/1"}}
	other := &storage.Config{ID: "one", Values: map[string]string{"path": "/2"}}
	wanted := func(c ...*storage.Config) storage.Wanted {
		w := storage.Wanted{Configs: map[string]*storage.Config{}}
		for _, c := range c {
			w.Configs[c.ID] = c
		}
		return w
	}
	for _, c := range []struct {
		wanted storage.Wanted
		seen   map[string]storage.Seen
		want   string
	}{
		{wanted(one), nil, "[activate storage one]"},
		{wanted(one), map[string]storage.Seen{"one": {Config: one}}, "[]"},
		{wanted(one), map[string]storage.Seen{"one": {Config: one, Err: storage.ErrOffline}}, "[activate storage one]"},
		{wanted(other), map[string]storage.Seen{"one": {Config: one}}, "[deactivate storage one activate storage one]"},
		{wanted(&storage.Config{ID: one.ID, Type: one.Type, Values: map[string]string{"content": "iso"}}),
			map[string]storage.Seen{"one": {Config: &storage.Config{ID: one.ID, Type: one.Type}}}, "[activate storage one]"},
		{wanted(), map[string]storage.Seen{"one": {Config: one}}, "[deactivate storage one]"},
	} {
		if got := fmt.Sprint(a.Plan(c.wanted, c.seen)); got != c.want {
			t.Errorf("%v %v: %s; want %s", c.wanted, c.seen, got, c.want)
		}
	}
}

func TestCatalog(t *testing.T) {
	c, _ := newCatalog(t, thin+"nfs: nas\n\tpath /mnt/pve/nas\n\tserver s\n\texport /e\n\tnodes n2\n\nfuture: odd\n\tx 1\n")
	if err := c.Tree.Save("nodes/n1/lxc/200.conf", nil); err != nil {
		t.Fatal(err)
	}
	for _, vmid := range []uint32{100, 200} {
		id, err := c.Alloc(t.Context(), "thin", storage.Request{VMID: vmid, Bytes: 1 << 20})
		if want := fmt.Sprintf("thin:vm-%d-disk-0", vmid); err != nil || id.String() != want {
			t.Fatalf("%s, %v", id, err)
		}
	}
	all, err := c.List(t.Context(), "thin", "", 0)
	if err != nil || len(all) != 2 || all[0].Content != storage.Images || all[1].Content != storage.Rootdir {
		t.Errorf("%+v, %v", all, err)
	}
	if path, err := c.Path("thin:vm-100-disk-0"); err != nil || path != "memory:thin/vm-100-disk-0" {
		t.Errorf("%s, %v", path, err)
	}
	if err := c.Free(t.Context(), "thin:vm-100-disk-0"); err != nil {
		t.Error(err)
	}
	for volume, want := range map[string]string{
		"none:vm-100-disk-0":  "storage 'none' does not exist",
		"local:100/a.raw":     "storage 'local' is disabled",
		"nas:100/a.raw":       "storage 'nas' is not available on node 'n1'",
		"odd:x":               "storage 'odd': type 'future' is not supported",
		"thin:vm-100-disk-0":  "no such volume 'vm-100-disk-0'",
		"thin:../../etc/x":    "unable to parse memory volume name '../../etc/x'",
		"not a volume at all": "unable to parse volume ID 'not a volume at all'",
	} {
		if err := c.Free(t.Context(), volume); err == nil || err.Error() != want {
			t.Errorf("%s: %v; want %s", volume, err, want)
		}
	}
}

// luns is a type of storage whose devices belong to no guest.
type luns struct{ storagetest.Memory }

func (*luns) List(_ context.Context, _ *storage.Config, q storage.Query) ([]storage.Info, error) {
	return []storage.Info{{Name: "0.0.1.scsi-b", Content: q.Content}, {Name: "0.0.0.scsi-A", Content: q.Content}}, nil
}

func TestDevicesForOtherStoragesAreListed(t *testing.T) {
	c, _ := newCatalog(t, "iscsi: san\n\tportal 192.0.2.1\n\ttarget iqn.x\n\tcontent none\n")
	c.Plugins["iscsi"] = &luns{}
	all, err := c.List(t.Context(), "san", "", 0)
	if err != nil || len(all) != 2 || all[0].Name != "0.0.0.scsi-A" || all[1].Content != storage.Images {
		t.Errorf("%+v, %v", all, err)
	}
}

func TestANewAgentTakesOverTheActiveStorages(t *testing.T) {
	c, _ := newCatalog(t, thin)
	o := storage.Options{Catalog: c, Log: slog.New(slog.DiscardHandler), Record: filepath.Join(t.TempDir(), "storages")}
	plan := func() (*storage.Agent, []storage.Action) {
		a := storage.NewAgent(o)
		wanted, e1 := a.Desired(view.Of(c.Tree), storage.File)
		seen, e2 := a.Observe(t.Context(), storage.File, wanted)
		if err := errors.Join(e1, e2); err != nil {
			t.Fatal(err)
		}
		return a, a.Plan(wanted, seen)
	}
	first, actions := plan()
	if err := first.Apply(t.Context(), storage.File, actions[0]); err != nil {
		t.Fatal(err)
	}
	if _, got := plan(); len(got) > 0 {
		t.Errorf("unchanged: got %v, want no action", got)
	}
	define(t, c, "dir: local\n\tpath /x\n\tdisable\n")
	if _, got := plan(); fmt.Sprint(got) != "[deactivate storage thin]" {
		t.Errorf("removed while no agent ran: got %v, want its deactivation", got)
	}
}
