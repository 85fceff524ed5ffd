package verbs

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"

	"etcpve/agents/backup"
	"etcpve/agents/kit/host"
	"etcpve/agents/qemu/machine/cmdline"
	"etcpve/agents/qemu/prepare/tpm"
	"etcpve/fixtures/mounted"
	"etcpve/fixtures/tpmguest"
)

const tpmVolume = "local:100/vm-100-disk-0.qcow2"

// startWithTPM starts VM 100 with a new TPM state in tpmVolume.
func (n *scene) startWithTPM() *tpmguest.Guest {
	n.Helper()
	g := tpmguest.New(n.TB)
	n.do(Create, 100, blank("args", g.Args, "tpmstate0", "local:1,version=v2.0,format=qcow2")...)
	n.has(100, "tpmstate0: "+tpmVolume)
	n.do(Start, 100)
	return g
}

// powerFailure kills the processes of VM 100, and deletes the TPM's copy in the run directory.
func (n *scene) powerFailure() {
	n.Helper()
	for _, ext := range []string{"swtpm.pid", "swtpm.emulator.pid", "pid"} {
		if p, isAlive := host.Proc.Behind(cmdline.RunFile(n.RunDir, 100, ext), n.RunDir); isAlive {
			_ = host.Proc.Signal(p, syscall.SIGKILL) // one ends with the other
			n.must(host.Proc.WaitExit(n.Context(), p))
		}
	}
	n.must(os.RemoveAll(cmdline.RunFile(n.RunDir, 100, "swtpm.state")))
}

func TestATPMInQcow2LosesNoWrite(t *testing.T) {
	n := newNode(t)
	g := n.startWithTPM()
	g.Store("first")
	n.end()
	g.Store("without an agent")
	n.begin()
	n.do(Reset, 100)
	g.Expect("without an agent")
	g.Store("before the crash")
	n.end()
	n.powerFailure()
	n.begin()
	n.do(Stop, 100)
	n.do(Start, 100)
	g.Expect("before the crash")

	path, socket := n.volumePath(tpmVolume), cmdline.TPMSocket(n.RunDir, 100)
	n.must(os.Rename(path, path+".away"))
	g.BeginReplace("while the storage was away")
	n.until("the failure of the write", func() bool { return tpm.WriteError(socket) != nil })
	if g.HasAnswer() {
		t.Error("the TPM has confirmed a write that is not on its volume")
	}
	n.must(os.Rename(path+".away", path))
	g.Finish()
	n.do(Stop, 100)
	n.until("the removal of the TPM's files", func() bool { left, _ := filepath.Glob(socket + "*"); return len(left) == 1 }) // the log
	n.image(tpmVolume, "check")
	n.do(Start, 100)
	g.Expect("while the storage was away")
}

func TestSnapshotsOfATPMInQcow2(t *testing.T) {
	for name, isChain := range map[string]int{"internal": 0, "chain": 1} {
		t.Run(name, func(t *testing.T) {
			n := newNode(t)
			n.must(n.Write(t.Context(), "storage.cfg", fmt.Sprintf("dir: local\n\tpath %s/a\n\tcontent images\n\tsnapshot-as-volume-chain %d\n", n.images, isChain)))
			g := n.startWithTPM()
			g.Store("stopped")
			n.do(Stop, 100)
			n.do(Snapshot, 100, "snapname", "stopped")
			n.do(Start, 100)
			for _, name := range []string{"running", "memory", "deleted"} {
				g.Store(name)
				n.do(Snapshot, 100, "snapname", name, "vmstate", map[bool]string{true: "1", false: "0"}[name == "memory"])
			}
			g.Store("latest")
			n.do(DelSnapshot, 100, "snapname", "deleted")
			n.do(Stop, 100)
			n.do(Start, 100)
			g.Expect("latest")
			for _, name := range []string{"memory", "running", "stopped"} {
				n.do(Rollback, 100, "snapname", name)
				if name != "memory" {
					n.do(Start, 100)
				}
				g.Expect(name)
				n.do(DelSnapshot, 100, "snapname", name)
				g.Store("after " + name)
			}
			n.do(Stop, 100)
			n.image(tpmVolume, "check")
			n.do(Start, 100)
			g.Expect("after stopped")
		})
	}
}

func TestCopiesOfATPMInQcow2(t *testing.T) {
	n := newNode(t)
	n.vault()
	g := n.startWithTPM()
	expectIn := func(vmid uint32, volume, text string) {
		t.Helper()
		n.has(vmid, "tpmstate0: "+volume)
		n.do(Start, vmid)
		g.Expect(text)
		g.Store("changed")
		n.do(Stop, vmid)
	}
	g.Store("backed up")
	n.do(backup.Task, 100, "vmid", "100", "storage", "local")
	n.do(backup.Task, 100, "vmid", "100", "storage", "vault")
	g.Store("cloned")
	n.do(Clone, 100, "newid", "101")
	g.Store("moved")
	n.do(Stop, 100)
	expectIn(101, "local:101/vm-101-disk-0.qcow2", "cloned")
	archives, err := n.Catalog.List(t.Context(), "local", "backup", 100)
	n.must(err)
	n.do(Restore, 102, "archive", "local:"+archives[0].Name)
	expectIn(102, "local:102/vm-102-disk-0.qcow2", "backed up")
	n.do(Restore, 103, "archive", n.snapshots()[0])
	expectIn(103, "local:103/vm-103-disk-0.qcow2", "backed up")
	n.do(Move, 100, "disk", "tpmstate0", "storage", "other", "delete", "1")
	expectIn(100, "other:100/vm-100-disk-0.qcow2", "moved")
	n.do(Template, 101)
	n.do(Clone, 101, "newid", "104")
	expectIn(104, "local:104/vm-104-disk-0.qcow2", "changed")
	n.do(Destroy, 101) // base volumes are immutable
}

// swtpm cuts a raw file to the size of its state, so archives and converted volumes can be that small.
func TestATPMStateThatWasRawGrowsInQcow2(t *testing.T) {
	n := newNode(t)
	g := tpmguest.New(t)
	n.do(Create, 100, blank("args", g.Args, "tpmstate0", "local:1,version=v2.0")...)
	state := "backend-uri=file://" + n.volumePath("local:100/vm-100-disk-0.raw")
	n.must(exec.Command("swtpm", "chardev", "--tpm2", "--chardev", os.DevNull, "--flags", "not-need-init", "--tpmstate", state).Run())
	n.do(Move, 100, "disk", "tpmstate0", "storage", "other", "format", "qcow2", "delete", "1")
	n.has(100, "tpmstate0: other:100/vm-100-disk-0.qcow2")
	size := func() int64 {
		bytes, err := n.Catalog.Size(t.Context(), "other:100/vm-100-disk-0.qcow2")
		n.must(err)
		return bytes
	}
	before := size()
	n.do(Start, 100)
	g.Store("grown")
	n.do(Stop, 100)
	if after := size(); after <= before {
		t.Errorf("the volume had %d bytes and has %d, want more", before, after)
	}
	n.do(Start, 100)
	g.Expect("grown")
}

func TestNewTPMStatesAreRawWhileANodeIsOlder(t *testing.T) {
	n := newNode(t)
	const withOlderNode = `{"nodename": "n1", "protocol": 1, "cluster": {"quorate": 1}, "nodelist": {"n1": {"online": 1, "protocol": 1}, "n2": {"online": 1}}}`
	mounted.ShowMembers(t, n.Tree.Dir(), withOlderNode)
	n.do(Create, 100, blank("tpmstate0", "local:1,version=v2.0,format=qcow2")...)
	n.has(100, "tpmstate0: local:100/vm-100-disk-0.raw")
	n.do(Clone, 100, "newid", "101", "format", "qcow2")
	n.has(101, "tpmstate0: local:101/vm-101-disk-0.raw")
}
