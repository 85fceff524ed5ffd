// Package pcibus assigns PCI buses and slots to a guest's devices. The addresses are those of
// Proxmox VE, so a guest finds its hardware where it was.
package pcibus

import (
	"fmt"
	"strconv"
	"strings"
)

// A Slot is a place on one of the guest's buses.
type Slot struct{ Bus, Number int }

// String is the name of the bus.
func (p Slot) String() string { return fmt.Sprintf("pci.%d", p.Bus) }

// Addr is the slot as the addr property has it.
func (p Slot) Addr() string { return fmt.Sprintf("0x%x", p.Number) }

// slots are the places of devices that exist once. Numbered devices follow
// their row in ranges.
var slots = map[string]Slot{
	"ide": {0, 0x1d}, // of a machine without the controller of a PC
	"vga": {0, 0x02}, "legacy-igd": {0, 0x02}, "balloon0": {0, 0x03}, "watchdog": {0, 0x04},
	"scsihw0": {0, 0x05}, "pci.3": {0, 0x05}, "scsihw1": {0, 0x06}, "ahci0": {0, 0x07}, "qga0": {0, 0x08}, "spice": {0, 0x09},
	"ehci": {0, 0x1d}, "pci.1": {0, 0x1e}, "pci.2": {0, 0x1f},
	"xhci": {1, 0x1b}, "pci.4": {1, 0x1c}, "rng0": {1, 0x1d}, "pci.2-igd": {1, 0x1e},
	"ivshmem": {2, 0x0b}, "audio0": {2, 0x0c},
}

// ranges are the places of numbered devices: those from first on lie at
// consecutive slots beginning with at.
var ranges = []struct {
	prefix      string
	first, last int
	at          Slot
}{
	{"virtio", 0, 5, Slot{0, 0x0a}}, {"virtio", 6, 15, Slot{2, 0x01}},
	{"hostpci", 0, 1, Slot{0, 0x10}}, {"hostpci", 2, 3, Slot{0, 0x1b}}, {"hostpci", 4, 15, Slot{2, 0x0d}},
	{"net", 0, 5, Slot{0, 0x12}}, {"net", 6, 31, Slot{1, 0x01}},
	{"vga", 1, 3, Slot{0, 0x18}},
	{"virtioscsi", 0, 30, Slot{3, 0x01}},
	{"scsihw", 2, 4, Slot{4, 0x01}},
	{"serial", 1, 3, Slot{2, 0x1c}},
	{"virtiofs", 0, 2, Slot{2, 0x19}}, {"virtiofs", 3, 9, Slot{4, 0x06}},
}

// Of returns the place of a device.
func Of(id string) (Slot, bool) {
	if p, ok := slots[id]; ok {
		return p, true
	}
	for _, r := range ranges {
		digits, ok := strings.CutPrefix(id, r.prefix)
		n, err := strconv.Atoi(digits)
		if ok && err == nil && n >= r.first && n <= r.last {
			return Slot{r.at.Bus, r.at.Number + n - r.first}, true
		}
	}
	return Slot{}, false
}
