// Package cmdline turns the configuration of a VM into the command line of its
// QEMU, and into the same devices as QMP wants them when they are plugged in
// while it runs.
//
// It owns the layout of the virtual machine: identifiers, buses and addresses
// are those of Proxmox VE, so that a guest finds its hardware where it was. It
// is pure: it reads no file, starts nothing, and learns what the machine can do
// from a Host.
package cmdline

import (
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"etcpve/agents/kit/confine"
	"etcpve/agents/network/bridgeport"
	"etcpve/agents/qemu/machine"
	"etcpve/agents/qemu/machine/blockdev"
	"etcpve/agents/qemu/machine/confidential"
	"etcpve/agents/qemu/machine/config"
	"etcpve/agents/qemu/machine/qdev"
	"etcpve/agents/qemu/prepare/firmware"
	"etcpve/cfs/format/shellwords"
)

// A Host is what the command line depends on besides the configuration.
type Host struct {
	Binary    string       // the QEMU to run
	QEMU      Version      // of Binary
	KVM       bool         // guests really run under KVM here
	VhostNet  bool         // the kernel has vhost-net
	Firmware  firmware.Set // the UEFI builds that are installed
	RunDir    string       // where sockets, pid files and volatile state live
	CDROM     string       // the node's own drive, for the volume "cdrom"; may be empty
	HugeDir   string       // default HugeDir
	Scratch   string       // directory for what a drive with snapshot=1 writes
	Arch      string       // of the node: x86_64 or aarch64
	CPUVendor string       // of the node's CPU, as CPUID has it

	AddressBits int // of physical memory, that the node's CPU has; 0 if it does not say

	// Sealed guests reach nothing: their NICs end in QEMU, and of the operator's args only
	// what they boot counts.
	Sealed bool

	Node       string                  // its name
	Encryption confidential.Encryption // of the memory of guests, that the CPU can do

	// Bridge returns the MTU of a bridge, if it exists.
	Bridge func(name string) (mtu int, ok bool)

	// Models are the CPU models of virtual-guest/cpu-models.conf by name, each
	// with its properties.
	Models map[string]Options

	// Functions lists the functions of the PCI device at an address without a
	// function, such as "0000:01:00".
	Functions func(address string) []string

	// USB returns what a mapping stands for on this node, as a USB key has it,
	// Directory a path; PCI returns the alternatives, any of which will do.
	USB       func(mapping string) (host string, err error)
	Directory func(mapping string) (path string, err error)
	PCI       func(mapping string) ([]PCIDevice, error)
}

// A Volume is a disk image as QEMU has to open it.
type Volume = blockdev.Volume

// A Guest is a VM to be started.
type Guest struct {
	VMID   uint32
	Config Config

	// Volume finds the image behind a volume ID or an absolute path.
	Volume func(id string) (Volume, error)

	Resumes bool // it goes on from a saved state instead of booting

	Restricted []string // keys of the NICs without a bridge that must reach nothing

	// PCI are the devices that the node has reserved for it, by key. Without them, each key gets its first choice.
	PCI map[string]PCIAssignment
}

// A Command is the command line with what must exist before it can run.
type Command struct {
	Binary   string
	Args     []string
	Taps     []bridgeport.Port // become ports of their bridges once QEMU has made them
	Shares   []Share           // to serve first
	Copies   []Copy            // files to make first
	Overlays []Overlay         // images to make first, anew
	TPM      *TPM              // emulator to start first
	Pages    Pages             // to set aside first
	PCI      []PCIRequest      // to reserve and bind first
	CPUs     string            // of the node that QEMU may use, as a list; "" for all
	Warnings []string          // what this QEMU cannot do as configured: "key: reason"

	Restricted []string // as in Guest

	LargerStore bool // efidisk0 gets efitype=4m, because the node has no other firmware

	Files      confine.Files // all that QEMU has to open
	Unconfined string        // why Files may not be all; "" if they are
}

// A PCIDevice is one that a mapping offers.
type PCIDevice struct {
	Address  string // with the function, or without for all of them
	Mediated bool   // the guest gets a mediated device of it
}

// A Share is a directory of the node that a guest mounts by its tag.
type Share struct {
	Key, Tag, Dir, Socket string
	Cache                 string // auto, always, metadata, never
	DirectIO, XAttr, ACL  bool
	FileHandles           bool // the server keeps no descriptor for each file that the guest has seen, of which Windows forgets none
}

// Pages are huge pages of one size.
type Pages struct {
	KiB, Count int
	Placed     []PlacedPages // the part of Count that belongs on certain NUMA nodes of the host
}

// PlacedPages are the huge pages of a guest's NUMA node with the option hostnodes.
type PlacedPages struct {
	Count     int
	HostNodes []string // numbers and ranges
	Strict    bool     // policy=bind: no other host node will do
}

// A Copy is an image that must not be blank; a template is for one that is, or
// is not there.
type Copy struct {
	From firmware.Template
	To   Volume
	ID   string // of To: a volume ID or a path

	Volatile bool // To is no volume, but a file that goes with QEMU
}

// An Overlay is a qcow2 image that takes what is written, above a base that
// stays as it is.
type Overlay struct {
	Path string
	Base Volume
}

// A TPM is an emulator with its state and the socket QEMU finds it at.
type TPM struct {
	State    Volume
	Socket   string
	Version2 bool
}

// A builder collects the arguments of one guest.
type builder struct {
	Guest
	host           Host
	config         Config // the effective one: a template is reduced to its disks
	machine        machine.Type
	machineOptions Options
	machineName    string          // as this QEMU knows it
	boot           map[string]int  // bootindex by key
	buses          map[int]bool    // extra PCI bridges made so far
	has            map[string]bool // shared parts made so far, by identifier
	running        bool            // the part that is built is for a QEMU that runs
	cmd            Command
}

// Build returns the command line of a guest.
func Build(g Guest, h Host) (Command, error) {
	b, err := newBuilder(g, h)
	if err != nil {
		return Command{}, err
	}
	steps := []func() error{
		b.identity, b.firmware, b.cpus, b.display, b.cpu, b.memory, b.iothreads, b.chipset,
		b.usb, b.hostpci, b.graphics, b.extras, b.drives, b.nics, b.clock, b.machineOption, b.directories, b.confinement, b.verbatim,
	}
	for _, step := range steps {
		if err := step(); err != nil {
			return Command{}, err
		}
	}
	return b.cmd, nil
}

func newBuilder(g Guest, h Host) (*builder, error) {
	effective := g.Config
	if effective.Bool("template", false) {
		effective = effective.ForTemplate()
	}
	b := &builder{Guest: g, host: h, config: effective, buses: map[int]bool{}, has: map[string]bool{}}
	b.cmd.Binary = h.Binary
	switch arch := effective["arch"]; arch {
	case "", "x86_64", "aarch64":
	default:
		return nil, config.Errorf("arch", "%q is neither x86_64 nor aarch64", arch)
	}
	if err := b.board(); err != nil {
		return nil, err
	}
	var err error
	b.boot, err = effective.BootOrder()
	return b, err
}

func (b *builder) arg(args ...string)   { b.cmd.Args = append(b.cmd.Args, args...) }
func (b *builder) add(d qdev.Device)    { b.arg("-device", d.String()) }
func (b *builder) object(d qdev.Device) { b.arg("-object", d.String()) }
func (b *builder) kvm() bool {
	return b.host.KVM && b.config.Bool("kvm", true) && b.config.Native(b.host.Arch)
}
func (b *builder) once(id string) bool       { first := !b.has[id]; b.has[id] = true; return first }
func (b *builder) warn(key, reason string)   { b.cmd.Warnings = append(b.cmd.Warnings, key+": "+reason) }
func (b *builder) runFile(ext string) string { return RunFile(b.host.RunDir, b.VMID, ext) }

// RunFile returns the place of a guest's socket, pid file or volatile state.
func RunFile(dir string, vmid uint32, ext string) string {
	return filepath.Join(dir, strconv.FormatUint(uint64(vmid), 10)+"."+ext)
}

// socket is the option text of a listening unix socket chardev.
func (b *builder) socket(id, ext string) qdev.Device {
	return qdev.New("socket", "id", id, "path", b.runFile(ext), "server", true, "wait", false)
}

func (b *builder) identity() error {
	name := b.config["name"]
	if name == "" {
		name = fmt.Sprintf("vm%d", b.VMID)
	}
	b.arg("-name", qdev.Escape(name)+",debug-threads=on", "-no-shutdown")
	for _, id := range []string{"qmp", "qmp-event"} {
		b.arg("-chardev", b.socket(id, id).String(), "-mon", "chardev="+id+",mode=control")
	}
	b.arg("-pidfile", b.runFile("pid"))
	return b.smbios()
}

// smbios sets what the guest's firmware says of the machine.
func (b *builder) smbios() error {
	o, err := b.config.Options("smbios1", "")
	if err != nil || len(o) == 0 {
		return err
	}
	text, err := smbios(o)
	if err != nil {
		return config.Errorf("smbios1", "%w", err)
	}
	b.arg("-smbios", text)
	return nil
}

// chipset adds the PCI bridges and what every machine has.
func (b *builder) chipset() error {
	if !b.machine.ARM {
		b.sleepStates()
	}
	b.bridgeHotplug()
	if err := b.bridges(); err != nil {
		return err
	}
	if err := b.iommu("intel"); err != nil {
		return err
	}
	if id := b.config["vmgenid"]; id != "" && id != "0" {
		if id == "1" {
			id = "auto"
		}
		if b.machine.ARM && !b.host.QEMU.AtLeast(11, 0) {
			b.warn("vmgenid", "the installed QEMU supports this device only for x86_64 guests")
			return nil
		}
		b.add(qdev.New("vmgenid", "guid", id))
	}
	return nil
}

// sleepStates says which of ACPI's the guest is offered: none, unless its
// machine is older than that rule or it asks for them.
func (b *builder) sleepStates() {
	pm := map[bool]string{true: "ICH9-LPC", false: "PIIX4_PM"}[b.machine.Q35]
	for _, state := range []string{"s3", "s4"} {
		if !b.machineOptions.Bool("enable-"+state, !b.machine.PinnedLevel(9, 2, 1)) {
			b.arg("-global", pm+".disable_"+state+"=1")
		}
	}
}

// bridgeHotplug keeps the slots that a Linux guest on a q35 counts, and names its
// NICs by, as they were when it was made: QEMU 6.1 changed them for all machines
// without a version.
func (b *builder) bridgeHotplug() {
	hasChanged := b.configuredMachine().Version == machine.Latest && b.machine.Pinned(6, 1) && !b.createdWith().AtLeast(6, 1)
	if b.machine.Q35 && b.config["ostype"] == "l26" && hasChanged {
		b.arg("-global", "ICH9-LPC.acpi-pci-hotplug-with-bridge-support=off")
	}
}

// vista is the first Windows that keeps its time by other clocks than the PIT and
// the HPET.
const vista = 6

// clock sets the guest's idea of time.
func (b *builder) clock() error {
	var rtc []string
	windows := b.config.Windows() > 0
	if b.config.Bool("tdf", windows && b.config.Bool("acpi", true)) {
		rtc = append(rtc, "driftfix=slew")
	}
	switch start := b.config["startdate"]; {
	case start != "" && start != "now":
		rtc = append(rtc, "base="+start)
	case b.config.Bool("localtime", windows):
		rtc = append(rtc, "base=localtime")
	}
	if len(rtc) > 0 {
		b.arg("-rtc", strings.Join(rtc, ","))
	}
	return nil
}

// verbatim adds what has no layout of its own, last of all the operator's args.
func (b *builder) verbatim() error {
	switch {
	case b.config.Bool("template", false):
		b.arg("-snapshot")
	case !b.config.Bool("reboot", true):
		b.arg("-no-reboot")
	}
	if k := b.config["keyboard"]; k != "" {
		b.arg("-k", k)
	}
	extra, err := shellwords.Split(b.config["args"])
	if err != nil {
		return config.Errorf("args", "%w", err)
	}
	if b.host.Sealed {
		extra = b.sealed(extra)
	}
	b.confineArgs(extra)
	b.arg(extra...)
	return nil
}

// boots are the options of QEMU, each with a value, that a sealed guest keeps.
var boots = []string{"-kernel", "-initrd", "-append", "-dtb", "-cpu", "-smbios"}

// sealed leaves out all arguments that could lead out of the guest.
func (b *builder) sealed(args []string) (kept []string) {
	for i, word := range args {
		switch {
		case slices.Contains(boots, word) && i+1 < len(args):
			kept = append(kept, word, args[i+1])
		case strings.HasPrefix(word, "-") && (i == 0 || !slices.Contains(boots, args[i-1])):
			b.warn("args", word+" is left out")
		}
	}
	return kept
}
