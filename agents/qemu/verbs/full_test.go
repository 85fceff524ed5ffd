package verbs

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

// TestFullStorageLeavesNothingHalfDone gives verbs a storage that has no room for what
// they copy there. They say so, what they had begun is gone, and the VM is as before.
func TestFullStorageLeavesNothingHalfDone(t *testing.T) {
	if os.Getuid() != 0 {
		t.Skip("mounting a small disk needs root")
	}
	n := newNode(t)
	archive := n.makeArchive("one")
	small := filepath.Join(n.images, "b/images") // on a mount of its own, the space is not checked beforehand
	n.must(os.MkdirAll(small, 0o755))
	n.must(unix.Mount("small", small, "tmpfs", 0, "size=512k"))
	t.Cleanup(func() { _ = unix.Unmount(small, unix.MNT_DETACH) })
	n.do(Create, 100, blank("scsi0", "local:0.01,format=raw", "vmstatestorage", "other")...)
	disk := "local:100/vm-100-disk-0.raw"
	path, err := n.Catalog.Path(disk)
	n.must(err)
	n.must(os.WriteFile(path, []byte(strings.Repeat("x", 10<<20)), 0o600))
	before := n.conf(100)
	full := func(kind string, vmid uint32, params ...string) {
		t.Helper()
		log, err := n.task(kind, vmid, params...)
		// The reserve of so small a disk is less than one write, so either may end the task.
		if text := strings.ToLower(fmt.Sprint(err)); !strings.Contains(text, "no space left") && !strings.Contains(text, "not enough space on storage 'other'") {
			t.Errorf("%s %q: %v\n%s", kind, params, err, log)
		}
		if left := n.names("other"); len(left) > 0 {
			t.Errorf("%s %q: left %q", kind, params, left)
		}
		if now := n.conf(100); now != before {
			t.Errorf("%s %q: the configuration was\n%s\nand is\n%s", kind, params, before, now)
		}
		for _, id := range []uint32{101, 102} {
			if conf := n.conf(id); conf != "" {
				t.Errorf("%s %q: half a VM is there:\n%s", kind, params, conf)
			}
		}
	}
	all := func() {
		t.Helper()
		full(Clone, 100, "newid", "101", "storage", "other")
		full(Move, 100, "disk", "scsi0", "storage", "other")
	}
	all()
	full(ImportDisk, 100, "source", disk, "storage", "other")
	full(Create, 102, blank("scsi0", "other:0,import-from="+disk)...)
	full(Restore, 102, "archive", archive, "storage", "other")
	n.do(Move, 100, "disk", "scsi0", "storage", "local", "format", "qcow2", "delete", "1")
	n.do(Start, 100)
	before = n.conf(100)
	all()
	full(Snapshot, 100, "snapname", "xx", "vmstate", "1")
	full(Suspend, 100, "todisk", "1")
	n.status(100, "running")
	n.do(Move, 100, "disk", "scsi0", "storage", "local", "format", "raw")
}
