package tracker

import (
	"errors"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"etcpve/agents/kit/guests/inventory"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/inventoryfile"
	"etcpve/cfs/format/rules/owned"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout"
)

func TestAKeptKeyGetsTheSavedValueOnlyIfItsDataIsGone(t *testing.T) {
	const hibernated = "lock: suspended\nrunningcpu: kvm64\nscsi0: DISK\nvmstate: "
	spell := strings.NewReplacer("DISK", "one:100/vm-100-disk-0.raw", "OTHER", "one:100/vm-100-disk-1.raw", "GONE", "one:100/base-100-disk-0.raw",
		"EMPTY", "empty:100/base-100-disk-0.raw", "REMOVED", "removed:100/base-100-disk-0.raw").Replace
	for name, c := range map[string]struct{ present, successor, saved, later, want string }{
		"a successor that is gone":     {present: "scsi0: GONE\n", successor: "GONE", saved: "scsi0: DISK\n", want: "scsi0: DISK\n"},
		"a successor that exists":      {present: "scsi0: OTHER\n", successor: "OTHER", saved: "scsi0: DISK\n"},
		"an empty storage":             {present: "scsi0: EMPTY\nunused0: DISK\n", successor: "EMPTY", saved: "scsi0: DISK\nunused0: DISK\n"},
		"a volume that was moved back": {present: "scsi0: EMPTY\n", successor: "EMPTY", saved: "scsi0: DISK\n", want: "scsi0: DISK\n"},
		"a removed storage":            {present: "scsi0: REMOVED\n", successor: "REMOVED", saved: "scsi0: DISK\n"},
		"a key that has changed":       {present: "scsi0: GONE\n", successor: "GONE", saved: "scsi0: DISK\n", later: "scsi0: OTHER\n", want: "scsi0: OTHER\n"},
		"a base volume renamed back":   {present: "scsi0: GONE\ntemplate: 1\n", successor: "GONE", saved: "scsi0: DISK\n", want: "scsi0: DISK\n"},
		"a template on empty storage":  {present: "scsi0: EMPTY\ntemplate: 1\n", saved: "scsi0: EMPTY\n"},
		"saved memory that is gone":    {present: hibernated + "GONE\n", saved: "scsi0: DISK\n", want: "scsi0: DISK\n"},
		"saved memory taken out":       {present: hibernated + "OTHER\n", saved: "scsi0: DISK\n", later: "runningcpu: kvm64\nscsi0: DISK\n", want: "scsi0: DISK\n"},
		"base volumes taken out":       {present: "scsi0: EMPTY\ntemplate: 1\n", saved: "scsi0: EMPTY\n", later: "scsi0: DISK\ntemplate: 1\n", want: "scsi0: DISK\n"},
		"saved memory that exists":     {present: hibernated + "OTHER\n", saved: "scsi0: DISK\n"},
		"a snapshot that is gone":      {present: "cores: 1\nparent: s1\n\n[s1]\nscsi0: GONE\nsnaptime: 1\n", saved: "cores: 1\n", want: "cores: 1\n"},
		"a snapshot of a missing disk": {present: "parent: s1\nscsi0: GONE\n\n[s1]\nscsi0: GONE\nsnaptime: 1\n", saved: "scsi0: GONE\n"},
		"a template's missing disk":    {present: "scsi0: GONE\ntemplate: 1\n", saved: "scsi0: GONE\n"},
		"its memory is left":           {present: "cores: 1\nparent: s1\n\n[s1]\nscsi0: GONE\nsnaptime: 1\nvmstate: OTHER\n", saved: "cores: 1\n"},
		"a snapshot on empty storage":  {present: "cores: 1\nparent: s1\n\n[s1]\nscsi0: EMPTY\nsnaptime: 1\n", saved: "cores: 1\n"},
	} {
		t.Run(name, func(t *testing.T) {
			tr := newTracker(t)
			tree, path := tr.Files.Tree, tr.Files.Path(100)
			storages, _ := view.Of(tree).Text("storage.cfg")
			write(t, tree.Path("storage.cfg"), storages+"\ndir: empty\n\tpath "+t.TempDir()+"\n")
			change := func(edit func(*inventory.Record)) {
				if err := inventory.Update(t.Context(), tree, 100, edit); err != nil {
					t.Fatal(err)
				}
			}
			change(func(r *inventory.Record) { r.Replaced[spell("DISK")] = spell(c.successor) })
			text, kept := owned.Tree{View: view.Of(tree)}.Keep(path, spell(c.present), spell(c.saved))
			if text != spell(c.present) {
				t.Fatalf("the save gives %q, want the present file", text)
			}
			change(func(r *inventory.Record) { r.Kept = inventoryfile.MergeKept(nil, kept, nil, time.Now()) })
			if c.later != "" {
				text = spell(c.later)
			}
			write(t, tree.Path(path), text)
			if err := tr.Update(t.Context(), 100); err != nil {
				t.Fatal(err)
			}
			got, _ := view.Of(tree).Text(path)
			now, _ := guest.Parse(layout.QEMU, 100, got)
			r, _ := inventory.Load(tree, 100)
			warns := slices.ContainsFunc(r.Kept, func(k inventoryfile.Kept) bool { return k.IsCurrent(now, time.Now()) })
			isKept := c.want == ""
			if isKept {
				c.want = c.present
			}
			if got != spell(c.want) || warns != isKept || HasKeysToCheck(now, r) {
				t.Errorf("got %q with %+v, want %q, and checked warnings only for kept keys", got, r.Kept, spell(c.want))
			}
		})
	}
}

func TestTheDataOfAKeptKeyIsLookedForAgain(t *testing.T) {
	const saved, state = "scsi0: one:100/vm-100-disk-0.raw\n", "one:100/vm-100-disk-1.raw"
	for trigger, later := range map[string]func(*inventory.Record, *guest.Config){
		"a save": func(r *inventory.Record, c *guest.Config) {
			r.Kept = inventoryfile.MergeKept(r.Kept, nil, c, time.Now())
		},
		"time": func(r *inventory.Record, _ *guest.Config) {
			for i := range r.Kept {
				r.Kept[i].Time -= 10
				r.Kept[i].Checked -= 10
			}
		},
	} {
		tr := newTracker(t)
		tree, path := tr.Files.Tree, tr.Files.Path(100)
		text, kept := owned.Tree{View: view.Of(tree)}.Keep(path, "lock: suspended\n"+saved+"vmstate: "+state+"\n", saved)
		c, _ := guest.Parse(layout.QEMU, 100, text)
		write(t, tree.Path(path), text)
		updateAfter := func(edit func(*inventory.Record)) string {
			if err := errors.Join(inventory.Update(t.Context(), tree, 100, edit), tr.Update(t.Context(), 100)); err != nil {
				t.Fatal(err)
			}
			got, _ := view.Of(tree).Text(path)
			return got
		}
		if got := updateAfter(func(r *inventory.Record) { r.Kept = inventoryfile.MergeKept(nil, kept, nil, time.Now()) }); got != text {
			t.Fatalf("got %q while the saved memory exists, want %q", got, text)
		}
		file, err := tr.Catalog.Path(state)
		if err := errors.Join(err, os.Remove(file)); err != nil {
			t.Fatal(err)
		}
		if got := updateAfter(func(r *inventory.Record) { later(r, c) }); got != saved {
			t.Errorf("after %s: got %q, want the saved text", trigger, got)
		}
	}
}
