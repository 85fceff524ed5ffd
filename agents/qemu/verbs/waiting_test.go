package verbs

import (
	"errors"
	"strings"
	"testing"

	"etcpve/agents/backup"
	"etcpve/agents/storage"
	"etcpve/cfs/format/guest"
)

// behind starts a VM and edits its file in ways that wait for a restart. It runs with the disks
// a, b and c; the file has the first two swapped, d in place of c, e besides, and more memory.
func (n *scene) behind() (disks map[string]string) {
	n.Helper()
	disks = map[string]string{}
	for _, word := range strings.Fields("a b c d e") {
		disks[word] = n.disk(100, "qcow2")
		n.fillDisk(disks[word], word)
	}
	write := func(memory, more string, words ...string) {
		text := "acpi: 0\nballoon: 0\nvga: none\ntablet: 0\nmemory: " + memory + "\n" + more
		for i, word := range words {
			text += "sata" + string(rune('0'+i)) + ": " + disks[word] + "\n"
		}
		n.must(n.Node.Write(n.Context(), n.Path(100), text))
	}
	write("32", "serial0: socket\n", "a", "b", "c")
	n.do(Start, 100)
	write("64", "name: edited\nunused0: "+disks["c"]+"\n", "b", "a", "d", "e")
	return disks
}

// drives requires the disks of a VM, from sata0 on, to hold the words.
func (n *scene) drives(vmid uint32, words ...string) {
	n.Helper()
	c, err := n.Load(n.Context(), vmid)
	n.must(err)
	for i, word := range words {
		volume, _, _ := strings.Cut(c.Main.Get("sata"+string(rune('0'+i))), ",")
		n.reads(volume, word)
	}
}

func TestCopiesHaveWhatTheFileNames(t *testing.T) {
	n := newNode(t)
	n.vault()
	disks := n.behind()
	for i, target := range []string{"local", "vault"} {
		log := n.do(backup.Task, 100, "vmid", "100", "storage", target)
		if want := "sata2: the VM runs with '" + disks["c"] + "', which is not configured any more"; !strings.Contains(log, want) {
			t.Errorf("the log has no %q:\n%s", want, log)
		}
		all, err := n.Catalog.List(n.Context(), target, "backup", 100)
		n.must(err)
		n.do(Restore, uint32(101+i), "archive", target+":"+all[0].Name)
		n.drives(uint32(101+i), "b", "a", "d", "e")
		n.letGo(100)
	}
	n.do(Clone, 100, "newid", "103", "full", "1")
	n.drives(103, "b", "a", "d", "e")

	n.do(backup.Task, 100, "vmid", "100", "storage", "vault", "mode", "stop")
	n.do(Restore, 104, "archive", n.snapshots()[1])
	n.drives(104, "b", "a", "d", "e")
}

func TestADiskIsNotMovedUnderAnotherKeyThanItRunsWith(t *testing.T) {
	n := newNode(t)
	n.behind()
	n.refuse("can't move 'local:100/vm-100-disk-1.qcow2': it is still in use as sata1, until VM 100 is started again", Move, 100, "disk", "sata0", "storage", "other", "delete", "1")
	n.do(Move, 100, "disk", "sata2", "storage", "other", "delete", "1")
	n.drives(100, "b", "a", "d", "e")
	if _, open, err := n.Job(100, nil, nil).Open(n.Context(), "local:100/vm-100-disk-2.qcow2"); !open || err != nil {
		t.Errorf("the disk that the VM runs with is taken for given up: %v", err)
	}
}

// TestWhatElseADriveSaysGoesOnWaiting when its volume is moved and enlarged.
func TestWhatElseADriveSaysGoesOnWaiting(t *testing.T) {
	n := newNode(t)
	n.do(Create, 100, blank("sata0", "local:0.01")...)
	n.do(Start, 100)
	n.must(n.Node.Write(n.Context(), n.Path(100), strings.Replace(n.conf(100), ",size=", ",ssd=1,size=", 1)))
	n.do(Move, 100, "disk", "sata0", "storage", "other")
	n.do(Resize, 100, "disk", "sata0", "size", "32M")
	c, err := n.Load(n.Context(), 100)
	n.must(err)
	behind, err := n.Behind(c)
	if want := "other:100/vm-100-disk-0.raw,size=32M"; behind["sata0"] != want || err != nil {
		t.Errorf("in effect: %q, %v; want %q", behind, err, want)
	}
}

func TestASnapshotWithMemoryHasTheHardwareInEffect(t *testing.T) {
	n := newNode(t)
	disks := n.behind()
	n.do(Snapshot, 100, "snapname", "live", "vmstate", "1")
	n.drives(100, "b", "a", "d", "e")
	n.do(Rollback, 100, "snapname", "live")
	n.status(100, "running")
	n.drives(100, "a", "b", "c")
	n.has(100, "memory: 32", "!memory: 64", "serial0: socket", "name: edited", "unused1: "+disks["d"], "unused2: "+disks["e"])
}

func TestASnapshotWithMemoryHasWhatWasJustChanged(t *testing.T) {
	n := newNode(t)
	n.do(Create, 100, blank("scsi0", "local:0.01,format=qcow2", "scsi1", "local:0.01,format=raw")...)
	n.do(Start, 100)
	n.do(Configure, 100, "delete", "scsi1")
	n.do(Snapshot, 100, "snapname", "live", "vmstate", "1")
	n.has(100, "!scsi1:")
}

func TestChangesGoOnWaitingThroughASuspension(t *testing.T) {
	n := newNode(t)
	n.behind()
	n.do(Suspend, 100, "todisk", "1")
	n.do(Start, 100)
	n.status(100, "running")
	n.drives(100, "a", "b", "c")
	n.has(100, "memory: 32", "[PENDING]", "memory: 64", "delete: serial0", "!lock:")

	n.do(Stop, 100)
	n.do(Start, 100)
	n.until("the changes", func() bool { return !strings.Contains(n.conf(100), "[PENDING]") })
	n.drives(100, "b", "a", "d", "e")
	n.has(100, "memory: 64", "name: edited", "!serial0:")
}

func TestAMoveByCommandsWaitsAndIsRevertedWhole(t *testing.T) {
	n := newNode(t)
	n.do(Create, 100, blank("scsi0", "local:0.01", "boot", "order=scsi0")...)
	n.do(Start, 100)
	const disk = "local:100/vm-100-disk-0.raw"
	isAttached := func() {
		t.Helper()
		if key, _, err := n.Job(100, nil, nil).Open(n.Context(), disk); key != "scsi0" || err != nil {
			t.Fatalf("the VM has the disk as %q, %v; want scsi0", key, err)
		}
	}
	n.do(Configure, 100, "delete", "scsi0", "force", "1", "sata0", disk, "boot", "order=sata0")
	isAttached()
	n.has(100, "sata0: "+disk, "!unused")
	n.do(Configure, 100, "revert", "sata0")
	isAttached()
	n.has(100, "scsi0: "+disk, "boot: order=scsi0", "!sata0", "!unused")
}

func TestRevertingADetachBringsTheBootOrderBack(t *testing.T) {
	n := newNode(t)
	n.do(Create, 100, blank("sata0", "local:0.01", "scsi0", "local:0.01", "ide2", "none,media=cdrom", "boot", "order=sata0;scsi0;ide2")...)
	n.do(Start, 100)
	for _, key := range []string{"sata0", "boot"} {
		n.do(Configure, 100, "delete", "sata0")
		n.has(100, "boot: order=scsi0;ide2", "unused0: ")
		n.do(Configure, 100, "revert", key)
		n.has(100, "sata0: local:100/", "boot: order=sata0;scsi0;ide2", "!unused")
		n.until("that nothing waits", func() bool { return n.Said(100).State == "applied" })
	}
	n.do(Configure, 100, "delete", "scsi0")
	n.until("that the order follows the unplugged disk", func() bool { return n.Said(100).State == "applied" })
}

func TestRevertingAPasswordBringsTheFormerOneBack(t *testing.T) {
	n := newNode(t)
	const former = "$5$salt$former"
	n.do(Create, 100, blank("ide2", "local:cloudinit", "cipassword", former)...)
	n.do(Start, 100)
	n.do(Configure, 100, "cipassword", "$5$salt$other")
	if said := n.said(100); !strings.Contains(said, "current: cipassword: ***") || strings.Contains(said, former) {
		t.Errorf("the status has to say that a password is in effect, and not which:\n%s", said)
	}
	n.do(Configure, 100, "revert", "cipassword")
	n.has(100, "cipassword: "+former)
}

func TestAForcedRemovalDeletesTheDiskAfterItsUnplug(t *testing.T) {
	n := newNode(t)
	n.do(Create, 100, blank("scsi1", "local:0.01", "sata0", "local:0.01")...)
	n.do(Start, 100)
	c, err := n.Load(n.Context(), 100)
	n.must(err)
	unplugged, kept := guest.BareVolume(c.Main.Get("scsi1")), guest.BareVolume(c.Main.Get("sata0"))
	n.do(Configure, 100, "delete", "scsi1,sata0", "force", "1")
	n.has(100, "unused0: "+kept, "!unused1")
	if _, err := n.Catalog.LookUp(n.Context(), unplugged); !errors.Is(err, storage.ErrNoVolume) {
		t.Errorf("looking up the unplugged disk: %v, want that it is deleted", err)
	}
}
