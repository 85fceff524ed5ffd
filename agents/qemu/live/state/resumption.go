package state

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"etcpve/agents/qemu/machine"
	"etcpve/agents/qemu/machine/cmdline"
	"etcpve/cfs/format/lazyregexp"
)

// A Resumption is a saved state and what it needs. Without a state it is what one
// start does in another way than the configuration says.
type Resumption struct {
	Volume  string `json:"volume,omitempty"`
	Machine string `json:"machine,omitempty"` // type with version; without a state, options behind it
	CPU     string `json:"cpu,omitempty"`     // as given to QEMU
	HostMTU string `json:"mtu,omitempty"`     // of each NIC that offers one

	Suspended bool `json:"-"` // the configuration names it, and stops to do so
	Arrives   bool `json:"-"` // it comes from another node instead of a volume
}

// ProxmoxMachine returns the machine type of a state that Proxmox VE has saved or sends, and "" for any other.
// Proxmox VE adds "+pveN" to the type; its releases before that noted no CPU.
func (r Resumption) ProxmoxMachine() string {
	switch {
	case !r.Waits() || r.Machine == "":
		return ""
	case cmdline.IsProxmoxMachine(r.Machine):
		return r.Machine
	case r.CPU == "":
		return strings.TrimSuffix(r.Machine, ".pxe") + "+pve0"
	}
	return ""
}

// pinned reports whether the machine type says which rules make the guest's hardware, as it does
// for a state of Proxmox VE and for a boot on another machine. A state that was saved here has
// hardware by the rules of the guest's configuration, on whatever version the node's QEMU was.
func (r Resumption) pinned() bool { return r.ProxmoxMachine() != "" || !r.Waits() }

// Waits reports whether QEMU has to wait for a state.
func (r Resumption) Waits() bool { return r.Volume != "" || r.Arrives }

var machineVersion = lazyregexp.New(`-(\d+\.\d+)`)

// CheckQEMU refuses a node's QEMU that is older than the machine of the state. A VM that boots would get
// an older machine, but a state fits only its own.
func (r Resumption) CheckQEMU(qemu machine.Version, node string) error {
	found := machineVersion.FindStringSubmatch(r.Machine)
	if found == nil || !r.Waits() {
		return nil
	}
	needed := machine.VersionOf(found[1])
	if qemu.AtLeast(needed.Major, needed.Minor) {
		return nil
	}
	return fmt.Errorf("the VM runs on machine version %s, but node '%s' has QEMU %s; install QEMU %[1]s or newer there "+
		"(on Debian 13: apt install -t trixie-backports qemu-system-x86 qemu-utils)", needed, node, qemu)
}

// On returns the configuration with the hardware that the state was saved on.
func (r Resumption) On(c cmdline.Config) cmdline.Config {
	c = maps.Clone(c)
	c[cmdline.RunningMTU] = r.HostMTU
	delete(c, cmdline.RunningMachine)
	if r.Waits() {
		c[cmdline.RunningMachine] = cmp.Or(r.ProxmoxMachine(), r.Machine)
	}
	if r.Machine != "" && r.pinned() {
		c[cmdline.ConfiguredMachine], c["machine"] = c["machine"], r.machine(c["machine"])
	}
	return c
}

// machine is a setting with another type. The type stands first, or behind its
// name; other options stay unless they are given too.
func (r Resumption) machine(setting string) string {
	parts := strings.Split(r.Machine, ",")
	given := func(key string) bool {
		return slices.ContainsFunc(parts, func(p string) bool { return strings.HasPrefix(p, key+"=") })
	}
	for part := range strings.SplitSeq(setting, ",") {
		if key, _, named := strings.Cut(part, "="); named && key != "type" && !given(key) {
			parts = append(parts, part)
		}
	}
	return strings.Join(parts, ",")
}

// Arguments makes a command line wait for the state.
func (r Resumption) Arguments(args []string) []string {
	args = slices.Clone(args)
	if i := slices.Index(args, "-cpu"); i >= 0 && i+1 < len(args) && r.CPU != "" {
		args[i+1] = r.CPU
	}
	if i := slices.Index(args, "-machine"); i >= 0 && i+1 < len(args) && r.Machine != "" && !r.pinned() {
		options := strings.Split(args[i+1], ",")
		for k, option := range options {
			if strings.HasPrefix(option, "type=") {
				options[k] = "type=" + r.Machine
			}
		}
		args[i+1] = strings.Join(options, ",")
	}
	if !r.Waits() {
		return args
	}
	return append(args, "-incoming", "defer")
}
