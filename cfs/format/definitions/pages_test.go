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
	var listed []string
	for line := range strings.Lines(page(t, "storage.cfg.5")) {
		if keys, isItem := strings.CutPrefix(line, ".It Ic "); isItem {
			for item := range strings.SplitSeq(keys, " , ") {
				listed = append(listed, strings.Fields(item)[0])
			}
		}
	}
	for key := range definitions.Storage.Base {
		if !slices.Contains(listed, key) {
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
	texts := page(t, "vzdump.1") + page(t, "jobs.cfg.5")
	for key := range definitions.Jobs.Types["vzdump"].Options {
		named := false
		for line := range strings.Lines(texts) {
			macro, words, _ := strings.Cut(strings.TrimSpace(line), "Ic ")
			named = named || strings.HasPrefix(macro, ".") && slices.Contains(strings.Fields(words), key)
		}
		if !named {
			t.Errorf("neither vzdump(1) nor jobs.cfg(5) has the key %s", key)
		}
	}
}

// withOwnPage are the section files whose keys another page describes.
var withOwnPage = []string{"storage.cfg", "jobs.cfg", "domains.cfg", "status.cfg", "notifications.cfg",
	"alerts.cfg", "mapping/pci.cfg", "mapping/usb.cfg", "mapping/directory.cfg"}

// keyPages has the section files whose generated list of keys is on another page than etcpve-section(5).
var keyPages = map[string]string{"replication.cfg": "pvesr.1", "remote-replication.cfg": "etcpve-remote-replication.7", "multipath.cfg": "etcpve-san.7"}

func TestManualHasTheSectionFiles(t *testing.T) {
	for _, f := range format.Files() {
		d := f.Sections
		if d == nil || f.Pattern == "priv/notifications.cfg" || f.Pattern == "ceph/cluster.cfg" {
			continue
		}
		all := d.Base
		for _, kind := range d.Types {
			all = all.With(kind.Properties)
		}
		isListedHere := keyPages[f.Pattern] == "" && !slices.Contains(withOwnPage, f.Pattern)
		text := ".Bl -tag -width Ds -compact\n"
		for _, name := range slices.Sorted(maps.Keys(d.Types)) {
			required, optional := keysOfType(d.Types[name])
			if isListedHere && len(optional) > 1 && len(required)+len(optional) == len(all) {
				optional = []string{"..."}
			}
			text += ".It Ic " + name + "\n" + joinKeys(required, optional) + "\n"
		}
		text += ".El\n"
		if other := keyPages[f.Pattern]; other != "" {
			generated.ManPart(t, other, f.Pattern, generated.KeyList(all))
		} else if isListedHere {
			text += generated.KeyList(all)
		}
		generated.ManPart(t, "etcpve-section.5", f.Pattern, text)
	}
}

// keysOfType returns the keys of a section type; fixed ones end with an exclamation mark.
func keysOfType(kind *section.Type) (required, optional []string) {
	options := map[string]section.Option{}
	for key, rule := range kind.Properties {
		options[key] = section.Option{Optional: rule.Optional}
	}
	maps.Copy(options, kind.Options)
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
	return required, optional
}

func joinKeys(required, optional []string) string {
	if optional != nil {
		required = append(required, "["+strings.Join(optional, " ")+"]")
	}
	return cmp.Or(strings.Join(required, " "), "no keys")
}
