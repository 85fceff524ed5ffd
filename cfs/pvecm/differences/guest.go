package differences

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/format/text"
	"etcpve/cfs/layout"
)

func ofGuest(g layout.Guest, content, qemu string) (all []text.Error) {
	config, _ := guest.Parse(g.Kind, g.VMID, content) // the syntax check reports its problems
	note := func(key, format string, args ...any) {
		all = append(all, text.Error{File: g.Path(), Key: key, Message: fmt.Sprintf(format, args...)})
	}
	if strings.HasSuffix(config.Main.Get("hookscript"), ".pl") {
		note("hookscript", "the script cannot use the Perl modules of Proxmox VE (PVE::...)")
	}
	if g.Kind != layout.QEMU {
		return all
	}
	if config.Main.Has("vmstate") {
		note("vmstate", "the memory of this hibernated VM cannot be loaded; resume it and shut it down before the move")
	}
	for name, snapshot := range config.Snapshots {
		if snapshot.Has("vmstate") {
			note("vmstate", "the memory of the snapshot '%s' cannot be loaded; after a rollback to it, delete the key vmstate to boot from its disks", name)
		}
	}
	machine := config.Main.Get("machine")
	if pinned := version.FindString(machine); isNewer(pinned, qemu) {
		note("machine", "version %s is newer than QEMU %s, so the guest will see slightly different hardware", pinned, qemu)
	}
	cpu, _ := config.Main.Values(g.Kind, "cpu") // the syntax check reports its problems
	if problem := missingCPUModel(cpu["cputype"], qemu); problem != "" {
		note("cpu", "%s", problem)
	}
	if !config.Main.Has("efidisk0") || config.Main.Get("bios") != "ovmf" {
		return all
	}
	efi, _ := config.Main.Values(g.Kind, "efidisk0") // the syntax check reports its problems
	if efi["efitype"] != "4m" {
		note("efidisk0", "on Debian 13, this 2 MB EFI disk is converted to efitype=4m at the next boot")
	}
	if schema.IsTrue(efi["pre-enrolled-keys"], false) && !strings.Contains(machine, "q35") {
		note("efidisk0", "Secure Boot is enforced only with a q35 machine")
	}
	return all
}

var version = regexp.MustCompile(`\d+\.\d+`)

// isNewer compares two versions of the form MAJOR.MINOR. An empty one is the oldest.
func isNewer(a, b string) bool { return slices.Compare(versionNumbers(a), versionNumbers(b)) > 0 }

func versionNumbers(v string) (numbers []int) {
	for part := range strings.SplitSeq(v, ".") {
		n, _ := strconv.Atoi(part) // 0 for an empty one
		numbers = append(numbers, n)
	}
	return numbers
}
