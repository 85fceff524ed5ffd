package inventory

import (
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/rules/owned"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout"
	"etcpve/cfs/layout/pvefs"
)

// These tests check the rule of package owned against the records that tasks really write.

const (
	firstVersion = "memory: 32\nscsi0: sa:100/vm-100-disk-0.raw\nvmgenid: 00000000-7d52-4c6e-9a55-0c5f1f6c2a11\n"
	moved        = "scsi0: sb:100/vm-100-disk-0.raw\n"
	snapshot     = "\n[s1]\nmemory: 32\nscsi0: sa:100/vm-100-disk-0.raw\nsnaptime: 1\n"
	savedMemory  = "running-nets-host-mtu: net0=1500\nrunningcpu: kvm64\nrunningmachine: pc-i440fx-9.0\nvmstate: sa:100/vm-100-state-suspend.raw\n"
	memoryKeys   = "running-nets-host-mtu runningcpu runningmachine vmstate"
)

// keyGroups are the keys that the rule looks at, with the section of the snapshot. Only those in one group are related.
var keyGroups = []string{"lock " + memoryKeys, "parent [s1]", "scsi0 unused0", "template", "vmgenid"}

// An event is what tasks have done to a guest.
type event struct {
	edits []string // the lines that each version of the file has beside or in place of those of firstVersion
	stays string   // the keys that stay if a save omits them
	ended string   // the keys that do not get an earlier value back
}

var events = map[string]event{
	"a snapshot":         {[]string{"lock: snapshot\n" + snapshot + "snapstate: prepare\n", "parent: s1\n" + snapshot}, "parent [s1]", "lock [s1]"},
	"a deleted snapshot": {[]string{"parent: s1\n" + snapshot, "lock: snapshot-delete\nparent: s1\n" + snapshot + "snapstate: delete\n", ""}, "", "lock parent [s1]"},
	"a crashed deletion": {[]string{"parent: s1\n" + snapshot, "lock: snapshot-delete\n" + snapshot + "snapstate: delete\n"}, "", ""},
	"a rollback":         {[]string{"parent: s1\n" + snapshot, "parent: s1\nvmgenid: 11111111-7d52-4c6e-9a55-0c5f1f6c2a11\n" + snapshot}, "parent [s1]", "vmgenid"},
	"a backup":           {[]string{"lock: backup\n", ""}, "", "lock"},
	"a crashed backup":   {[]string{"lock: backup\n"}, "", ""},
	"a move":             {[]string{moved}, "", "scsi0"},
	"a reused name":      {[]string{moved, moved + "scsi1: sa:100/vm-100-disk-0.raw\n"}, "", ""},
	"a migration":        {[]string{"parent: s1\n" + snapshot, moved + "parent: s1\n" + strings.Replace(snapshot, "sa:", "sb:", 1)}, "parent [s1]", "[s1] scsi0"},
	"a template":         {[]string{"template: 1\n", "scsi0: sa:100/base-100-disk-0.raw\ntemplate: 1\n"}, "template", "scsi0"},
	"a mere flag":        {[]string{"template: 1\n"}, "", ""},
	"a hibernation":      {[]string{"lock: suspending\n" + savedMemory, "lock: suspended\n" + savedMemory}, "lock " + memoryKeys, "lock"},
	"a resumption":       {[]string{"lock: suspended\n" + savedMemory, ""}, "", "lock vmstate"},
}

// A past is the versions of a guest's file, and a tree with its record.
type past struct {
	versions []*guest.Config
	tree     owned.Tree
}

func parseVM(text string) *guest.Config {
	c, _ := guest.Parse(layout.QEMU, 100, text)
	return c
}

func (e event) play(t *testing.T) past {
	dir := t.TempDir()
	p := past{[]*guest.Config{parseVM(firstVersion)}, owned.Tree{View: view.Of(pvefs.At(dir))}}
	for _, lines := range e.edits {
		next := parseVM(firstVersion + lines) // the last line of a key counts
		if err := NoteEdit(t.Context(), pvefs.At(dir), 100, Summarize(p.present()), Summarize(next)); err != nil {
			t.Fatal(err)
		}
		p.versions = append(p.versions, next)
	}
	return p
}

func (p past) present() *guest.Config { return p.versions[len(p.versions)-1] }

func (p past) save(text string) (*guest.Config, []owned.Kept) {
	result, kept := p.tree.Keep("nodes/n1/qemu-server/100.conf", p.present().Text(), text)
	return parseVM(result), kept
}

func valueOf(c *guest.Config, key string) string {
	if key != "[s1]" {
		return c.Main.Get(key)
	}
	_, section, _ := strings.Cut(c.Text(), key)
	return section
}

// withValueOf returns a configuration with one key as another one has it.
func withValueOf(c, other *guest.Config, key string) *guest.Config {
	c = c.Clone()
	if key == "[s1]" {
		c.Snapshots = other.Clone().Snapshots
	} else if c.Main.Delete(key); other.Main.Has(key) {
		c.Main.Set(key, other.Main.Get(key))
	}
	return c
}

func TestEachKeyAfterEachEvent(t *testing.T) {
	keys := strings.Fields(strings.Join(keyGroups, " "))
	for key, p := range guest.Keys(layout.QEMU) {
		if p.ProductOwned && !slices.Contains(keys, key) {
			t.Errorf("the product's key %s is not in keyGroups", key)
		}
	}
	for name, e := range events {
		p := e.play(t)
		for _, key := range keys {
			for _, other := range append([]*guest.Config{parseVM("")}, p.versions...) {
				saved, overruled := withValueOf(p.present(), other, key), e.ended
				if valueOf(saved, key) == "" {
					overruled = e.stays
				}
				want := saved
				if slices.Contains(strings.Fields(overruled), key) {
					want = p.present()
				}
				got, kept := p.save(saved.Text())
				if got.Text() != want.Text() {
					t.Errorf("after %s, %s was saved as %q: got %q, want %q", name, key, valueOf(saved, key), got.Text(), want.Text())
				}
				isWarned := slices.ContainsFunc(kept, func(k owned.Kept) bool { return strings.Contains(k.Text, "'etcpve edit 100'") })
				if isWarned != (want.Text() != saved.Text()) {
					t.Errorf("after %s, %s was saved as %q: got the warnings %v, want one only for a kept key", name, key, valueOf(saved, key), kept)
				}
			}
		}
	}
}

func TestAnUnrelatedKeyNeverChangesTheResultForAnother(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	settings := []string{"", "cores: 2\n", "name: other\n", "#a note\n", "net0: virtio=BC:24:11:00:00:01\n", "scsi5: sa:8\n", "ide2: none,media=cdrom\n"}
	for _, name := range slices.Sorted(maps.Keys(events)) {
		p := events[name].play(t)
		sources := append([]*guest.Config{parseVM(""), p.present(), p.present()}, p.versions...)
		vary := func(c *guest.Config, group string) *guest.Config {
			for key := range strings.FieldsSeq(group) {
				c = withValueOf(c, sources[random.IntN(len(sources))], key)
			}
			return c
		}
		for range 150 {
			first, group := vary(p.present(), strings.Join(keyGroups, " ")), slices.Concat(keyGroups, []string{""})[random.IntN(len(keyGroups)+1)]
			setting := settings[random.IntN(len(settings))]
			second := setting + vary(first, group).Text()
			want, _ := p.save(first.Text())
			got, _ := p.save(second)
			for key := range strings.FieldsSeq(strings.Replace(strings.Join(keyGroups, " "), group, "", 1)) {
				if valueOf(got, key) != valueOf(want, key) {
					t.Fatalf("after %s: %s is %q after saving %q, but %q after saving %q", name, key, valueOf(want, key), first.Text(), valueOf(got, key), second)
				}
			}
			if !strings.Contains(got.Text(), setting) {
				t.Fatalf("after %s: saving %q gives %q, want it to have %q", name, second, got.Text(), setting)
			}
		}
	}
}
