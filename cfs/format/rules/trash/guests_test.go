package trash

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"etcpve/cfs/format/holding"
	"etcpve/cfs/format/inventoryfile"
	"etcpve/cfs/layout"
	"etcpve/cfs/layout/pvefs"
)

func TestAnEntryListsVolumesThatHaveLeftALockedFile(t *testing.T) {
	tree, g := pvefs.At(t.TempDir()), layout.Guest{VMID: 100, Node: "n1", Kind: layout.QEMU}
	if Dir(t.Context(), tree).NeedsEntry(g, []byte("lock: create\n")) {
		t.Error("a file that only reserves its VMID needs an entry")
	}
	const record = `{"serial": 1, "volumes": {"local:100/vm-100-disk-0.raw": {"current": true}, "local:101/vm-101-disk-0.raw": {}}}`
	path := tree.Path(inventoryfile.Path(100))
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(record), 0o600); err != nil {
		t.Fatal(err)
	}
	bin := Dir(t.Context(), tree)
	if undone, destroyed := bin.NeedsEntry(g, []byte("lock: create\n")), bin.NeedsEntry(g, []byte("lock: destroyed\n")); !undone || destroyed {
		t.Errorf("an entry is needed after an undo: %t, after a destroy: %t; want true, false", undone, destroyed)
	}
	e, err := bin.Keep(g, []byte("lock: migrate\nscsi1: local:100/vm-100-disk-1.raw\n"), Author{Name: "root@pam", Time: time.Now()})
	if want := []string{"local:100/vm-100-disk-0.raw", "local:100/vm-100-disk-1.raw"}; err != nil || !slices.Equal(e.Volumes, want) {
		t.Errorf("got %q, %v, want %q", e.Volumes, err, want)
	}
}

func TestAnEntryNamesTheNodeThatHasTheVolumes(t *testing.T) {
	tree, moved := pvefs.At(t.TempDir()), layout.Guest{VMID: 100, Node: "n2", Kind: layout.QEMU}
	bin := Dir(t.Context(), tree)
	held := holding.Record{Node: "n1", Kind: layout.QEMU, State: holding.Stopped}
	err := errors.Join(bin.Files.MakeDir(holding.Dir), bin.replace(holding.Path(100), held.Format(nil)),
		bin.replace("storage.cfg", []byte("dir: own\n\tpath /own\n\nnfs: nas\n\tserver nas\n\texport /x\n")))
	if err != nil {
		t.Fatal(err)
	}
	for storage, want := range map[string]string{"own": "n1", "nas": "n2"} {
		e, err := bin.Keep(moved, []byte("scsi0: "+storage+":100/vm-100-disk-0.raw\n"), Author{Name: "root@pam", Time: time.Now()})
		if err != nil || e.Node != want {
			t.Errorf("with a volume on %s: got node %s, %v, want %s", storage, e.Node, err, want)
		}
	}
	if holders, err := bin.Holding("own:100/vm-100-disk-0.raw", "n1"); err != nil || len(holders) != 1 {
		t.Errorf("got %v, %v, want one entry that protects the volume on n1", holders, err)
	}
}
