package verbs

import (
	"os/exec"
	"strings"
	"testing"
)

// TestFirmwareDisksOfARunningVMAreMovedOrRefused: variables of UEFI go along with
// their disk, however often; the TPM's emulator cannot be told of another volume.
func TestFirmwareDisksOfARunningVMAreMovedOrRefused(t *testing.T) {
	if _, err := exec.LookPath("swtpm"); err != nil {
		t.Skip(err)
	}
	n := newNode(t)
	n.do(Create, 100, blank("memory", "64", "bios", "ovmf", "efidisk0", "local:1,efitype=4m", "tpmstate0", "local:1,version=v2.0")...)
	n.do(Start, 100)
	n.refuse("cannot move TPM state while VM is running", Move, 100, "disk", "tpmstate0", "storage", "other", "delete", "1")
	n.do(Create, 101, blank()...)
	n.refuse("cannot move TPM state while VM is running", Move, 100, "disk", "tpmstate0", "target-vmid", "101")
	n.do(Move, 100, "disk", "efidisk0", "storage", "other", "delete", "1")
	n.do(Move, 100, "disk", "efidisk0", "storage", "local", "delete", "1")
	n.has(100, "efidisk0: local:100/vm-100-disk-0.raw,efitype=4m,size=528K")
	n.status(100, "running")
	n.do(Move, 100, "disk", "efidisk0", "storage", "local", "format", "qcow2", "delete", "1")
	n.has(100, "efidisk0: local:100/vm-100-disk-2.qcow2,efitype=4m,size=528K")
	n.do(Stop, 100)
	n.do(Move, 100, "disk", "tpmstate0", "storage", "other", "delete", "1")
	n.do(Start, 100)
}

func TestARunningVMWithABIOSSnapshotsItsIdleEFIDisk(t *testing.T) {
	n := newNode(t)
	n.do(Create, 100, blank("efidisk0", "local:1,format=qcow2")...)
	n.do(Start, 100)
	n.do(Snapshot, 100, "snapname", "first")
	if list := n.image("local:100/vm-100-disk-0.qcow2", "snapshot", "-l"); !strings.Contains(list, "first") {
		t.Errorf("the EFI disk has the snapshots %q, want 'first'", list)
	}
}
