package verbs

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"etcpve/agents/guest/conf"
	"etcpve/agents/guest/guestkit"
	"etcpve/agents/guest/job"
	"etcpve/agents/kit/task"
	"etcpve/cfs/format/rules/trash"
	"etcpve/cfs/layout"
	"etcpve/cfs/layout/pvefs"
)

func TestARepairDropsOnlyTheTrashEntryOfItsOwnRemoval(t *testing.T) {
	for isOwn, want := range map[string]int{"1": 0, "": 1} {
		files := conf.Files{Tree: pvefs.At(t.TempDir()), Node: "n1", Kind: layout.QEMU, Locks: t.TempDir()}
		for _, dir := range []string{"nodes/n1/qemu-server", ".status", filepath.Dir(layout.TrashDir)} {
			if err := os.MkdirAll(files.Tree.Path(dir), 0o755); err != nil {
				t.Fatal(err)
			}
		}
		bin := trash.Dir(t.Context(), files.Tree)
		if _, err := bin.Keep(layout.Guest{VMID: 100, Node: "n1", Kind: layout.QEMU}, []byte("lock: create\n"), trash.Author{Name: "root@pam", Time: time.Now()}); err != nil {
			t.Fatal(err)
		}
		j := job.Job{Files: files, VMID: 100, Params: map[string]string{removingKey: isOwn}, Log: &task.Log{}}
		if err := (Work{Job: j}).UndoNew(t.Context(), 100, guestkit.LockCreate); err != nil {
			t.Fatal(err)
		}
		if left, err := bin.Entries(100); err != nil || len(left) != want {
			t.Errorf("with %s=%q: got the entries %v, %v; want %d", removingKey, isOwn, left, err, want)
		}
	}
}
