package mount

import (
	"os"
	"slices"
	"testing"

	"etcpve/cfs/command"
	"etcpve/cfs/format/inventoryfile"
	"etcpve/cfs/format/rules/trash"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout"
)

func (r *rig) guestID(vmid uint32) string {
	return trash.Bin{View: view.New(r.tree.FS())}.GuestID(vmid)
}

func TestAGuestGetsItsIDWithItsFile(t *testing.T) {
	r := newRig(t)
	r.mkdirs(inventoryfile.Dir)
	var seen []string
	for i, script := range []string{
		"echo 'name: a' >$f",
		"set -C; echo 'name: a' >$f",
		"echo 'name: a' >$f.tmp.1; mv $f.tmp.1 $f",
		"echo 'name: a' >draft; mv draft $f; test ! -e draft",
		"mkdir .tx/t; echo 'name: a' >.tx/t/$f; mv .tx/t .tx/t.commit",
	} {
		vmid := uint32(100 + i)
		path := layout.Guest{VMID: vmid, Node: "n1", Kind: layout.QEMU}.Path()
		r.mu.Lock()
		r.onCommit = func(*command.Command) {
			if _, exists := r.tree.Lookup(path); exists && r.guestID(vmid) == "" {
				t.Errorf("%s: a commit has left the guest without an ID", script)
			}
		}
		r.mu.Unlock()
		r.sh("f=" + path + "; " + script + "; echo 'cores: 2' >>$f")
		r.holds(path, "name: a\ncores: 2\n")
		if id := r.guestID(vmid); id == "" || slices.Contains(seen, id) {
			t.Errorf("%s: got the ID %q, want a new one beside %q", script, id, seen)
		}
		seen = append(seen, r.guestID(vmid))
		eventually(t, "the record is in the mount", func() bool { _, err := os.Stat(r.path(inventoryfile.Path(vmid))); return err == nil })
	}
}

func TestAnIDIsKeptByItsGuestAndNotByItsVMID(t *testing.T) {
	r := newRig(t)
	r.mkdirs(inventoryfile.Dir)
	r.write(trashedPath, trashedVM)
	id := r.guestID(100)
	r.sh("rm " + trashedPath)
	if r.write(trashedPath, trashedVM); r.guestID(100) != id {
		t.Errorf("the guest has returned with the ID %q, want %q", r.guestID(100), id)
	}
	r.sh("rm " + trashedPath)
	if r.write(trashedPath, "name: other\nscsi0: sh:8\nsmbios1: uuid=5b6f3c1e-0000-4000-8000-000000000002\n"); r.guestID(100) == id || r.guestID(100) == "" {
		t.Errorf("the next guest has the ID %q, want another than %q", r.guestID(100), id)
	}
}
