package passthrough

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"etcpve/agents/qemu/machine/cmdline"
	"etcpve/cfs/layout/pvefs"
)

const (
	bridge, gpu, sound = "0000:00:01.0", "0000:01:00.0", "0000:01:00.1"
	pf, vf1, vf2       = "0000:03:00.0", "0000:03:10.0", "0000:03:10.2"
)

func withGPU(t *testing.T) *machine {
	m := newMachine(t)
	m.card(bridge, 1, "pcieport")
	m.put(m.path(bridge, "class"), "0x060400\n")
	m.card(gpu, 1, "nouveau")
	m.card(sound, 1, "snd_hda_intel")
	return m
}

func withVFs(t *testing.T) *machine {
	m := newMachine(t)
	m.card(pf, 2, "igb")
	for i, vf := range []string{vf1, vf2} {
		m.card(vf, 3+i, "")
		m.link(m.path(vf, "physfn"), m.path(pf, ""))
	}
	return m
}

func TestTheWholeGroupIsBoundAndTheDeviceReset(t *testing.T) {
	m := withGPU(t)
	m.expect(m.start(100, whole("hostpci0", gpu)), gpu)
	m.expect(m.drivers(bridge, gpu, sound), "pcieport vfio-pci vfio-pci")
	m.expect(attribute(m.path(gpu, "driver_override")), "")
	m.expect(m.start(101, whole("hostpci0", gpu)), "hostpci0: PCI device 0000:01:00.0 is in use by VM 100")
	m.expect(m.start(101, whole("hostpci0", sound)), "hostpci0: PCI device 0000:01:00.1 is in one IOMMU group with 0000:01:00.0, which is in use by VM 100")
	m.expect(fmt.Sprint(m.resets), "["+gpu+"]")
	m.stop(100)
	m.expect(m.start(101, whole("hostpci0", gpu), whole("hostpci1", sound)), gpu+" "+sound)
	m.expect(m.start(101, whole("hostpci0", gpu), whole("hostpci1", gpu)), "hostpci1: PCI device 0000:01:00.0 is already passed through as hostpci0")
}

func TestDriversThatStay(t *testing.T) {
	m := withGPU(t)
	keep := whole("hostpci0", gpu)
	keep.KeepDriver = true
	m.expect(m.start(100, keep), gpu)
	m.expect(m.drivers(gpu, sound), "nouveau snd_hda_intel")
	m.card(vf1, 3, "mlx5_vfio_pci")
	m.expect(m.start(101, whole("hostpci0", vf1)), vf1)
	m.expect(m.drivers(vf1), "mlx5_vfio_pci")
	m.expect(fmt.Sprint(m.resets), "[]")
}

func TestAFailedBindingGivesTheDriversBack(t *testing.T) {
	m := withGPU(t)
	m.stubborn = sound
	m.expect(m.start(100, whole("hostpci0", gpu)), `hostpci0: cannot bind PCI device 0000:01:00.1 to the driver "vfio-pci": invalid argument`)
	m.expect(m.drivers(gpu, sound), "nouveau snd_hda_intel")
}

func TestDevicesThatCannotBePassedThrough(t *testing.T) {
	m := newMachine(t)
	m.card(gpu, 0, "nouveau")
	if got := m.start(100, whole("hostpci0", gpu)); !strings.Contains(got, "is in no IOMMU group: enable the IOMMU") || m.driver(gpu) != "nouveau" {
		t.Errorf("without an IOMMU: got %s and the driver %s", got, m.driver(gpu))
	}
	m.expect(m.start(100, whole("hostpci0", sound)), "hostpci0: this node has no PCI device "+sound)
	m.expect(m.start(100, whole("hostpci0", "..")), "hostpci0: this node has no PCI device ..")
}

func TestAMappingGivesAFreeDevice(t *testing.T) {
	m := withVFs(t)
	pool := whole("hostpci0", vf1, vf2)
	m.expect(m.start(100, pool), vf1)
	m.expect(m.start(101, pool), vf2)
	m.expect(m.start(102, pool), "hostpci0: no device of the mapping is free: PCI device 0000:03:10.0 is in use by VM 100; PCI device 0000:03:10.2 is in use by VM 101")
	m.expect(m.start(102, whole("hostpci0", pf)), "hostpci0: PCI device 0000:03:00.0 has the virtual function 0000:03:10.0, which is in use by VM 100")
	delete(m.active, 101) // it has crashed, and nobody has cleaned up
	m.expect(m.start(102, pool), vf2)
	m.stop(101)
	m.expect(m.start(103, whole("hostpci0", vf2)), "hostpci0: PCI device 0000:03:10.2 is in use by VM 102")
	m.stop(100)
	m.stop(102)
	m.expect(m.start(103, pool, whole("hostpci1", vf1)), vf2+" "+vf1)
	m.stop(103)
	m.active[90] = VM{Args: []string{"qemu-system-x86_64", "-device", "vfio-pci,host=03:10.0,id=hostpci0"}} // started by an earlier release
	m.expect(m.start(100, pool), vf2)
}

func TestConcurrentStartsGetDifferentDevices(t *testing.T) {
	m := withVFs(t)
	m.active = map[uint32]VM{0: {}, 1: {}}
	var got [2]string
	var starts sync.WaitGroup
	for vmid := range uint32(2) {
		starts.Go(func() {
			request := whole("hostpci0", vf1, vf2)
			request.KeepDriver = true
			devices, _, err := m.Acquire(t.Context(), vmid, []cmdline.PCIRequest{request})
			got[vmid] = fmt.Sprint(devices["hostpci0"].Functions, err)
		})
	}
	starts.Wait()
	slices.Sort(got[:])
	m.expect(strings.Join(got[:], " "), "[0000:03:10.0] <nil> [0000:03:10.2] <nil>")
}

func mediated(vmid int, kind string, cards ...string) cmdline.PCIRequest {
	r := whole("hostpci0", cards...)
	r.Mdev, r.UUID = kind, fmt.Sprint("uuid-", vmid)
	return r
}

func TestMediatedDevicesAreCreatedAndRemoved(t *testing.T) {
	m := withGPU(t)
	m.card(pf, 2, "i915")
	m.put(m.path(gpu, "mdev_supported_types/small/available_instances"), "2\n")
	m.put(m.path(pf, "mdev_supported_types/small/available_instances"), "1\n")
	existing := func() string { return fmt.Sprint(names(m.sys("bus/mdev/devices"))) }
	for i, want := range []string{gpu, gpu, pf} {
		m.expect(m.start(uint32(100+i), mediated(100+i, "small", gpu, pf)), want)
	}
	m.expect(existing(), "[uuid-100 uuid-101 uuid-102]")
	m.expect(m.drivers(gpu, pf), "nouveau i915")
	m.expect(m.start(103, mediated(103, "small", pf)), "hostpci0: PCI device 0000:03:00.0 has no mediated device of the type small left")
	m.expect(m.start(103, mediated(103, "large", pf)), "hostpci0: PCI device 0000:03:00.0 has no mediated devices of the type large, only small")
	m.expect(m.start(103, whole("hostpci0", pf)), "hostpci0: PCI device 0000:03:00.0 is in use by VM 102")
	m.stop(100)
	delete(m.active, 102)
	m.expect(m.start(103, mediated(103, "small", pf), whole("hostpci1", vf1)), "hostpci1: this node has no PCI device "+vf1)
	m.expect(existing(), "[uuid-101]")
}

func TestNVIDIAVirtualFunctionsGetTheirType(t *testing.T) {
	m := withVFs(t)
	for _, vf := range []string{vf1, vf2} {
		m.put(m.path(vf, "vendor"), nvidia+"\n")
		m.put(m.path(vf, vgpuType), "0\n")
	}
	m.expect(m.start(100, mediated(100, "nvidia-660", vf1, vf2)), vf1)
	m.expect(m.start(101, mediated(101, "nvidia-661", vf1, vf2)), vf2)
	m.stop(100)
	m.expect(attribute(m.path(vf1, vgpuType))+" "+attribute(m.path(vf2, vgpuType)), "0 661")
}

func TestWhatTheNodeNeedsIsRefused(t *testing.T) {
	mount := func(m *machine, number, dir, kind, name string) {
		m.put(filepath.Join(m.Proc, "self/mountinfo"), "21 1 0:20 / /proc rw - proc proc rw\n"+fmt.Sprintf("22 1 %s / %s rw shared:1 - %s /dev/%s rw\n", number, dir, kind, name))
		if kind != "btrfs" {
			m.link(m.sys("dev/block/"+number), m.sys("class/block/"+name))
		}
	}
	for want, prepare := range map[string]func(m *machine){
		"the node's system disk": func(m *machine) { // LVM on a partition of a RAID
			m.child("block", "md0", "", "sdx1")
			m.child("block", "md0/md0p1", "")
			m.child("block", "dm-0", "", "md0p1")
			mount(m, "252:0", "/", "ext4", "dm-0")
		},
		"the file system that is mounted on /boot": func(m *machine) { // NVMe with several paths
			m.link(m.sys("class/block/nvme7n1p1"), m.sys("devices/virtual/nvme-subsystem/nvme-subsys7/nvme7n1/nvme7n1p1"))
			m.link(m.sys("devices/virtual/nvme-subsystem/nvme-subsys7/nvme7"), m.path(sound, "nvme/nvme7"))
			m.link(m.path(sound, "nvme/nvme7/device"), m.path(sound, ""))
			mount(m, "259:1", "/boot", "vfat", "nvme7n1p1")
		},
		"the file system that is mounted on /srv": func(m *machine) {
			m.child("block", "sdy", "")
			m.link(m.sys("fs/btrfs/uuid/devices/sdy"), m.sys("class/block/sdy"))
			m.link(m.sys("fs/btrfs/uuid/devices/sdx1"), m.sys("class/block/sdx1"))
			mount(m, "0:33", "/srv", "btrfs", "sdy")
		},
		"the node's swap space /dev/sdx1": func(m *machine) {
			m.put(filepath.Join(m.Proc, "swaps"), "Filename\tType\tSize\tUsed\tPriority\n/dev/sdx1 partition\t8\t0\t-2\n")
		},
		"a disk of the imported ZFS pool rpool": func(m *machine) {
			m.must(os.MkdirAll(m.sys("module/zfs"), 0o755))
			m.outputs["zpool"] = "rpool\n\tmirror-0\t9G\t1G\n\t/dev/sdx1\t9G\t-\n"
		},
		"the volume pve-vm--1--disk--0, which is open": func(m *machine) {
			m.child("block", "dm-0", "", "sdx1")
			m.outputs["dmsetup"] = "dm-0 1 pve-vm--1--disk--0\n"
		},
		"the node's cluster link vmbr0.5": func(m *machine) {
			m.child("net", "bond0", "", "eno1")
			m.child("net", "vmbr0", "", "bond0")
			m.child("net", "vmbr0.5", "", "vmbr0")
			m.links = []string{"vmbr0.5"}
		},
		"the node's cluster link mgmt": func(m *machine) {
			m.child("net", "ovs-system", "")
			m.outputs["ovs-vsctl --timeout=5 iface-to-br mgmt"], m.outputs["ovs-vsctl --timeout=5 list-ifaces vmbr1"] = "vmbr1\n", "eno1\nmgmt\n"
			m.links = []string{"mgmt"}
		},
		"/dev/sdx, which is a drive of VM 102": func(m *machine) { m.active[102] = VM{Devices: []string{"/dev/sdx"}} },
		"a disk of the storage fast": func(m *machine) {
			m.groups, m.outputs["pvs"] = map[string]string{"vg": "fast"}, "  /dev/sdz\n  /dev/sdx1  vg\n"
		},
		"the node's address on vmbr0": func(m *machine) {
			m.child("net", "vmbr0", "", "eno1")
			m.others = []string{"vmbr0"}
		},
		"a port of vmbr1, which running guests use": func(m *machine) {
			m.child("net", "tap102i0", "")
			m.child("net", "vmbr1", "", "eno1", "tap102i0")
			m.link(m.sys("class/net/tap102i0/master"), m.sys("class/net/vmbr1"))
		},
		"": func(m *machine) { // a guest's volume group that the node has only activated, and an unused bridge
			m.groups, m.outputs["pvs"] = map[string]string{"vg": "fast"}, "  /dev/sdx1  guest\n"
			m.child("net", "vmbr1", "", "eno1")
			m.link(m.sys("class/net/eno1/master"), m.sys("class/net/vmbr1"))
			m.child("block", "dm-0", "", "sdx1")
			m.outputs["dmsetup"] = "dm-0 0 guest-root\n"
		},
	} {
		m := withGPU(t)
		m.child("block", "sdx", sound)
		m.child("block", "sdx/sdx1", sound)
		m.child("net", "eno1", sound)
		if prepare(m); want == "" {
			m.expect(m.start(100, whole("hostpci0", gpu)), gpu)
			continue
		}
		m.expect(m.start(100, whole("hostpci0", sound)), "hostpci0: PCI device 0000:01:00.1 cannot be passed through: it holds "+want)
		m.expect(m.start(100, whole("hostpci0", gpu)), "hostpci0: PCI device 0000:01:00.0 cannot be passed through: it is in one IOMMU group with 0000:01:00.1, which holds "+want)
		m.expect(m.drivers(gpu, sound), "nouveau snd_hda_intel")
	}
}

func TestUSBDevicesInUseAreGuarded(t *testing.T) {
	m := withGPU(t)
	for device, product := range map[string]string{"1-2": "5581", "1-3": "6001"} {
		m.link(m.sys("bus/usb/devices/"+device), m.path(sound, "usb1/"+device))
		m.put(m.path(sound, "usb1/"+device+"/idVendor"), "078a\n")
		m.put(m.path(sound, "usb1/"+device+"/idProduct"), product+"\n")
	}
	check := func(name string) string {
		warning, err := m.CheckUSB(t.Context(), 100, name)
		return warning + fmt.Sprint(err)
	}
	m.active[113] = VM{USB: []string{"078a:6001"}}
	m.expect(check("1-3"), "USB device 1-3 was in use by VM 113 when this VM started, and only one of them can have it<nil>")
	m.expect(m.start(100, whole("hostpci0", sound)), "hostpci0: PCI device 0000:01:00.1 cannot be passed through: it holds USB device 078a:6001, which is in use by VM 113")
	m.active = map[uint32]VM{100: m.active[113]}
	m.child("block", "sdx", sound+"/usb1/1-2/1-2:1.0")
	m.expect(check("1-2"), "<nil>")
	m.put(filepath.Join(m.Proc, "self/mountinfo"), "22 1 0:33 / /backup rw - btrfs /dev/sdx rw\n")
	for _, name := range []string{"1-2", "078a:5581", "0x078A:0x5581"} {
		m.expect(check(name), "USB device "+name+" cannot be passed through: it holds the file system that is mounted on /backup")
	}
	for _, name := range []string{"1-3", "078a:6001", "1-4", "spice"} {
		m.expect(check(name), "<nil>")
	}
}

func TestAMissingROMTakesNoDevice(t *testing.T) {
	m := withGPU(t)
	request := whole("hostpci0", gpu)
	request.ROM = filepath.Join(t.TempDir(), "card.rom")
	m.expect(m.start(100, request), "hostpci0: romfile: "+request.ROM+" does not exist")
	m.expect(m.drivers(gpu, sound), "nouveau snd_hda_intel")
}

func TestOnlyTheParentOfTheClusterLinksVirtualFunctionIsRefused(t *testing.T) {
	m := withVFs(t)
	m.child("net", "eno1v0", vf1)
	m.links = []string{"eno1v0"}
	m.expect(m.start(100, whole("hostpci0", pf)), "hostpci0: PCI device 0000:03:00.0 cannot be passed through: it holds the node's cluster link eno1v0")
	m.expect(m.start(100, whole("hostpci0", vf1, vf2)), vf2)
}

func TestClusterInterfacesHaveTheNodesAddresses(t *testing.T) {
	tree := pvefs.At(t.TempDir())
	conf := "totem {\n  cluster_name: c\n  config_version: 1\n}\nnodelist {\n  node {\n    name: localhost\n    nodeid: 1\n    ring0_addr: 203.0.113.1\n  }\n" +
		"  node {\n    name: 203.0.113.2\n    nodeid: 2\n    ring0_addr: 127.0.0.1\n  }\n}\n"
	if err := os.WriteFile(tree.Path("corosync.conf"), []byte(conf), 0o644); err != nil {
		t.Fatal(err)
	}
	for node, want := range map[string]string{"localhost": "[lo]", "203.0.113.2": "[lo]", "203.0.113.3": "[]"} {
		if got, err := ClusterInterfaces(t.Context(), tree, node); err != nil || fmt.Sprint(got) != want {
			t.Errorf("%s: got %v, %v; want %s", node, got, err, want)
		}
	}
}
