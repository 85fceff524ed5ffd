package inventory

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/rules/owned"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout"
	"etcpve/cfs/layout/pvefs"
)

// formatOne is a record as the releases before format 2 wrote it.
const formatOne = `{"serial": 4, "volumes": {"a:100/vm-100-disk-0.raw": {"listed": 1024, "bytes": 1024, "current": true}},
	"drives": {"scsi0": "a:100/vm-100-disk-0.raw"}, "made": {"scsi0 a": "a:100/vm-100-disk-0.raw"}, "identity": {"net0": "BC:24:11:00:00:01"}}`

func TestTheIdentityOfAGuest(t *testing.T) {
	tree := pvefs.At(t.TempDir())
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	path := tree.Path(Path(100))
	updated := func() Record {
		t.Helper()
		must(Update(t.Context(), tree, 100, func(*Record) {}))
		r, err := Load(tree, 100)
		must(err)
		return r
	}
	must(os.MkdirAll(filepath.Dir(path), 0o700))
	must(os.WriteFile(path, []byte(formatOne), 0o600))
	first, want := updated(), Parse([]byte(formatOne))
	want.Format, want.Serial, want.Identity["guest"] = 2, 5, first.ID()
	if first.ID() == "" || string(first.encode()) != string(want.encode()) {
		t.Errorf("format 1 became %s, want an ID in %s", first.encode(), want.encode())
	}

	var olderRelease struct { // it drops the keys that it does not know
		Serial   uint64            `json:"serial"`
		Identity map[string]string `json:"identity"`
	}
	must(json.Unmarshal(first.encode(), &olderRelease))
	text, err := json.Marshal(olderRelease)
	must(err)
	must(os.WriteFile(path, text, 0o600))
	if got := updated().ID(); got != first.ID() {
		t.Errorf("after an older release has rewritten the record, the ID is %q, want %q", got, first.ID())
	}

	must(Forget(t.Context(), tree, 100))
	if got := updated().ID(); got == "" || got == first.ID() {
		t.Errorf("the next guest with the VMID has the ID %q, want a new one", got)
	}

	must(os.WriteFile(path, []byte(`{"format": 3, "serial": 9}`), 0o600))
	if err := Update(t.Context(), tree, 100, func(*Record) {}); err == nil || !strings.Contains(err.Error(), "newer release") {
		t.Errorf("a record in format 3: got %v, want a refusal", err)
	}
}

func TestAReplacementIsKnownBeforeTheSaveAndAfterRenumbering(t *testing.T) {
	const old, moved = "sa:100/vm-100-disk-0.raw", "sb:100/vm-100-disk-0.raw"
	summary := func(text string) Summary {
		c, _ := guest.Parse(layout.QEMU, 100, text)
		return Summarize(c)
	}
	tree := pvefs.At(t.TempDir())
	if err := AnnounceEdit(t.Context(), tree, 100, summary("scsi0: "+old+"\n"), summary("scsi0: "+moved+"\nunused0: "+old+"\n")); err != nil {
		t.Fatal(err)
	}
	earlier, err := Load(tree, 100)
	if err != nil || earlier.Replaced[old] != moved || earlier.Reattached != nil {
		t.Fatalf("got %+v and %v, want %s as the successor", earlier.Facts, err, moved)
	}
	r := Parse(nil)
	r.Inherit(earlier, map[string]string{old: "sa:101/vm-101-disk-0.raw", moved: "sb:101/vm-101-disk-0.raw"})
	if got := r.Replaced["sa:101/vm-101-disk-0.raw"]; got != "sb:101/vm-101-disk-0.raw" {
		t.Errorf("got the successor %q after renumbering, want the renamed volume", got)
	}
}

func TestACopyFromBeforeARestoreSwapsNoDisks(t *testing.T) {
	const before = "sata0: sa:100/vm-100-disk-0.raw\nscsi0: sa:100/vm-100-disk-1.raw\n"
	for _, after := range []string{
		"sata0: sa:100/vm-100-disk-1.raw\nscsi0: sa:100/vm-100-disk-0.raw\n",
		"sata0: sa:100/vm-100-disk-1.raw\nscsi0: sa:100/vm-100-disk-2.raw\n",
		"sata0: sb:100/vm-100-disk-1.raw\nscsi0: sb:100/vm-100-disk-0.raw\n",
	} {
		tree := pvefs.At(t.TempDir())
		archived, _ := guest.Parse(layout.QEMU, 100, before)
		restored, _ := guest.Parse(layout.QEMU, 100, after)
		note := func(r *Record) { r.NoteRestore(guest.Volumes(layout.QEMU, archived.Main), restored, "") }
		if err := NoteEdit(t.Context(), tree, 100, Summary{lock: "create"}, Summarize(restored), note); err != nil {
			t.Fatal(err)
		}
		if got, _ := (owned.Tree{View: view.Of(tree)}).Keep("nodes/n1/qemu-server/100.conf", after, before); got != after {
			t.Errorf("the copy is saved as %q, want %q", got, after)
		}
	}
}

func TestARequestFollowsTheConversionOfItsDisk(t *testing.T) {
	const disk = "efidisk0: sa:100/vm-100-disk-0.raw"
	tree, before := pvefs.At(t.TempDir()), Summary{}
	for _, text := range []string{disk + ",efitype=2m\n", disk + ",efitype=4m\n"} {
		c, _ := guest.Parse(layout.QEMU, 100, text)
		if err := NoteEdit(t.Context(), tree, 100, before, Summarize(c)); err != nil {
			t.Fatal(err)
		}
		before = Summarize(c)
	}
	if r, _ := Load(tree, 100); r.Earlier("efidisk0", "sa")[0] != "sa:100/vm-100-disk-0.raw,efitype=4m" {
		t.Errorf("got %q, want the disk with efitype=4m first", r.Earlier("efidisk0", "sa"))
	}
}
