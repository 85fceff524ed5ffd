package definitions_test

import (
	"cmp"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"etcpve/cfs/format"
	"etcpve/cfs/format/definitions"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/format/section"
	"etcpve/fixtures/generated"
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
}

func TestManualHasTheSettings(t *testing.T) {
	node := maps.Clone(definitions.Node)
	maps.DeleteFunc(node, func(key string, _ *schema.Property) bool { return strings.HasPrefix(key, "acmedomain") })
	node["acmedomain[0-5]"] = definitions.Node["acmedomain0"]
	generated.ManPart(t, "datacenter.cfg.5", "datacenter", generated.KeyList(definitions.Datacenter))
	generated.ManPart(t, "datacenter.cfg.5", "node", generated.KeyList(node))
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

// withOwnPage are the section files whose keys another page describes.
var withOwnPage = []string{"storage.cfg", "jobs.cfg", "domains.cfg", "status.cfg", "notifications.cfg", "remote-replication.cfg",
	"alerts.cfg", "mapping/pci.cfg", "mapping/usb.cfg", "mapping/directory.cfg"}

func TestManualHasTheSectionFiles(t *testing.T) {
	for _, f := range format.Files() {
		d := f.Sections
		if d == nil || f.Pattern == "priv/notifications.cfg" || f.Pattern == "ceph/cluster.cfg" {
			continue
		}
		text, all := ".Bl -tag -width Ds -compact\n", d.Base
		for _, name := range slices.Sorted(maps.Keys(d.Types)) {
			text += ".It Ic " + name + "\n" + keysOfType(d.Types[name]) + "\n"
			all = all.With(d.Types[name].Properties)
		}
		text += ".El\n"
		if !slices.Contains(withOwnPage, f.Pattern) {
			text += generated.KeyList(all)
		}
		generated.ManPart(t, "etcpve-section.5", f.Pattern, text)
	}
}

// keysOfType lists the required keys of a section type, and then its optional ones in brackets.
func keysOfType(kind *section.Type) string {
	options := map[string]section.Option{}
	for key, rule := range kind.Properties {
		options[key] = section.Option{Optional: rule.Optional}
	}
	maps.Copy(options, kind.Options)
	var required, optional []string
	for _, key := range slices.Sorted(maps.Keys(options)) {
		option := options[key]
		if option.Fixed {
			key += "!"
		}
		if option.Optional {
			optional = append(optional, key)
		} else {
			required = append(required, key)
		}
	}
	if optional != nil {
		required = append(required, "["+strings.Join(optional, " ")+"]")
	}
	return cmp.Or(strings.Join(required, " "), "no keys")
}
