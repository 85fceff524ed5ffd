package cmdline

import (
	"fmt"
	"strconv"
	"strings"
)

// A PCISlot is a place on one of the guest's buses.
type PCISlot struct{ Bus, Number int }

// String is the name of the bus.
func (p PCISlot) String() string { return fmt.Sprintf("pci.%d", p.Bus) }

// Addr is the slot as the addr property has it.
func (p PCISlot) Addr() string { return fmt.Sprintf("0x%x", p.Number) }

// pciSlots are the places of devices that exist once. Numbered devices follow
// their row in ranges.
var pciSlots = map[string]PCISlot{
	"ide": {0, 0x1d}, // of a machine without the controller of a PC
	"vga": {0, 0x02}, "legacy-igd": {0, 0x02}, "balloon0": {0, 0x03}, "watchdog": {0, 0x04},
	"scsihw0": {0, 0x05}, "pci.3": {0, 0x05}, "scsihw1": {0, 0x06}, "ahci0": {0, 0x07}, "qga0": {0, 0x08}, "spice": {0, 0x09},
	"ehci": {0, 0x1d}, "pci.1": {0, 0x1e}, "pci.2": {0, 0x1f},
	"xhci": {1, 0x1b}, "pci.4": {1, 0x1c}, "rng0": {1, 0x1d}, "pci.2-igd": {1, 0x1e},
	"ivshmem": {2, 0x0b}, "audio0": {2, 0x0c},
}

// pciRanges are the places of numbered devices: those from first on lie at
// consecutive slots beginning with at.
var pciRanges = []struct {
	prefix      string
	first, last int
	at          PCISlot
}{
	{"virtio", 0, 5, PCISlot{0, 0x0a}}, {"virtio", 6, 15, PCISlot{2, 0x01}},
	{"hostpci", 0, 1, PCISlot{0, 0x10}}, {"hostpci", 2, 3, PCISlot{0, 0x1b}}, {"hostpci", 4, 15, PCISlot{2, 0x0d}},
	{"net", 0, 5, PCISlot{0, 0x12}}, {"net", 6, 31, PCISlot{1, 0x01}},
	{"vga", 1, 3, PCISlot{0, 0x18}},
	{"virtioscsi", 0, 30, PCISlot{3, 0x01}},
	{"scsihw", 2, 4, PCISlot{4, 0x01}},
	{"serial", 1, 3, PCISlot{2, 0x1c}},
	{"virtiofs", 0, 2, PCISlot{2, 0x19}}, {"virtiofs", 3, 9, PCISlot{4, 0x06}},
}

// PCISlotOf returns the place of a device. The addresses are those of Proxmox VE, so a guest finds its
// hardware where it was.
func PCISlotOf(id string) (PCISlot, bool) {
	if p, ok := pciSlots[id]; ok {
		return p, true
	}
	for _, r := range pciRanges {
		digits, ok := strings.CutPrefix(id, r.prefix)
		n, err := strconv.Atoi(digits)
		if ok && err == nil && n >= r.first && n <= r.last {
			return PCISlot{r.at.Bus, r.at.Number + n - r.first}, true
		}
	}
	return PCISlot{}, false
}
