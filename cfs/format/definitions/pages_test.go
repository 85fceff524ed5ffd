package definitions_test

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"etcpve/cfs/format"
	"etcpve/cfs/format/definitions"
)

// page returns a man page of the project.
func page(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join("..", "..", "..", "man", name))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func TestPagesNameEveryKey(t *testing.T) {
	storage := page(t, "storage.cfg.5")
	for key := range definitions.Storage.Base {
		if !strings.Contains(storage, "\n.It Ic "+key+" ") {
			t.Errorf("storage.cfg(5) lacks the key %s", key)
		}
	}
	datacenter := page(t, "datacenter.cfg.5")
	for key := range definitions.Datacenter {
		if !strings.Contains(datacenter, "\n.It Ic "+key+" : ") {
			t.Errorf("datacenter.cfg(5) lacks the key %s", key)
		}
	}
	for key := range definitions.Node {
		if !strings.Contains(datacenter, "\n.It Ic "+strings.TrimRight(key, "012345")) {
			t.Errorf("datacenter.cfg(5) lacks the key %s", key)
		}
	}
}

func TestPagesNameEveryKeyOfBackups(t *testing.T) {
	texts := page(t, "vzdump.conf.5") + page(t, "jobs.cfg.5")
	for key := range definitions.Jobs.Types["vzdump"].Options {
		named := false
		for line := range strings.Lines(texts) {
			macro, words, _ := strings.Cut(strings.TrimSpace(line), "Ic ")
			named = named || strings.HasPrefix(macro, ".") && slices.Contains(strings.Fields(words), key)
		}
		if !named {
			t.Errorf("neither vzdump.conf(5) nor jobs.cfg(5) has the key %s", key)
		}
	}
}

func TestPagesNameEveryFileAndType(t *testing.T) {
	text := page(t, "etcpve-section.5")
	for _, f := range format.Files() {
		path, d := f.Pattern, f.Sections
		if d == nil {
			continue
		}
		if path != "priv/notifications.cfg" && !strings.Contains(text, "\n.Ss "+path+"\n") {
			t.Errorf("etcpve-section(5) lacks the file %s", path)
		}
		for kind, typ := range d.Types {
			if !strings.Contains(text, "\n.It Ic "+kind+"\n") {
				t.Errorf("etcpve-section(5) lacks the type %s of %s", kind, path)
			}
			for key := range typ.Options {
				if !strings.Contains(text, key) {
					t.Errorf("etcpve-section(5) lacks the key %s of %s", key, path)
				}
			}
		}
	}
}
