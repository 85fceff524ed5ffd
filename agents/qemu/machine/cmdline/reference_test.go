package cmdline_test

import (
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"etcpve/agents/qemu/live/monitor"
	"etcpve/agents/qemu/live/state"
	"etcpve/agents/qemu/machine"
	"etcpve/agents/qemu/machine/cmdline"
	"etcpve/fixtures/await"
	"etcpve/fixtures/guardian"
)

// usualVM has a device on each bridge.
const usualVM = `ostype: l26
memory: 128
scsihw: virtio-scsi-single
scsi0: disk
net0: virtio=BC:24:11:00:00:01
net6: e1000=BC:24:11:00:00:02
audio0: device=intel-hda,driver=none
`

// A reference is the hardware of usualVM as a plain QEMU gets it, written down without package cmdline.
type reference struct {
	machine string // options of -machine, with a type that lacks its version
	chipset string // the other arguments that differ
}

var (
	proxmoxQ35 = strings.Join(q35File, " ")
	legacyQ35  = strings.NewReplacer(
		"-device ich9-intel-hda,id=audio0,bus=pcie.0,addr=1b", "",
		"chassis_nr=1", "chassis_nr=16", "chassis_nr=2", "chassis_nr=17", "chassis_nr=3", "chassis_nr=18",
		"bus=pcidmi,addr=4,chassis_nr=4", "bus=pci.0,addr=5,chassis_nr=3").Replace(proxmoxQ35)
)

const (
	q35Screen = " -device VGA,bus=pcie.0,addr=1 -device usb-tablet,bus=ehci.0,port=1"
	pcBridges = "-device pci-bridge,id=pci.1,chassis_nr=1,addr=1e,bus=pci.0 -device pci-bridge,id=pci.2,chassis_nr=2,addr=1f,bus=pci.0" +
		" -device pci-bridge,id=pci.3,chassis_nr=3,addr=5,bus=pci.0 -device piix3-usb-uhci,id=uhci,bus=pci.0,addr=1.2"
	bridge4 = " -device pci-bridge,id=pci.4,chassis_nr=4,bus=pci.1,addr=1c"
)

// A realNode runs the installed QEMU.
type realNode struct {
	*testing.T
	host cmdline.Host
	disk string
}

func newRealNode(t *testing.T) realNode {
	t.Helper()
	host, _ := plain()
	host.Binary, host.Firmware = "qemu-system-x86_64", debian13Firmware()
	said, err := exec.Command(host.Binary, "--version").Output()
	if err != nil {
		t.Skip(err)
	}
	host.QEMU = machine.VersionOf(machine.Release(string(said)))
	n := realNode{T: t, host: host, disk: filepath.Join(t.TempDir(), "disk")}
	if err := os.WriteFile(n.disk, make([]byte, 1<<20), 0o600); err != nil {
		t.Fatal(err)
	}
	return n
}

// A realVM is a QEMU that was started with halted CPUs.
type realVM struct {
	*testing.T
	dir string
	qmp *monitor.Monitor
}

func (n realNode) start(args func(dir string) []string) realVM {
	n.Helper()
	dir, err := os.MkdirTemp("", "vm") // short enough for sockets
	if err != nil {
		n.Fatal(err)
	}
	n.Cleanup(func() { os.RemoveAll(dir) })
	cmd := exec.Command(n.host.Binary, append(args(dir), "-S")...)
	cmd.Stderr = n.Output()
	guardian.StartChild(n, cmd)
	n.Cleanup(func() { cmd.Process.Kill(); cmd.Wait() })
	vm := realVM{T: n.T, dir: dir}
	await.Until(n, "QEMU's monitor", func() (err error) {
		vm.qmp, err = monitor.Dial(n.Context(), cmdline.RunFile(dir, 100, "qmp"))
		return err
	})
	n.Cleanup(func() { vm.qmp.Close() })
	return vm
}

func (n realNode) startReference(r reference, more ...string) realVM {
	n.Helper()
	return n.start(func(dir string) []string {
		kind, options, _ := strings.Cut(r.machine, ",")
		nic := "virtio-net-pci,netdev=net0,id=net0,mac=BC:24:11:00:00:01,bus=pci.0,addr=12,rx_queue_size=1024,tx_queue_size=256"
		if n.host.QEMU.AtLeast(10, 2) && strings.Contains(r.chipset, bridge4) {
			nic += ",host_tunnel=off"
		}
		return append(strings.Fields(fmt.Sprintf(`-nodefaults -display none -m 128 -cpu kvm64,+lahf_lm,+sep -machine %s-%s,%s %s
			-qmp unix:%s,server=on,wait=off -device virtio-balloon-pci,bus=pci.0,addr=3,free-page-reporting=on
			-audiodev none,id=sound -device intel-hda,id=audiodev0,bus=pci.2,addr=c
			-device hda-micro,bus=audiodev0.0,cad=0,audiodev=sound -device hda-duplex,bus=audiodev0.0,cad=1,audiodev=sound
			-device virtio-scsi-pci,id=virtioscsi0,bus=pci.3,addr=1 -drive if=none,id=disk,format=raw,file=%s
			-device scsi-hd,bus=virtioscsi0.0,channel=0,scsi-id=0,lun=0,drive=disk
			-netdev user,id=net0,restrict=on -device %s
			-netdev user,id=net6,restrict=on -device e1000,netdev=net6,id=net6,mac=BC:24:11:00:00:02,bus=pci.1,addr=1`,
			kind, n.host.QEMU, options, r.chipset, cmdline.RunFile(dir, 100, "qmp"), n.disk, nic)), more...)
	})
}

// startOurs starts usualVM with more settings. Volumes other than its disk are paths.
func (n realNode) startOurs(settings string, from state.Resumption) realVM {
	n.Helper()
	return n.start(func(dir string) []string {
		host := n.host
		host.RunDir = dir
		volume := func(id string) (cmdline.Volume, error) {
			if id == "disk" {
				id = n.disk
			}
			return cmdline.Volume{Path: id, Format: "raw"}, nil
		}
		config := from.On(mainSection(strings.Replace(usualVM, "disk", "disk,cache=writeback,aio=threads", 1) + settings))
		command, err := cmdline.Build(cmdline.Guest{VMID: 100, Config: config, Volume: volume, Resumes: from.Waits()}, host)
		if err != nil {
			n.Fatal(err)
		}
		for i, arg := range command.Args {
			if strings.HasPrefix(arg, "user,") {
				command.Args[i] += ",restrict=on"
			}
		}
		return from.Arguments(command.Args)
	})
}

func (vm realVM) run(command string, args, result any) {
	vm.Helper()
	if err := vm.qmp.Run(vm.Context(), command, args, result); err != nil {
		vm.Fatal(err)
	}
}

func (vm realVM) awaitMigration() {
	vm.Helper()
	await.Equal(vm, "the migration", func() string {
		var progress struct{ Status string }
		vm.run("query-migrate", nil, &progress)
		return progress.Status
	}, "completed")
}

// save returns the file with the VM's state. QEMU releases its disk.
func (vm realVM) save() string {
	vm.Helper()
	file := filepath.Join(vm.dir, "state")
	vm.run("stop", nil, nil)
	vm.run("migrate", map[string]any{"uri": "exec:cat >" + file + ".new && mv " + file + ".new " + file}, nil)
	vm.awaitMigration()
	await.Until(vm, "the saved state", func() error { _, err := os.Stat(file); return err })
	return file
}

type pciDevice struct {
	Bus, Slot, Function int
	ID                  struct{ Vendor, Device int }
	Name                string `json:"qdev_id"`
	Regions             []struct{ Address int64 }
	Bridge              struct{ Devices []pciDevice } `json:"pci_bridge"`
}

// addresses returns the vendor and model of each PCI device by its address. It also returns the address of the
// disk's controller once the firmware has given that a port, which it does after numbering all buses.
func (vm realVM) addresses() (models map[string]string, controller string) {
	vm.Helper()
	var buses []struct{ Devices []pciDevice }
	vm.run("query-pci", nil, &buses)
	models = map[string]string{}
	for queue := buses[0].Devices; len(queue) > 0; queue = slices.Concat(queue[1:], queue[0].Bridge.Devices) {
		d := queue[0]
		address := fmt.Sprintf("%02x:%02x.%d", d.Bus, d.Slot, d.Function)
		if models[address] = fmt.Sprintf("%04x:%04x", d.ID.Vendor, d.ID.Device); d.Name == "virtioscsi0" && d.Regions[0].Address > 0 {
			controller = address
		}
	}
	return models, controller
}

// bootUntilNumbered runs the firmware until it has numbered all buses, and returns the devices.
func (vm realVM) bootUntilNumbered(controller string) (models map[string]string) {
	vm.Helper()
	vm.run("cont", nil, nil)
	await.Equal(vm, "the address of the disk's controller", func() (at string) {
		models, at = vm.addresses()
		return at
	}, controller)
	return models
}

// TestRealQEMUHasTheReferenceMachine boots a plain QEMU with the hardware of Proxmox VE or of the legacy layout. Our
// command line must give the same PCI devices at the same addresses, and must load that QEMU's state.
func TestRealQEMUHasTheReferenceMachine(t *testing.T) {
	const noSleep = " -global ICH9-LPC.disable_s3=1 -global ICH9-LPC.disable_s4=1"
	const oldSlots = " -global ICH9-LPC.acpi-pci-hotplug-with-bridge-support=off"
	for name, c := range map[string]struct {
		reference
		settings, saved, controller string
	}{
		"q35": {reference{"pc-q35,hpet=on", proxmoxQ35 + q35Screen + noSleep},
			"machine: pc-q35-10.0+pve1", "pc-q35-10.0+pve1", "09:01.0"},
		"q35 of 11.1": {reference{"pc-q35,hpet=off", proxmoxQ35 + bridge4 + q35Screen + noSleep},
			"machine: q35\nmeta: creation-qemu=11.1.3", "pc-q35-11.1+pve0", "0a:01.0"},
		"i440fx of 11.1 with a serial display": {reference{"pc-i440fx,hpet=off,smm=off,graphics=off", pcBridges + bridge4 + " -serial null"},
			"machine: pc-i440fx-11.1\nvga: serial0\nserial0: socket", "pc-i440fx-11.1+pve0", "01:01.0"},
		"legacy q35": {reference{"pc-q35,hpet=off", legacyQ35 + q35Screen + noSleep + oldSlots},
			"machine: q35\npci-layout: legacy", "", "07:01.0"},
		"legacy i440fx with a serial display": {reference{"pc-i440fx,hpet=off", pcBridges + " -serial null"},
			"pci-layout: legacy\nvga: serial0\nserial0: socket", "", "01:01.0"},
	} {
		t.Run(name, func(t *testing.T) {
			n := newRealNode(t)
			kind, _, _ := strings.Cut(c.machine, ",")
			from := state.Resumption{Machine: c.saved, CPU: "kvm64,+lahf_lm,+sep", Arrives: true}
			if c.saved == "" {
				from.Machine = kind + "-" + n.host.QEMU.String()
			}
			if pinned := machine.VersionOf(strings.TrimPrefix(strings.Split(c.saved, "+")[0], kind+"-")); c.saved != "" && n.host.QEMU.AtLeast(pinned.Major, pinned.Minor) {
				n.host.QEMU = pinned // otherwise both fall back to the newest version
			}
			booted := n.startOurs(c.settings, state.Resumption{})
			got := booted.bootUntilNumbered(c.controller)
			ourState := booted.save()
			source := n.startReference(c.reference)
			if want := source.bootUntilNumbered(c.controller); !maps.Equal(got, want) {
				t.Errorf("got the devices %v\nwant %v", got, want)
			}
			for _, file := range []string{source.save(), ourState} {
				target := n.startOurs(c.settings, from)
				target.run("migrate-incoming", map[string]any{"uri": "exec:cat " + file}, nil)
				target.awaitMigration()
			}
		})
	}
}
