package verbs

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"etcpve/agents/backup"
	"etcpve/agents/kit/host"
	"etcpve/agents/kit/task"
	"etcpve/agents/qemu/live/monitor"
	"etcpve/agents/qemu/live/snapshot"
	"etcpve/agents/qemu/machine/cmdline"
	"etcpve/agents/storage/storagetest"
	"etcpve/cfs/format/guest"
	"etcpve/fixtures/system"
	"etcpve/fixtures/tpmguest"
	"etcpve/plugins/storage/lvm"
)

const chainDisk = "san:vm-100-disk-0.qcow2"

// A chainScene has the shared storage "san", with real QEMU on loop devices and simulated LVM commands.
type chainScene struct {
	*thinScene
	group   storagetest.VolumeGroup
	states  map[string][]byte      // the content of each snapshot
	failing atomic.Pointer[string] // commands that begin with it fail, and from then on all of LVM's
}

func newChainScene(t *testing.T) *chainScene {
	group := storagetest.UseVolumeGroup(t)
	n := &chainScene{thinScene: &thinScene{scene: newNode(t)}, group: group, states: map[string][]byte{}}
	n.end()
	n.Catalog.Plugins["lvm"] = lvm.NewAt(n, group.Dev())
	n.begin()
	t.Cleanup(func() {
		if log, _ := os.ReadFile(cmdline.RunFile(n.RunDir, 100, "log")); t.Failed() {
			t.Logf("QEMU has logged: %s", log)
		}
	})
	n.addStorage("lvm: san\n\tvgname vg\n\tshared 1\n\tcontent images\n\tsnapshot-as-volume-chain 1\n")
	return n
}

func (n *chainScene) Run(ctx context.Context, c host.Command) ([]byte, error) {
	if prefix := n.failing.Load(); prefix != nil && strings.HasPrefix(c.String(), *prefix) {
		n.failing.Store(new("lv"))
		return nil, errors.New("the agent was killed")
	}
	return n.group.Run(ctx, c)
}

func (n *chainScene) startOnSAN(settings ...string) {
	n.content = make([]byte, 16<<20)
	drive := "san:0.015625,discard=on"
	if storagetest.Bytes(n.TB, "qemu-img --version | grep -oE '[0-9]+' | head -n 1") >= 9 { // older ones refuse live snapshots with it
		drive += ",iothread=1"
	}
	n.do(Create, 100, blank(append([]string{"scsihw", "virtio-scsi-single", "scsi0", drive}, settings...)...)...)
	n.has(100, "scsi0: "+chainDisk)
	n.do(Start, 100)
	n.guestWrites(1, 0, 2<<20)
}

// keep takes a snapshot, and then writes a block that it must not have.
func (n *chainScene) keep(name string, params ...string) {
	n.Helper()
	n.do(Snapshot, 100, append(params, "snapname", name)...)
	n.states[name] = slices.Clone(n.content)
	n.guestWrites(byte(10+len(n.states)), len(n.states)<<20+512, 200<<10)
}

func (n *chainScene) forget(name string) {
	n.Helper()
	n.do(DelSnapshot, 100, "snapname", name)
	delete(n.states, name)
	n.checkStates()
}

func (n *chainScene) checkStates() {
	n.Helper()
	n.compare(chainDisk, "", n.content)
	for name, want := range n.states {
		n.compare(chainDisk, name, want)
	}
}

// compare reads a volume or its snapshot with plain qemu-img, which sees only what QEMU has flushed.
func (n *chainScene) compare(volume, snapshot string, want []byte) {
	n.Helper()
	ctx, end := n.Catalog.Use(n.Context(), nil)
	defer end()
	n.must(n.Catalog.ActivateVolumes(ctx, snapshot, volume))
	path, err := n.Catalog.SnapshotPath(volume, snapshot)
	n.must(err)
	wanted := filepath.Join(n.TempDir(), "want")
	n.must(os.WriteFile(wanted, want, 0o600))
	storagetest.Sh(n.TB, "qemu-img compare -U -F raw %s %s >&2", path, wanted)
}

func (n *chainScene) hasVolumes(want string) {
	n.Helper()
	if got := n.group.Names(); got != want {
		n.Errorf("the logical volumes are %q, want %q", got, want)
	}
}

func TestSnapshotsOfARunningVMOnLVM(t *testing.T) {
	system.Test(t)
	n := newChainScene(t)
	n.startOnSAN("ide2", "san:cloudinit")
	n.keep("one")
	n.keep("two")
	n.do(Resize, 100, "disk", "scsi0", "size", "24M")
	n.content = append(n.content, make([]byte, 8<<20)...)
	n.guestWrites(2, 23<<20, 1<<20)
	n.keep("three")
	n.forget("two")
	n.keep("two") // a name is used again

	// Proxmox VE's bug 8071: a deletion took the drive's options from the snapshot's section.
	n.do(Stop, 100)
	n.do(Configure, 100, "scsi0", chainDisk+",cache=writeback,aio=threads")
	n.do(Start, 100)
	n.forget("one")
	n.forget("two")

	n.keep("memory", "vmstate", "1")
	n.do(Rollback, 100, "snapname", "memory")
	n.status(100, "running")
	n.content = slices.Clone(n.states["memory"])
	n.forget("three")
	n.forget("memory")
	n.hasVolumes("vm-100-cloudinit vm-100-disk-0.qcow2")
	n.do(Stop, 100)
	n.do(Destroy, 100)
	n.hasVolumes("")
}

func TestCopiesOfAVMWithSnapshotsOnLVM(t *testing.T) {
	system.Test(t)
	n := newChainScene(t)
	n.startOnSAN("ide2", "san:cloudinit")
	n.keep("one")
	n.keep("two")
	n.do(Clone, 100, "newid", "101", "full", "1")
	n.compare("san:vm-101-disk-0.qcow2", "", n.content)
	n.do(Clone, 100, "newid", "102", "full", "1", "snapname", "one")
	n.compare("san:vm-102-disk-0.qcow2", "", n.states["one"])
	n.has(102, "ide2: san:vm-102-cloudinit,")
	n.do(backup.Task, 100, "vmid", "100", "storage", "local")
	archives, err := filepath.Glob(n.images + "/a/dump/*.vma")
	n.must(err)
	n.do(Restore, 103, "archive", archives[0])
	n.compare("san:vm-103-disk-0.qcow2", "", n.content)

	// Proxmox VE's bug 7705: QEMU kept the chain of a moved disk open.
	n.forget("one")
	n.do(Move, 100, "disk", "scsi0", "storage", "local")
	if open := n.group.Open(); open != "vm-100-cloudinit" {
		t.Errorf("after the move, these logical volumes are open: %s", open)
	}
	if _, err := os.Lstat(n.group.Device("vm-100-disk-0.qcow2")); !os.IsNotExist(err) {
		t.Errorf("after the move, the old volume is still active: %v", err)
	}
	n.do(DelSnapshot, 100, "snapname", "two")
	n.do(Configure, 100, "delete", "unused0", "force", "1")

	// A disk that has moved in gets snapshots too.
	n.do(Move, 100, "disk", "scsi0", "storage", "san", "delete", "1")
	moved := "san:vm-100-disk-0.qcow2"
	if strings.Contains(n.conf(100), "disk-1.qcow2") {
		moved = "san:vm-100-disk-1.qcow2"
	}
	n.do(Snapshot, 100, "snapname", "moved")
	n.guestWrites(7, 9<<20, 4096)
	n.do(DelSnapshot, 100, "snapname", "moved")
	n.compare(moved, "", n.content)
	if names := n.group.Names(); strings.Contains(names, "snap_") {
		t.Errorf("the logical volumes are %s", names)
	}
}

// Only QEMU 9.1 and later delete these snapshots. Older ones must refuse before the VM is locked, and go on.
func TestAnOldQEMURefusesWhatItCannotDeleteOnLVM(t *testing.T) {
	system.Test(t)
	n := newChainScene(t)
	n.startOnSAN()
	version, err := monitor.QueryVersion(t.Context(), snapshot.Talker(n.Node, 100))
	n.must(err)
	tryToForget := func(name string, canDelete bool, advice string) {
		t.Helper()
		if _, err := n.task(DelSnapshot, 100, "snapname", name); canDelete {
			n.must(err)
			delete(n.states, name)
		} else if !strings.Contains(fmt.Sprint(err), advice) {
			t.Errorf("got %v, want a refusal with %q", err, advice)
		}
		n.has(100, "!lock:")
		n.checkStates()
	}
	n.keep("paused")
	n.do(Suspend, 100)
	tryToForget("paused", version.AtLeast(9, 1), "resume or stop the VM first")

	n.do(Stop, 100)
	n.do(Snapshot, 100, "snapname", "theirs")
	n.must(n.Catalog.ActivateVolumes(t.Context(), "", chainDisk))
	storagetest.Sh(t, "qemu-img create -f qcow2 -F qcow2 -b snap_vm-100-disk-0_theirs.qcow2 -o extended_l2=on,cluster_size=128k %s", n.group.Device("vm-100-disk-0.qcow2"))
	n.do(Start, 100)
	n.guestWrites(3, 4096, 512)
	tryToForget("theirs", version.AtLeast(8, 2), "while the VM is stopped")
	n.status(100, "running")
}

// A discard would leave single free clusters, which QEMU skips when it allocates for a large write.
func TestAnImageDoesNotOutgrowItsVolumeOnLVM(t *testing.T) {
	system.Test(t)
	n := newChainScene(t)
	n.startOnSAN()
	const cluster, half = 64 << 10, 7 << 20
	for offset := 2 << 20; offset < 2<<20+half; offset += cluster {
		n.guestWrites(2, offset, cluster)
		n.guestWrites(3, offset+half, cluster)
	}
	n.must(n.Command(t.Context(), 100, "human-monitor-command", map[string]any{"command-line": `qemu-io -d scsi0 "discard 2M 7M"`}, nil))
	n.guestWrites(4, 2<<20, half)
	n.checkStates()
}

// Each disk fits by itself, so only a check of all of them can refuse before the first is renamed.
func TestASnapshotThatDoesNotFitOnLVMIsRefused(t *testing.T) {
	system.Test(t)
	n := newChainScene(t)
	n.do(Create, 100, blank("scsi0", "san:0.25", "scsi1", "san:0.25")...)
	n.failing.Store(new("lvrename"))
	n.refuse("not enough space on storage 'san': 520 MiB are needed, and 504 MiB are available", Snapshot, 100, "snapname", "big")
	n.has(100, "!lock:", "![big]")
	n.hasVolumes("vm-100-disk-0.qcow2 vm-100-disk-1.qcow2")
}

// The guest goes on writing to its old device, whichever name an interrupted snapshot has left that with.
func TestAnInterruptedSnapshotOfARunningVMOnLVMIsUndone(t *testing.T) {
	system.Test(t)
	n := newChainScene(t)
	n.startOnSAN()
	for i, step := range []string{"lvrename vg vm-", "qemu-img create", "lvrename vg next_", "none", "none"} {
		n.failing.Store(&step)
		if err := n.Catalog.Snapshot(t.Context(), chainDisk, "half"); (err == nil) != (step == "none") {
			t.Fatalf("%s: %v", step, err)
		}
		n.failing.Store(nil)
		n.guestWrites(byte(20+i), i<<20, 4096)
		_, err := snapshot.Of(n.Job(100, nil, &task.Log{})).Live.Delete(t.Context(), guest.Volume{Key: "scsi0", Volume: chainDisk}, "half")
		n.must(err)
		n.hasVolumes("vm-100-disk-0.qcow2")
		n.guestWrites(byte(30+i), i<<20+8192, 4096)
		n.checkStates()
	}
	n.keep("whole")
	n.checkStates()
}

// Only the TPM's relay uses its devices, and it closes them between two writes.
func TestSnapshotsOfATPMOnLVM(t *testing.T) {
	system.Test(t)
	n := newChainScene(t)
	g := tpmguest.New(t)
	n.do(Create, 100, blank("memory", "64", "args", g.Args, "tpmstate0", "san:1,version=v2.0")...)
	n.has(100, "tpmstate0: "+chainDisk)
	n.do(Start, 100)
	for _, name := range []string{"first", "memory", "deleted"} {
		g.Store(name)
		n.do(Snapshot, 100, "snapname", name, "vmstate", fmt.Sprint(map[string]int{"memory": 1}[name]))
	}
	n.do(DelSnapshot, 100, "snapname", "deleted")
	g.Store("latest")
	n.do(Stop, 100)
	n.do(Start, 100)
	g.Expect("latest")
	n.do(Rollback, 100, "snapname", "memory")
	g.Expect("memory")
	n.do(DelSnapshot, 100, "snapname", "memory")
	n.do(Rollback, 100, "snapname", "first")
	n.do(Start, 100)
	g.Expect("first")
}
