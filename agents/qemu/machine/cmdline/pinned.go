package cmdline

import (
	"strings"

	"etcpve/agents/qemu/machine"
)

// Settings that describe one run of a VM instead of the VM. state.Resumption adds them to its configuration.
const (
	// RunningMachine is the machine type, with its version, on which the state was saved.
	RunningMachine = "runningmachine"
	// ConfiguredMachine keeps the VM's own machine setting if the run replaces it.
	ConfiguredMachine = "configured-machine"
)

// IsProxmoxMachine reports whether a saved state with this machine type was made by Proxmox VE, which
// adds "+pveN" to the type. Such a state fits only the hardware that Proxmox VE builds for that version.
func IsProxmoxMachine(running string) bool { return strings.Contains(running, "+pve") }

// hasProxmoxState reports whether the guest has been running since Proxmox VE started it.
func (b *builder) hasProxmoxState() bool { return IsProxmoxMachine(b.config[RunningMachine]) }

// isLegacy reports whether the guest has the layout of etcpve's first releases instead of Proxmox VE's.
func (b *builder) isLegacy() bool { return b.config["pci-layout"] == "legacy" && !b.hasProxmoxState() }

// configuredMachine is the machine type of the VM's own configuration, whatever this run replaces it with.
func (b *builder) configuredMachine() machine.Type {
	setting, isReplaced := b.config[ConfiguredMachine]
	if !isReplaced {
		return b.machine
	}
	t, _, _ := Config{"machine": setting}.MachineType(b.machine.ARM, b.host.Node) // an invalid type has no version and no suffix
	return t
}

// createdWith is the version of the QEMU that created the guest, or zero if that is unknown.
func (b *builder) createdWith() Version {
	meta, _ := b.config.Options("meta", "") // board reports the error
	return machine.VersionOf(meta["creation-qemu"])
}

// hasReached reports whether the guest has had a machine of at least this version. A guest without a
// pinned version follows QEMU, but does not go back behind the one that created it.
func (b *builder) hasReached(major, minor int) bool {
	if b.machine.Version != machine.Latest {
		return b.machine.Pinned(major, minor)
	}
	runsOn := b.host.QEMU
	if saved := b.config[RunningMachine]; saved != "" {
		runsOn = machine.VersionOf(saved[strings.LastIndex(saved, "-")+1:])
	}
	return runsOn.AtLeast(major, minor) || b.createdWith().AtLeast(major, minor)
}
