package verbs

import (
	"bytes"
	"encoding/binary"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"etcpve/agents/qemu/prepare/unpacked"
	"etcpve/agents/storage"
	"etcpve/fixtures/system"
)

const (
	secureVars = "/usr/share/OVMF/OVMF_VARS_4M.ms.fd"
	signedShim = unpacked.Root + "/usr/lib/shim/shimx64.efi.signed"
)

// uefi makes a VM whose variables are those of Debian's firmware, with the
// certificates of 2011. It boots from a disk with a loader that only the key of
// 2023 has signed.
func (n *scene) uefi(format string) {
	n.Helper()
	for _, need := range []string{secureVars, signedShim} {
		if _, err := os.Stat(need); err != nil {
			n.Skip(err)
		}
	}
	if vars, err := os.ReadFile(secureVars); err != nil || bytes.Contains(vars, []byte("UEFI CA 2023")) {
		n.Skipf("%s has the certificates already, %v", secureVars, err)
	}
	boot := n.TempDir()
	n.must(os.MkdirAll(filepath.Join(boot, "EFI/BOOT"), 0o755))
	loader, err := os.ReadFile(signedShim)
	n.must(err)
	n.must(os.WriteFile(filepath.Join(boot, "EFI/BOOT/BOOTX64.EFI"), onlyLastSignature(loader), 0o644))

	efi, err := n.Catalog.Alloc(n.Context(), "local", storage.Request{VMID: 100, Format: format, Bytes: 528 << 10})
	n.must(err)
	path, err := n.Catalog.Path(efi.String())
	n.must(err)
	n.must(exec.Command("qemu-img", "convert", "-n", "-f", "raw", "-O", format, secureVars, path).Run())
	n.must(n.Node.Write(n.Context(), n.Path(100), strings.Join([]string{
		"args: -drive file=fat:" + boot + ",format=raw,if=none,id=boot,readonly=on -device virtio-blk-pci,drive=boot,bootindex=1",
		"bios: ovmf", "machine: q35", "memory: 128", "vga: none", "serial0: socket",
		"efidisk0: " + efi.String() + ",efitype=4m,pre-enrolled-keys=1,size=528K",
	}, "\n")+"\n"))
}

// onlyLastSignature takes the others from a program for UEFI. A signature is not
// about the table of signatures, which the fifth directory of the header points to.
func onlyLastSignature(program []byte) []byte {
	header := binary.LittleEndian.Uint32(program[0x3c:])
	directory := program[header+24+112+4*8:]
	at, size := binary.LittleEndian.Uint32(directory), binary.LittleEndian.Uint32(directory[4:])
	table := program[at : at+size]
	for {
		next := (binary.LittleEndian.Uint32(table) + 7) &^ 7
		if int(next) >= len(table) {
			break
		}
		table = table[next:]
	}
	binary.LittleEndian.PutUint32(directory[4:], uint32(len(table)))
	return append(program[:at:at], table...)
}

func TestANewVMStartsWhatTheNewKeySigned(t *testing.T) {
	system.Test(t)
	n := newNode(t)
	n.uefi("raw")
	n.do(Configure, 100, "efidisk0", "local:1,efitype=4m,pre-enrolled-keys=1")
	log := n.do(Start, 100)
	_, err := os.Stat("/usr/lib/python3/dist-packages/virt/firmware/certs/WindowsUEFICA2023.pem")
	if hasAll := err == nil; strings.Contains(n.conf(100), "ms-cert=2023k") != hasAll || strings.Contains(log, "python3-virt-firmware") == hasAll {
		t.Errorf("all certificates are installed: %t, but the VM has\n%s\nand its start says\n%s", hasAll, n.conf(100), log)
	}
	n.shell(100, "", `Failed to open \EFI\BOOT\grubx64.efi`) // says shim, which has started
}

// TestEnrolledFirmwareStartsWhatTheNewKeySigned boots a VM with Secure Boot before
// and after.
func TestEnrolledFirmwareStartsWhatTheNewKeySigned(t *testing.T) {
	system.Test(t)
	n := newNode(t)
	n.uefi("qcow2")
	if log := n.do(Start, 100); !strings.Contains(log, "run 'qm enroll-efi-keys'") {
		t.Errorf("the start has no warning about the old certificates:\n%s", log)
	}
	n.shell(100, "", "Access Denied")
	n.refuse("VM 100 is running: shut it down first", Enroll, 100)
	n.do(Stop, 100)
	n.status(100, "stopped")
	log := n.do(Enroll, 100)
	if !strings.Contains(log, "enrolling 'Microsoft UEFI CA 2023' into db") {
		t.Error(log)
	}
	n.has(100, "efidisk0: local:100/vm-100-disk-0.qcow2,efitype=4m,ms-cert=2023")
	n.do(Start, 100)
	n.shell(100, "", `Failed to open \EFI\BOOT\grubx64.efi`) // says shim, which has started
}

func TestEnrollRefuses(t *testing.T) {
	n := newNode(t)
	n.uefi("raw")
	whole := n.conf(100)
	for change, want := range map[string]string{
		"pre-enrolled-keys=1|pre-enrolled-keys=0": "efidisk0: pre-enrolled-keys is not set, so Microsoft's keys are not enrolled",
		"efidisk0: |#":             "VM 100 has no EFI disk",
		"memory: 128|lock: backup": "VM is locked (backup)",
		"memory: 128|template: 1":  "VM 100 is a template, so its disks cannot be changed",
	} {
		old, now, _ := strings.Cut(change, "|")
		n.must(n.Node.Write(n.Context(), n.Path(100), strings.Replace(whole, old, now, 1)))
		n.refuse(want, Enroll, 100)
	}
	n.must(n.Node.Write(n.Context(), n.Path(100), whole))
	path, err := n.Catalog.Path("local:100/vm-100-disk-0.raw")
	n.must(err)
	n.must(os.WriteFile(path, make([]byte, 528<<10), 0o600))
	n.refuse("efidisk0: the EFI disk is still empty: the first start initializes it with the newest certificates", Enroll, 100)
}

// TestEnrollThatIsKilled lets the next agent do it.
func TestEnrollThatIsKilled(t *testing.T) {
	n := newNode(t)
	n.end()
	kill := n.spawn()
	n.uefi("raw")
	n.drop(Enroll, 100)
	n.until("the beginning", func() bool { return strings.Contains(n.claimed(Enroll), "begun: 1") })
	kill()
	n.spawn()
	n.until("the end of the task", func() bool { return strings.Contains(n.claimed(Enroll), "\nstatus: ") })
	n.has(100, "efidisk0: local:100/vm-100-disk-0.raw,efitype=4m,ms-cert=2023")
}
