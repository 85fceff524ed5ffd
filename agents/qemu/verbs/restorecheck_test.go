package verbs

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"etcpve/agents/qemu/archive/vma/vmatest"
)

// rawArchive returns an archive whose scsi0 is raw, and reads as "one".
func (n *scene) rawArchive(config, firewall string, mebibytes int) string {
	path := filepath.Join(n.TempDir(), "a.vma")
	files := map[string]string{"qemu-server.conf": "memory: 32\n" + config + "#qmdump#map:scsi0:drive-scsi0:local:raw:\n", "qemu-server.fw": firewall}
	n.must(os.WriteFile(path, vmatest.Make(files, vmatest.Disk{Name: "drive-scsi0", Content: bytes.Repeat([]byte("o"), mebibytes<<20)}), 0o644))
	return path
}

func TestAnInvalidDiskLineIsRefusedFirstAndCanBeOverridden(t *testing.T) {
	n := newNode(t)
	archive := n.rawArchive("name my_vm\nscsi0 local:7/vm-7-disk-0.raw\n", "", 1)
	for _, more := range [][]string{nil, {"live-restore", "1"}, {"scsi0", "other:0"}, {"scsi0", "local:1"}} {
		log, err := n.task(Restore, 100, append(more, "archive", archive)...)
		if err == nil || !strings.Contains(err.Error(), "--scsi0 local:0") || strings.Contains(log, "created disk") {
			t.Errorf("%q: got %v and the log %q, want a refusal before a disk is created", more, err, log)
		}
	}
	n.do(Restore, 100, "archive", archive, "scsi0", "local:0,cache=none")
	n.has(100, "scsi0: local:100/vm-100-disk-0.raw,cache=none,size=1M\n", "# not restored - name", "!lock:")
	n.volumes("local", 100, "100/vm-100-disk-0.raw")
	n.reads("local:100/vm-100-disk-0.raw", "one")
}

func TestAVMWhoseFirewallLostALineStaysLocked(t *testing.T) {
	n := newNode(t)
	archive := n.rawArchive("scsi0: local:7/vm-7-disk-0.raw\n", "[RULES]\nIN DROP -source 192.168.1.5/24\n", 1)
	n.do(Create, 100, blank("scsi0", "local:0.01")...)
	n.fails("restore without live-restore", Restore, 100, "archive", archive, "force", "1", "live-restore", "1")
	if log := n.do(Restore, 100, "archive", archive, "force", "1", "start", "1"); !strings.Contains(log, "qm unlock 100") {
		t.Errorf("got the log %q, want the way to unlock the VM", log)
	}
	n.volumes("local", 100, "100/vm-100-disk-1.raw")
	n.fails("is locked", Start, 100)
}

func TestAVMThatStopsDuringItsLiveRestoreStaysOff(t *testing.T) {
	n := newNode(t)
	n.must(n.Write(t.Context(), "datacenter.cfg", "bwlimit: restore=16\n"))
	n.drop(Restore, 100, "archive", n.rawArchive("scsi0: local:7/vm-7-disk-0.raw\n", "", 64), "live-restore", "1")
	n.until("the VM runs", func() bool { return strings.Contains(n.logged(Restore), "is running after") })
	var jobs []struct{ Speed, Offset int64 }
	n.until("the copy runs", func() bool {
		return n.Command(t.Context(), 100, "query-block-jobs", nil, &jobs) == nil && len(jobs) > 0 && jobs[0].Offset > 0
	})
	if jobs[0].Speed != 16<<10 || jobs[0].Offset >= 16<<20 {
		t.Errorf("got the copy %+v, want it to keep the limit of 16 KiB/s for restores", jobs[0])
	}
	n.do(Stop, 100, "skiplock", "1")
	n.until("the end of the task", func() bool { return strings.Contains(n.claimed(Restore), "\nstatus: ") })
	if running, err := n.Running(t.Context(), 100); running || err != nil || !strings.Contains(n.claimed(Restore), "\nstatus: OK") {
		t.Errorf("got running %t, %v and the task %q; want success and a stopped VM", running, err, n.claimed(Restore))
	}
	n.reads("local:100/vm-100-disk-0.raw", "one")
}

func TestLiveRestoreWithoutAnArchiveStartsTheVM(t *testing.T) {
	n := newNode(t)
	n.do(Create, 100, blank("live-restore", "1")...)
	n.status(100, "running")
}
