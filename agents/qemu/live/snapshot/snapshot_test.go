package snapshot

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"etcpve/agents/kit/host"
	"etcpve/agents/storage"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/layout"
	"etcpve/cfs/layout/pvefs"
	"etcpve/fixtures/guestlist"
	"etcpve/plugins/storage/dir"
)

// The repair of an interrupted snapshot repeats the removal, and must end.
func TestASavedStateCanBeRemovedTwice(t *testing.T) {
	root := t.TempDir()
	file := filepath.Join(root, "one/images/100/vm-100-state-work.raw")
	if err := errors.Join(os.MkdirAll(filepath.Dir(file), 0o700), os.WriteFile(file, nil, 0o600),
		os.WriteFile(filepath.Join(root, storage.File), []byte("dir: one\n\tpath "+root+"/one\n\tcontent images\n"), 0o600)); err != nil {
		t.Fatal(err)
	}
	d := &Driver{Say: t.Logf}
	d.Catalog = storage.Catalog{Tree: pvefs.At(root), Node: "n1", Run: host.System{}, Locks: filepath.Join(root, "locks"),
		Plugins: map[string]storage.Plugin{"dir": dir.Plugin{Run: host.System{}}}}
	guestlist.WriteSingleNode(t, d.Catalog.Tree)
	for attempt := 1; attempt <= 2; attempt++ {
		if err := (memory{d}).Remove(t.Context(), 100, "one:100/vm-100-state-work.raw"); err != nil {
			t.Errorf("attempt %d: %v", attempt, err)
		}
		if _, err := os.Stat(file); !errors.Is(err, os.ErrNotExist) {
			t.Errorf("after attempt %d: got %v, want the file removed", attempt, err)
		}
	}
	if err := (memory{d}).Remove(t.Context(), 100, "unknown:100/vm-100-state-work.raw"); err == nil {
		t.Error("a state on an unknown storage counts as removed, want an error")
	}
}

func TestSavedMemoryGoesToAStorageThatAllowsIt(t *testing.T) {
	for _, c := range []struct{ local, config, want string }{
		{"iso", "scsi0: disks:100/a.raw\nscsi1: both:100/b.raw\n", "both/images/100/vm-100-state-work.raw"},
		{"iso", "scsi0: disks:100/a.raw\nvmstatestorage: states\n", "states/images/100/vm-100-state-work.raw"},
		{"images", "scsi0: disks:100/a.raw\n", "local/images/100/vm-100-state-work.raw"},
		{"iso", "scsi0: disks:100/a.raw\n", "set vmstatestorage"},
		{"images", "vmstatestorage: disks\n", "storage 'disks' does not support content-type 'vm-state'"},
	} {
		root, storages := t.TempDir(), ""
		for id, content := range map[string]string{"local": c.local, "disks": "vm-vol", "states": "vm-state", "both": "images"} {
			storages += fmt.Sprintf("dir: %s\n\tpath %s/%[1]s\n\tcontent %[3]s\n\n", id, root, content)
		}
		if err := os.WriteFile(filepath.Join(root, storage.File), []byte(storages), 0o600); err != nil {
			t.Fatal(err)
		}
		catalog := storage.Catalog{Tree: pvefs.At(root), Node: "n1", Run: host.System{}, Locks: filepath.Join(root, "locks"),
			Plugins: map[string]storage.Plugin{"dir": dir.Plugin{Run: host.System{}}}}
		alloc := func(ctx context.Context, id string, r storage.Request) (string, error) {
			made, err := catalog.Alloc(ctx, id, r)
			return made.String(), err
		}
		config, _ := guest.Parse(layout.QEMU, 100, "memory: 16\n"+c.config)
		volume, err := AllocState(t.Context(), catalog, alloc, config, "work")
		_, missing := os.Stat(filepath.Join(root, c.want))
		if missing != nil && !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("%q: got %s, %v; want %s", c.config, volume, err, c.want)
		}
	}
}
