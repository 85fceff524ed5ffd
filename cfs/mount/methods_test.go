package mount

import (
	"errors"
	"os"
	"strings"
	"testing"

	"etcpve/cfs/layout/pvefs"
)

func TestInAFullTreeOnlyTogetherSavesFileByFile(t *testing.T) {
	r := newRig(t)
	r.write("shrinks", "long")
	r.fillBytes()
	edit := func(tree pvefs.Tree) error {
		return errors.Join(tree.Save("shrinks", []byte("x")), tree.Save("grows", []byte("much too long")))
	}
	if err := pvefs.At(r.dir).Atomically(t.Context(), "", edit); !pvefs.LacksRoom(err) {
		t.Errorf("Atomically: got %v, want no space", err)
	}
	r.holds("shrinks", "long")
	if err := pvefs.At(r.dir).Together(t.Context(), "", edit); !pvefs.LacksRoom(err) {
		t.Errorf("Together: got %v, want no space", err)
	}
	r.holds("shrinks", "x")
}

func TestOnlyAMethodRemovesTheLockOfARunningTask(t *testing.T) {
	r := newRig(t)
	r.mkdirs("nodes/n1/tasks")
	r.write("nodes/n1/tasks/UPID:n1:00000001:00000001:00000001:qmigrate:100:root@pam:", "type: qmigrate\nid: 100\ntarget: n2\n")
	r.write(trashedPath, "lock: migrate\nname: a\n")
	r.sh("mkdir .tx/t; echo 'name: a' >.tx/t/" + trashedPath + "; mv .tx/t .tx/t.commit")
	r.holds(trashedPath, "lock: migrate\nname: a\n")
	err := pvefs.At(r.dir).Atomically(t.Context(), "", func(tree pvefs.Tree) error { return tree.Save(trashedPath, []byte("name: a\n")) })
	if err != nil {
		t.Fatal(err)
	}
	r.holds(trashedPath, "name: a\n")
}

func TestAMethodRenumbersAGuestWithItsMembershipsInOneCommit(t *testing.T) {
	r := newTrashRig(t)
	const renumbered = "nodes/n1/qemu-server/300.conf"
	err := pvefs.At(r.dir).Atomically(t.Context(), "", func(tree pvefs.Tree) error { return os.Rename(tree.Path(trashedPath), tree.Path(renumbered)) })
	if err != nil {
		t.Fatal(err)
	}
	r.hasFiles(map[string]string{"firewall/100.fw": "", "firewall/300.fw": withGuest["firewall/100.fw"]})
	for _, path := range []string{"user.cfg", "ha/resources.cfg", "jobs.cfg"} {
		e, _ := r.tree.Lookup(path)
		if text := string(e.Data); strings.Contains(text, "100") || !strings.Contains(text, "300") {
			t.Errorf("%s: want only the new VMID in\n%s", path, text)
		}
	}
}
