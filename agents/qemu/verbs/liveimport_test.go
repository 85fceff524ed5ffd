package verbs

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"etcpve/agents/kit/reconcile"
)

const sourceSize = 32 << 20

func (n *scene) volumePath(volume string) string {
	path, err := n.Catalog.Path(volume)
	n.must(err)
	return path
}

// startSource runs VM 100 with data on its first disk.
func (n *scene) startSource(settings ...string) (disk string) {
	n.Helper()
	disk = "local:100/vm-100-disk-0.raw"
	n.do(Create, 100, blank("scsi0", "local:0.03125")...)
	n.do(Configure, 100, settings...)
	n.must(os.WriteFile(n.volumePath(disk), []byte(strings.Repeat("x", sourceSize)), 0o600))
	n.do(Start, 100)
	n.until("the status", func() bool { return reconcile.Read(n.Tree, n.Path(100)).Value("guest") == "running" })
	return disk
}

func (n *scene) hasBlockJob() bool {
	var jobs []any
	n.must(n.Node.Command(n.Context(), 100, "query-jobs", nil, &jobs))
	return len(jobs) > 0
}

func TestTheDiskOfARunningVMIsImported(t *testing.T) {
	n := newNode(t)
	disk := n.startSource("scsi1", "local:0.01,ro=1")
	request := "other:0,import-from=" + disk
	n.do(Configure, 100, "scsi2", request)
	n.do(Create, 101, blank("scsi0", request, "scsi1", "other:0.05,format=qcow2,import-from="+disk)...)
	n.do(ImportDisk, 101, "source", n.volumePath(disk), "storage", "other")
	n.fails("can't resize scsi1 while it runs with ro=1", Resize, 100, "disk", "scsi1", "size", "+8M")
	n.do(Configure, 100, "lock", "backup")
	n.fails("locked (backup)", Configure, 101, "scsi2", request)
	n.do(Stop, 100, "skiplock", "1")
	n.do(Configure, 101, "scsi2", request)
	for _, name := range []string{"100/vm-100-disk-0.raw", "101/vm-101-disk-0.raw", "101/vm-101-disk-1.qcow2", "101/vm-101-disk-2.raw", "101/vm-101-disk-3.raw"} {
		n.reads("other:"+name, "x")
	}
}

func TestAnImportFromARunningVMIsOfOneMomentOrUndone(t *testing.T) {
	n := newNode(t)
	n.end()
	kill := n.spawn()
	disk := n.startSource("name", "source")
	n.must(n.Tree.Save("datacenter.cfg", []byte("bwlimit: clone=1\n")))
	n.drop(Create, 101, blank("scsi0", "other:0,import-from="+disk)...)
	n.until("the block job", n.hasBlockJob)
	kill()
	n.spawn()
	n.until("the repair", func() bool {
		left, _ := filepath.Glob(n.images + "/b/images/101/*")
		return left == nil && !n.hasBlockJob()
	})

	n.drop(Create, 102, blank("scsi0", "other:0,import-from="+disk)...)
	n.until("the block job", n.hasBlockJob)
	var jobs []struct{ ID string }
	n.must(n.Node.Command(t.Context(), 100, "query-jobs", nil, &jobs))
	var refusal string
	n.must(n.Node.Command(t.Context(), 100, "human-monitor-command", map[string]any{"command-line": `qemu-io -d scsi0 "write -P 1 31M 1M"`}, &refusal))
	if refusal != "" {
		t.Fatal(refusal)
	}
	n.must(n.Node.Command(t.Context(), 100, "block-job-set-speed", map[string]any{"device": jobs[0].ID, "speed": 0}, nil))
	n.until("the new VM", func() bool { return strings.Contains(n.conf(102), "vm-102-disk-0") })
	copied, err := os.ReadFile(n.volumePath("other:102/vm-102-disk-0.raw"))
	if got := strings.Count(string(copied), "x"); got != sourceSize {
		t.Errorf("the copy has %d bytes from before the write (%v), want %d", got, err, sourceSize)
	}
}
