package cmdline_test

import (
	"strings"
	"testing"

	"etcpve/agents/qemu/machine/cmdline"
)

// TestNodeWithoutSmallUEFI is one of Debian 13: every VM boots the large build, and a saved state
// finds flash chips of the sizes that it has.
func TestNodeWithoutSmallUEFI(t *testing.T) {
	host, volume := plain()
	host.OnlyLarge = true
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
