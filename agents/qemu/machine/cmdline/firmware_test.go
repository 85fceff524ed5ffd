package cmdline_test

import (
	"strings"
	"testing"

	"etcpve/agents/qemu/machine/cmdline"
	"etcpve/agents/qemu/machine/confidential"
	"etcpve/agents/qemu/prepare/firmware"
)

// TestNodeWithoutSmallUEFI is one of Debian 13: every VM boots the large build, and a saved state
// finds flash chips of the sizes that it has.
func TestNodeWithoutSmallUEFI(t *testing.T) {
	host, volume := plain()
	host.Firmware.Files = debian13Firmware().Files
	const small = "bios: ovmf\nefidisk0: local:1/e.raw"
	for _, config := range []string{"bios: ovmf", small + ",efitype=4m", small} {
		command, err := build(host, volume, config)
		if args := strings.Join(command.Args, " "); err != nil || !strings.Contains(args, `/fw/OVMF_CODE_4M.fd`) || strings.Contains(args, "131072") || command.LargerStore != (config == small) {
			t.Errorf("%s: %+v, %v", config, command, err)
		}
	}
	command, err := cmdline.Build(cmdline.Guest{VMID: 100, Config: mainSection(small), Volume: volume, Resumes: true}, host)
	if args := strings.Join(command.Args, " "); err != nil || command.LargerStore || !strings.Contains(args, `"size":1966080`) || !strings.Contains(args, `"size":131072`) {
		t.Errorf("a saved state: %+v, %v", command, err)
	}
}

func TestSecureBootThatIsNotEnforcedIsAWarning(t *testing.T) {
	host, volume := plain()
	for config, want := range map[string]string{
		"machine: q35\nefidisk0: local:1/e.raw,efitype=4m,pre-enrolled-keys=1": "",
		"efidisk0: local:1/e.raw,efitype=4m":                                   "",
		"efidisk0: local:1/e.raw,efitype=4m,pre-enrolled-keys=1":               "efidisk0: Secure Boot needs machine: q35; on i440fx, Debian 13's firmware boots unsigned loaders",
		"machine: q35\nefidisk0: local:1/e.raw,pre-enrolled-keys=1":            "efidisk0: Secure Boot is off: pre-enrolled-keys needs a new EFI disk with efitype=4m",
	} {
		config = "bios: ovmf\n" + config
		command, err := build(host, volume, config)
		atStart, before := strings.Join(command.Warnings, "; "), strings.Join(cmdline.FirmwareWarnings(mainSection(config), host), "; ")
		if err != nil || atStart != want || before != want {
			t.Errorf("%q: got %q at the start and %q before it, %v; want %q", config, atStart, before, err, want)
		}
	}
}

func TestABootDiskThatUEFICannotReadIsAWarning(t *testing.T) {
	host, volume := plain()
	const disks = "bios: ovmf\nscsi0: local:1/a.raw\nide2: local:1/c.raw,media=cdrom\n"
	for _, c := range []struct{ dir, config, want string }{
		{firmware.Dir, "scsihw: pvscsi\nboot: order=ide2;scsi0", "no driver for pvscsi and cannot boot from scsi0: attach that disk as sata0"},
		{firmware.Dir, "scsihw: megasas\nboot: order=scsi0;sata0\nsata0: local:1/b.raw", "no driver for megasas and cannot boot from scsi0: attach that disk as sata1"},
		{firmware.Dir, "scsihw: pvscsi\nboot: order=sata0;scsi0\nsata0: local:1/b.raw", ""},
		{firmware.Dir, "scsihw: virtio-scsi-single\nboot: order=scsi0", ""},
		{firmware.ProxmoxDir, "scsihw: pvscsi\nboot: order=scsi0", ""},
		{firmware.ProxmoxDir, "bootdisk: scsi0", "no driver for lsi"},
	} {
		host.Firmware.Dir = c.dir
		command, err := build(host, volume, disks+c.config)
		atStart, before := strings.Join(command.Warnings, "; "), strings.Join(cmdline.FirmwareWarnings(mainSection(disks+c.config), host), "; ")
		if err != nil || atStart != before || !strings.Contains(atStart, c.want) || (atStart == "") != (c.want == "") {
			t.Errorf("%+v: got %q at the start and %q before it, %v", c, atStart, before, err)
		}
	}
}

func TestDebian13HasNoFirmwareForSNPAndTDX(t *testing.T) {
	host, volume := plain()
	host.Firmware, host.KVM, host.QEMU = debian13Firmware(), true, cmdline.Version{Major: 11, Minor: 1}
	host.Encryption = confidential.Encryption{SEV: true, SNP: true, TDX: true}
	for config, want := range map[string]string{
		"amd-sev: snp":                 "amd-sev: this node has no UEFI firmware for SEV-SNP",
		"intel-tdx: tdx,attestation=0": "intel-tdx: this node has no UEFI firmware for TDX",
	} {
		if _, err := build(host, volume, "bios: ovmf\nmachine: q35\n"+config); err == nil || !strings.HasPrefix(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", config, err, want)
		}
	}
}

// debian13Firmware returns the files of that release's package ovmf.
func debian13Firmware() firmware.Set {
	return firmware.Set{Dir: firmware.Dir, Files: []string{"OVMF_CODE_4M.fd", "OVMF_CODE_4M.secboot.fd", "OVMF_VARS_4M.fd", "OVMF_VARS_4M.ms.fd"}}
}
