package snapshot

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"etcpve/agents/kit/host"
	"etcpve/agents/storage"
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
	d.Catalog = storage.Catalog{Tree: root, Node: "n1", Run: host.System{}, Locks: filepath.Join(root, "locks"),
		Plugins: map[string]storage.Plugin{"dir": dir.Plugin{Run: host.System{}}}}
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
