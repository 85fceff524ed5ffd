package verbs

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"etcpve/agents/backup"
)

func TestABackupWithoutASeriesPassesOnlyToAGuestThatIsRestoredFromIt(t *testing.T) {
	const old = "vzdump-qemu-100-2020_01_01-00_00_00.vma"
	create := func(n *scene) { n.do(Create, 100, blank("scsi0", "local:0.0078125")...) }
	restore := func(n *scene) {
		n.do(Restore, 100, "archive", "local:backup/"+old, "force", "1", "allow-identity-mismatch", "1")
	}
	for name, c := range map[string]struct {
		makeGuest func(*scene)
		isOwn     bool
	}{
		"created":  {create, false},
		"cloned":   {func(n *scene) { n.do(Clone, 101, "newid", "100") }, false},
		"restored": {restore, true},
		"replaced": {func(n *scene) { create(n); restore(n) }, true},
	} {
		t.Run(name, func(t *testing.T) {
			n := newNode(t)
			n.do(Create, 101, blank("scsi0", "local:0.0078125")...)
			n.do(backup.Task, 101, "vmid", "101", "compress", "0")
			dir := filepath.Join(n.images, "a/dump")
			n.must(os.Rename(filepath.Join(dir, n.archives()[0]), filepath.Join(dir, old)))
			c.makeGuest(n)
			n.do(backup.Task, 100, "vmid", "100", "prune-backups", "keep-last=1")
			if got := n.archives(); slices.Contains(got, old) == c.isOwn {
				t.Errorf("got %q, want the backup of 2020 pruned: %t", got, c.isOwn)
			}
		})
	}
}
