package verbs

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// openImages returns the files on the storages that a VM's QEMU has open.
func (n *scene) openImages(vmid uint32) (paths []string) {
	n.Helper()
	p, _, err := n.Process(vmid)
	n.must(err)
	links, err := filepath.Glob(fmt.Sprintf("/proc/%d/fd/*", p.PID))
	n.must(err)
	for _, link := range links {
		if path, _ := os.Readlink(link); strings.HasPrefix(path, n.images) {
			paths = append(paths, path)
		}
	}
	return paths
}

// A confined QEMU has such a disk only by descriptors, with its base and all its states.
func TestHotPluggedChainIsSnapshottedMovedAndReleased(t *testing.T) {
	n := newNode(t)
	n.must(n.Write(t.Context(), "storage.cfg", fmt.Sprintf("dir: local\n\tpath %s/a\n\tcontent images\n\tsnapshot-as-volume-chain 1\n\ndir: other\n\tpath %[1]s/b\n\tcontent images\n", n.images)))
	write := func(volume string, pattern int) {
		path, err := n.Catalog.Path(volume)
		n.must(err)
		n.must(exec.Command("qemu-io", "-c", fmt.Sprintf("write -P %d %dM 1M", pattern, pattern), path).Run())
	}
	n.do(Create, 100, blank("scsi0", "local:0.125,format=qcow2", "scsihw", "virtio-scsi-pci")...)
	write("local:100/vm-100-disk-0.qcow2", 1)
	n.do(Template, 100)
	t.Cleanup(func() { _ = exec.Command("chattr", "-i", n.images+"/a/images/100/base-100-disk-0.qcow2").Run() })
	n.do(Clone, 100, "newid", "101")
	disk := "local:100/base-100-disk-0.qcow2/101/vm-101-disk-0.qcow2"
	write(disk, 2)
	n.do(Snapshot, 101, "snapname", "one")
	write(disk, 3)
	n.do(Snapshot, 101, "snapname", "two")
	n.do(Configure, 101, "delete", "scsi0")
	n.do(Start, 101)
	n.status(101, "running")
	plug := func(volume string) {
		n.do(Configure, 101, "scsi0", volume)
		n.until("the disk is in effect", func() bool { r, _, _ := n.Record(101); return r.Config["scsi0"] != "" })
	}
	plug(disk)
	n.do(DelSnapshot, 101, "snapname", "one")
	n.do(Snapshot, 101, "snapname", "three")
	n.do(DelSnapshot, 101, "snapname", "two")
	n.do(DelSnapshot, 101, "snapname", "three")
	n.do(Move, 101, "disk", "scsi0", "storage", "other", "format", "raw", "delete", "1")
	n.do(Move, 101, "disk", "scsi0", "storage", "other", "format", "qcow2", "delete", "1")
	n.do(Configure, 101, "delete", "scsi0")
	n.until("QEMU has closed all images", func() bool { return len(n.openImages(101)) == 0 })
	for pattern := 1; pattern <= 3; pattern++ {
		read := fmt.Sprintf("read -P %d %dM 1M", pattern, pattern)
		if out, err := exec.Command("qemu-io", "-c", read, n.images+"/b/images/101/vm-101-disk-1.qcow2").CombinedOutput(); err != nil {
			t.Errorf("%s: %v: %s", read, err, out)
		}
	}
}

func TestStateIsNotSavedWithADeviceThatTheVMWouldLack(t *testing.T) {
	n := newNode(t)
	n.do(Create, 100, blank("scsihw", "virtio-scsi-pci")...)
	n.do(Start, 100)
	n.status(100, "running")
	n.must(n.Command(t.Context(), 100, "device_add", map[string]any{"driver": "virtio-scsi-pci", "id": "scsihw0", "bus": "pci.0", "addr": "0x5"}, nil))
	if _, err := n.task(Suspend, 100, "todisk", "1", "statestorage", "local"); err == nil || !strings.Contains(err.Error(), "the guest has not released the device scsihw0") {
		t.Errorf("suspend: %v", err)
	}
	n.status(100, "running")
	n.has(100, "!lock", "!vmstate")

	n.must(n.Command(t.Context(), 100, "system_reset", nil, nil))
	n.do(Suspend, 100, "todisk", "1", "statestorage", "local")
	n.do(Start, 100)
	n.status(100, "running")
}

func TestAnISOImageIsNotMovedAway(t *testing.T) {
	n := newNode(t)
	iso := n.images + "/a/template/iso/a.img"
	n.must(os.MkdirAll(filepath.Dir(iso), 0o755))
	n.must(os.WriteFile(iso, make([]byte, 1<<16), 0o644))
	n.must(n.Write(t.Context(), n.Path(100), "scsi0: local:iso/a.img,ro=1\n"))
	if _, err := n.task(Move, 100, "disk", "scsi0", "storage", "other", "delete", "1"); err == nil || !strings.Contains(err.Error(), "is not a disk image") {
		t.Errorf("move: %v", err)
	}
	if _, err := os.Stat(iso); err != nil {
		t.Error(err)
	}
}

func TestAMoveEndsItsMirrorAfterTheFileWasRemoved(t *testing.T) {
	n := newNode(t)
	n.do(Create, 100, blank("scsi0", "local:0.01")...)
	path, err := n.Catalog.Path("local:100/vm-100-disk-0.raw")
	n.must(err)
	n.must(os.WriteFile(path, []byte(strings.Repeat("x", 10<<20)), 0o600))
	n.do(Start, 100)
	n.drop(Move, 100, "disk", "scsi0", "storage", "other", "bwlimit", "1")
	var jobs []struct{ Device string }
	n.until("the mirror", func() bool {
		n.must(n.Command(n.Context(), 100, "query-block-jobs", nil, &jobs))
		return len(jobs) == 1
	})
	n.must(os.Remove(n.Tree.Path(n.Path(100))))
	n.must(n.Command(n.Context(), 100, "block-job-set-speed", map[string]any{"device": jobs[0].Device, "speed": 0}, nil))
	n.until("the end of the task", func() bool { return strings.Contains(n.claimed(Move), "\nstatus: ") })
	if open := n.openImages(100); len(open) != 1 || open[0] != path {
		t.Errorf("QEMU has %q open, want only %s", open, path)
	}
	n.volumes("other", 100)
}
