package cmdline

import (
	"fmt"

	"etcpve/agents/qemu/machine/config"
	"etcpve/agents/qemu/machine/qdev"
)

// pci returns the bus and addr properties of a device, adding the bridge the
// bus needs.
func (b *builder) pci(id string) ([]any, error) {
	at, ok := PCISlotOf(id)
	if !ok {
		return nil, config.Errorf(id, "QEMU's machine has no PCI slot for this device")
	}
	if at.Bus > 2 {
		if err := b.addBridge(at.Bus); err != nil {
			return nil, err
		}
	}
	return b.slotOptions(at), nil
}

// slotOptions names a slot. The first bus of an aarch64 machine is PCI Express.
func (b *builder) slotOptions(at PCISlot) []any {
	bus := at.String()
	if b.machine.ARM && at.Bus == 0 {
		bus = "pcie.0"
	}
	return []any{"bus", bus, "addr", at.Addr()}
}

// addBridge adds the bridge to the bus pci.n, unless the machine has it.
func (b *builder) addBridge(n int) error {
	if b.buses[n] {
		return nil
	}
	b.buses[n] = true
	id := PCISlot{Bus: n}.String()
	place := id
	if n == 2 && b.hasLegacyIGD() { // QEMU needs 00:1f.0 for an LPC bridge
		place = "pci.2-igd"
	}
	at, err := b.pci(place)
	if err != nil {
		return err
	}
	b.add(qdev.New("pci-bridge", "id", id, "chassis_nr", n).With(at...))
	return nil
}

// bridges adds the buses that a machine has even while they are empty. They decide the numbers of the
// buses behind them, and cannot be added once a disk is to be hot-plugged.
func (b *builder) bridges() error {
	if b.machine.Q35 {
		b.q35Devices()
	}
	buses := []int{1, 2}
	if b.config["scsihw"] == "virtio-scsi-single" {
		buses = append(buses, 3)
	}
	if b.hasReached(11, 1) && !b.isLegacy() {
		buses = append(buses, 4)
	}
	for _, n := range buses {
		if err := b.addBridge(n); err != nil {
			return err
		}
	}
	return nil
}

// q35Devices adds what every q35 has below its PCI Express root: USB controllers, a sound controller
// without a codec, root ports, and the conventional PCI buses.
func (b *builder) q35Devices() {
	b.usb2("0x1d", "ehci", "ich9-usb-ehci1", 1)
	b.usb2("0x1a", "ehci-2", "ich9-usb-ehci2", 4)
	buses, firstChassis := 3, 0x10
	if !b.isLegacy() {
		buses, firstChassis = 4, 1
		b.add(qdev.New("ich9-intel-hda", "id", "audio0", "bus", "pcie.0", "addr", "0x1b"))
	}
	for n := 1; n <= 4; n++ {
		b.rootPort(n, fmt.Sprintf("0x1c.0x%x", n-1))
	}
	b.add(qdev.New("i82801b11-bridge", "id", "pcidmi", "bus", "pcie.0", "addr", "0x1e"))
	for n := range buses {
		b.buses[n] = true
		b.add(qdev.New("pci-bridge", "id", PCISlot{Bus: n}.String(), "bus", "pcidmi",
			"addr", fmt.Sprintf("0x%x", n+1), "chassis_nr", firstChassis+n))
	}
}

func (b *builder) rootPort(n int, addr string) {
	b.add(qdev.New("pcie-root-port", "id", fmt.Sprintf("ich9-pcie-port-%d", n), "bus", "pcie.0", "addr", addr,
		"x-speed", "16", "x-width", "32", "multifunction", true, "port", n, "chassis", n))
}

// usb2 adds an EHCI controller with the three companions that serve slower
// devices on its ports; first is the number of the first companion.
func (b *builder) usb2(slot, id, driver string, first int) {
	bus := "pci.0"
	if b.machine.Q35 {
		bus = "pcie.0"
	}
	b.add(qdev.New(driver, "id", id, "bus", bus, "addr", slot+".0x7", "multifunction", true))
	for i := range 3 {
		b.add(qdev.New(fmt.Sprintf("ich9-usb-uhci%d", first+i), "id", fmt.Sprintf("uhci-%d", first+i), "bus", bus,
			"addr", fmt.Sprintf("%s.0x%x", slot, i), "multifunction", true, "masterbus", id+".0", "firstport", 2*i))
	}
}
