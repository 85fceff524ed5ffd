package verbs

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"etcpve/agents/guest/power"
	"etcpve/agents/kit/host"
	"etcpve/cfs/format/guest"
)

// argv is the command line of a VM's QEMU.
func (n *scene) argv(vmid uint32) []string {
	n.Helper()
	process, running, err := n.Process(vmid)
	n.must(err)
	if !running {
		n.Fatalf("VM %d does not run", vmid)
	}
	argv, err := host.Proc.Argv(process)
	n.must(err)
	return argv
}

// TestStartDoesOnceWhatItIsTold starts a VM on another machine and CPU than
// configured; the start after it is as configured again.
func TestStartDoesOnceWhatItIsTold(t *testing.T) {
	n := newNode(t)
	n.do(Create, 100, blank("cpu", "qemu64", "machine", "pc-i440fx-6.2")...)
	for _, c := range []struct {
		params       []string
		machine, cpu string
	}{
		{[]string{"machine", "q35", "force-cpu", "max,-x2apic"}, "q35", "max,-x2apic"},
		{nil, "pc-i440fx-6.2", "qemu64"},
	} {
		n.do(Start, 100, c.params...)
		argv := strings.Join(n.argv(100), " ")
		if !strings.Contains(argv, "-cpu "+c.cpu) || !strings.Contains(argv, c.machine) {
			t.Errorf("start %q: %s", c.params, argv)
		}
		n.do(Stop, 100)
		n.status(100, "stopped")
	}
	// What cannot be started leaves nothing to the next start.
	if _, err := n.task(Start, 100, "machine", "pc-i440fx-none"); err == nil {
		t.Error("a machine that is none was started")
	}
	n.do(Start, 100)
	if argv := n.argv(100); slices.Contains(argv, "pc-i440fx-none") {
		t.Errorf("%q", argv)
	}
	n.do(Stop, 100)
	n.refuse("migratedfrom: a VM cannot be started as a migration target by hand: run 'qm migrate' on its current node", Start, 100, "migratedfrom", "n2")
	n.refuse("stateuri: 'tcp' is reserved for migrations: run 'qm migrate' on the VM's current node", Start, 100, "stateuri", "tcp")
}

// TestSkipLockStartsAndStops has a locked VM started, paused, resumed and shut
// down; without the option each is refused.
func TestSkipLockStartsAndStops(t *testing.T) {
	n := newNode(t)
	n.do(Create, 100, blank()...)
	n.do(Configure, 100, "lock", "backup")
	n.refuse("VM is locked (backup)", Start, 100)
	for _, c := range []struct{ verb, status string }{
		{Start, "running"}, {Suspend, "paused"}, {Resume, "running"}, {Shutdown, "stopped"}, {Start, "running"}, {Stop, "stopped"},
	} {
		if c.verb == Shutdown {
			n.do(c.verb, 100, "skiplock", "1", "timeout", "1", "forceStop", "1")
		} else {
			n.do(c.verb, 100, "skiplock", "1")
		}
		n.status(100, c.status)
	}
	n.has(100, "lock: backup\n")
	if left, _ := filepath.Glob(filepath.Join(n.RunDir, "*.skiplock")); left != nil {
		t.Errorf("%q are left", left)
	}
}

// TestStopOverrulesShutdown stops a VM for whose guest, which has no system, a
// shutdown waits.
func TestStopOverrulesShutdown(t *testing.T) {
	n := newNode(t)
	n.do(Create, 100, blank()...)
	n.do(Start, 100)
	n.drop(Shutdown, 100, "timeout", "600")
	n.until("the shutdown", func() bool { return n.claimed(Shutdown) != "" })
	if log := n.do(Stop, 100, "overrule-shutdown", "1"); !strings.Contains(log, "stopped 1 task(s)") {
		t.Errorf("log %q", log)
	}
	n.status(100, "stopped")
	n.until("the end of the shutdown", func() bool { return strings.Contains(n.claimed(Shutdown), "\nstatus: ") })
	if text := n.claimed(Shutdown); !strings.Contains(text, "status: stopped as asked") {
		t.Errorf("%s", text)
	}
}

// The VM has no system, so it never obeys. Without ACPI and with down=0, a direct write of
// "stopped" kills it at once.
func TestShutdownKillsOnlyWithForceStop(t *testing.T) {
	n := newNode(t)
	n.do(Create, 100, blank("acpi", "0", "startup", "down=0")...)
	n.do(Start, 100)
	for _, verb := range []string{Shutdown, Reboot} {
		n.refuse("VM quit/powerdown failed - got timeout", verb, 100, "timeout", "1")
		if n.status(100, "running"); !power.IsOn(n.Tree, 100) {
			t.Errorf("%s: the power file was not restored", verb)
		}
	}
	began := time.Now()
	if log := n.do(Shutdown, 100, "timeout", "2", "forceStop", "1"); !strings.Contains(log, "WARN: VM 100 did not shut down within 2s") {
		t.Errorf("log %q, want a warning", log)
	}
	if n.status(100, "stopped"); time.Since(began) < 2*time.Second {
		t.Errorf("killed after %s, before the timeout", time.Since(began))
	}
	n.do(Start, 100)
	n.must(power.Write(n.Tree, 100, power.Stopped))
	n.until("the kill", func() bool { running, err := n.Running(t.Context(), 100); return err == nil && !running })
}

func TestShutdownEndsTheTriesToStart(t *testing.T) {
	n := newNode(t)
	n.do(Create, 100, append(blank(), "net0", "virtio,bridge=none")...)
	if err := power.Write(n.Tree, 100, power.Running); err != nil {
		t.Fatal(err)
	}
	if n.do(Shutdown, 100); power.IsOn(n.Tree, 100) {
		t.Error("it starts as soon as its bridge is there")
	}
}

// TestStopLeavesTheWishOfAVMThatIsElsewhere ends what runs of a VM whose
// configuration went to another node, where it is to run.
func TestStopLeavesTheWishOfAVMThatIsElsewhere(t *testing.T) {
	n := newNode(t)
	n.do(Create, 100, blank()...)
	n.do(Start, 100)
	n.must(os.MkdirAll(n.Tree.Path("nodes/n2/qemu-server"), 0o755))
	n.must(os.Rename(n.Tree.Path(n.Path(100)), n.Tree.Path("nodes/n2/qemu-server/100.conf")))
	n.refuse("Configuration file 'nodes/n3/qemu-server/100.conf' does not exist", Stop, 100, "migratedfrom", "n3")
	n.do(Stop, 100, "migratedfrom", "n2")
	n.status(100, "stopped")
	if text, err := os.ReadFile(n.Tree.Path("power/100")); string(text) != "running\n" || err != nil {
		t.Errorf("power/100: %q, %v", text, err)
	}
}

func TestNewVMsJoinPoolsAndHA(t *testing.T) {
	n := newNode(t)
	n.must(os.MkdirAll(n.Tree.Path("ha"), 0o755))
	const users = "user:a@pve:1:0::::::\n\npool:web:for%20web:9000:local:\npool:db::101::\n\nacl:1:/vms/100:a@pve:PVEVMUser:\nacl:1:/vms/101:a@pve:PVEVMUser:\n"
	n.must(n.Write(t.Context(), "user.cfg", users))
	n.must(n.Write(t.Context(), "ha/resources.cfg", "ct: 200\n\tstate started\n"))
	n.refuse("pool 'none' does not exist", Create, 100, "pool", "none")
	n.refuse("storage: storage 'none' does not exist", Create, 100, "storage", "none")
	n.do(Create, 100, blank("pool", "web", "ha-managed", "1")...)
	n.do(Clone, 100, "newid", "102", "pool", "db")
	for path, want := range map[string]string{
		"user.cfg":         strings.NewReplacer("web:for%20web:9000:", "web:for%20web:9000,100:", "db::101:", "db::101,102:").Replace(users),
		"ha/resources.cfg": "ct: 200\n\tstate started\n\nvm: 100\n\tstate stopped\n\n",
	} {
		if text, err := os.ReadFile(n.Tree.Path(path)); string(text) != want || err != nil {
			t.Errorf("%s: %q, %v; want %q", path, text, err, want)
		}
	}
	n.must(n.Write(t.Context(), "replication.cfg", "local: 100-0\n\ttarget n2\n\nlocal: 1000-0\n\ttarget n2\n"))
	n.must(n.Write(t.Context(), "ha/resources.cfg", ""))
	n.refuse("There is a replication job '100-0' for guest '100' - Please remove that first.", Destroy, 100)
	n.do(Destroy, 100, "purge", "1")
	for path, want := range map[string]string{
		"user.cfg":        strings.NewReplacer("db::101:", "db::101,102:", "acl:1:/vms/100:a@pve:PVEVMUser:\n", "").Replace(users),
		"replication.cfg": "local: 1000-0\n\ttarget n2\n",
	} {
		if text, err := os.ReadFile(n.Tree.Path(path)); string(text) != want || err != nil {
			t.Errorf("%s: %q, %v; want %q", path, text, err, want)
		}
	}
}

func TestACloneOnSharedStorageNeedsNoTaskOnItsTarget(t *testing.T) {
	n := newNode(t)
	n.must(os.MkdirAll(n.Tree.Path("nodes/n2/qemu-server"), 0o755))
	text, err := os.ReadFile(n.Tree.Path("storage.cfg"))
	n.must(err)
	n.must(n.Write(t.Context(), "storage.cfg", string(text)+"\ndir: nas\n\tpath "+n.images+"/c\n\tcontent images\n\tshared 1\n"))
	n.do(Create, 100, blank("scsi0", "nas:0.125")...)
	n.do(Create, 101, blank("scsi0", "local:0.125")...)
	n.refuse("no such cluster node 'n9'", Clone, 100, "newid", "200", "target", "n9")
	n.refuse("a linked clone is not possible, because node 'n2' does not share the storage of 'local:101/vm-101-disk-0.raw'; make a full clone instead", Clone, 101, "newid", "200", "target", "n2", "full", "0")
	n.do(Clone, 100, "newid", "200", "target", "n2")
	n.do(Clone, 101, "newid", "201", "target", "n2", "storage", "nas")
	if moved, err := os.ReadFile(n.Tree.Path("nodes/n2/qemu-server/201.conf")); !strings.Contains(string(moved), "scsi0: nas:201/vm-201-disk-0.raw,size=128M\n") {
		t.Errorf("%v: %s", err, moved)
	}
	moved, err := os.ReadFile(n.Tree.Path("nodes/n2/qemu-server/200.conf"))
	if err != nil || !strings.Contains(string(moved), "scsi0: nas:200/vm-200-disk-0.raw,size=128M\n") || n.conf(200) != "" {
		t.Errorf("%v: %s", err, moved)
	}
}

// TestResumeWithoutCheck resumes a VM whose configuration is on its way.
func TestResumeWithoutCheck(t *testing.T) {
	n := newNode(t)
	n.do(Create, 100, blank()...)
	n.do(Start, 100)
	n.do(Suspend, 100)
	n.must(os.Remove(n.Tree.Path(n.Path(100))))
	n.refuse("Configuration file 'nodes/n1/qemu-server/100.conf' does not exist", Resume, 100)
	n.do(Resume, 100, "nocheck", "1")
	n.status(100, "running")
}

// TestStartFromAState has a VM begin in a state that was saved before, in a file
// that its configuration does not know.
func TestStartFromAState(t *testing.T) {
	n := newNode(t)
	n.do(Create, 100, blank()...)
	n.do(Start, 100)
	n.do(Suspend, 100, "todisk", "1")
	n.status(100, "stopped")
	c, err := n.Load(t.Context(), 100)
	n.must(err)
	path, err := n.Catalog.Path(c.Main.Get("vmstate"))
	n.must(err)
	state := filepath.Join(t.TempDir(), "state")
	n.must(os.Rename(path, state))
	n.must(n.Edit(t.Context(), 100, func(c *guest.Config) error {
		c.Main.Delete("lock", "vmstate", "runningmachine", "runningcpu", "running-nets-host-mtu")
		return nil
	}))
	n.do(Start, 100, "stateuri", state)
	n.status(100, "running")
	if argv := n.argv(100); !slices.Contains(argv, "-incoming") {
		t.Errorf("%q", argv)
	}
	n.do(Stop, 100)
	n.status(100, "stopped")
	n.do(Start, 100)
	if argv := n.argv(100); slices.Contains(argv, "-incoming") {
		t.Errorf("the next start begins there too: %q", argv)
	}
}

func TestAFrozenVMStartsAndWaitsForResume(t *testing.T) {
	n := newNode(t)
	n.do(Create, 100, blank("freeze", "1")...)
	n.do(Start, 100)
	n.status(100, "prelaunch")
	n.do(Resume, 100)
	n.status(100, "running")
}

func TestAFailedStartWithADeviceIsNotRepeated(t *testing.T) {
	n := newNode(t)
	refused := func(verb string, params ...string) {
		t.Helper()
		if _, err := n.task(verb, 100, params...); err == nil || !strings.Contains(err.Error(), "this node has no PCI device fffe:ff:1f.7") {
			t.Errorf("%s: got %v, want the missing device", verb, err)
		}
		if text, err := os.ReadFile(n.Tree.Path("power/100")); string(text) != "stopped\n" {
			t.Errorf("%s: the power file has %q (%v), want stopped", verb, text, err)
		}
	}
	refused(Create, blank("hostpci0", "fffe:ff:1f.7", "start", "1")...)
	refused(Start)
}

func TestARollbackOfAFrozenVMEnds(t *testing.T) {
	n := newNode(t)
	n.do(Create, 100, blank("freeze", "1", "scsi0", "local:0.0625,format=qcow2")...)
	n.do(Start, 100)
	n.do(Snapshot, 100, "snapname", "frozen", "vmstate", "1")
	n.until("the agent to see that the VM stays paused", func() bool { return n.Said(100).Value("guest") == "paused" })
	if wanted, err := n.Tree.Text("power/100"); !strings.HasPrefix(wanted, "paused") {
		t.Errorf("after the snapshot the power file is %q, %v; want paused", wanted, err)
	}
	n.do(Rollback, 100, "snapname", "frozen")
	n.status(100, "prelaunch")
}
