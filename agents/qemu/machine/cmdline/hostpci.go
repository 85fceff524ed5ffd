package cmdline

import (
	"errors"
	"fmt"
	"path/filepath"
	"strconv"
	"strings"

	"etcpve/agents/qemu/machine/config"
	"etcpve/agents/qemu/machine/qdev"
)

// hostpci passes devices of the node through.
func (b *builder) hostpci() error {
	for _, key := range b.config.Indexed("hostpci") {
		o, err := b.config.Options(key, "host")
		if err != nil {
			return err
		}
		devices, err := b.nodeDevices(key, o)
		if err != nil {
			return &KeyError{Key: key, Err: err}
		}
		if err := b.passThrough(key, o, devices); err != nil {
			return err
		}
	}
	return nil
}

// nodeDevices are those a key stands for, one for each function.
func (b *builder) nodeDevices(key string, o Options) ([]qdev.Device, error) {
	if o["mapping"] != "" {
		return b.mapped(key, o)
	}
	if o["host"] == "" {
		return nil, errors.New("a passed-through device needs either 'host' or 'mapping'")
	}
	if o["mdev"] != "" {
		return []qdev.Device{b.mediated(key)}, nil
	}
	devices := b.functions(o["host"])
	if len(devices) == 0 {
		return nil, fmt.Errorf("no PCI device found for %q", o["host"])
	}
	return devices, nil
}

func (b *builder) functions(list string) (devices []qdev.Device) {
	for _, host := range strings.Split(list, ";") {
		if strings.Count(host, ":") == 1 {
			host = "0000:" + host
		}
		functions := []string{host}
		if !strings.Contains(host, ".") {
			functions = b.host.Functions(host)
		}
		for _, f := range functions {
			devices = append(devices, qdev.New("vfio-pci", "host", f))
		}
	}
	return devices
}

// mapped picks the first of the devices a mapping offers that no earlier key of
// this guest has.
func (b *builder) mapped(key string, o Options) ([]qdev.Device, error) {
	offers, err := b.host.PCI(o["mapping"])
	if err != nil {
		return nil, err
	}
	for _, offer := range offers {
		if offer.Mediated && o["mdev"] != "" {
			return []qdev.Device{b.mediated(key)}, nil
		}
		if !b.once("node device " + offer.Address) {
			continue
		}
		if devices := b.functions(offer.Address); len(devices) > 0 {
			return devices, nil
		}
	}
	return nil, fmt.Errorf("all devices of the mapping '%s' are in use by other VMs", o["mapping"])
}

// mediated is the device of a card that many guests share, under the name that
// is made up for this key of this guest.
func (b *builder) mediated(key string) qdev.Device {
	n, _ := Index(key, "hostpci")
	return qdev.New("vfio-pci", "sysfsdev", fmt.Sprintf("/sys/bus/mdev/devices/%08d-0000-0000-0000-%012d", n, b.VMID))
}

func (b *builder) passThrough(key string, o Options, devices []qdev.Device) error {
	at, err := b.hostpciPlace(key, o, len(devices))
	if err != nil {
		return err
	}
	for i, d := range devices {
		if len(devices) == 1 {
			d = d.With("id", key).With(at...)
		} else {
			d = d.With("id", fmt.Sprintf("%s.%d", key, i), at[0], at[1], "addr", fmt.Sprintf("%v.%d", at[3], i))
			if i == 0 {
				d = d.With("multifunction", true)
			}
		}
		if i == 0 {
			d = d.With(b.vfio(key, o)...)
		}
		b.add(d)
	}
	return nil
}

// rootSlots are those for devices that are not behind a root port, by number.
var rootSlots = [16]int{16, 17, 18, 19, 9, 10, 11, 12, 13, 14, 15, 21, 22, 23, 24, 25}

// hostpciPlace returns the bus and slot, behind a root port of its own for a
// PCI Express device.
func (b *builder) hostpciPlace(key string, o Options, functions int) ([]any, error) {
	if o.Bool("legacy-igd", false) {
		if err := b.legacyIGD(o, functions); err != nil {
			return nil, &KeyError{Key: key, Err: err}
		}
		return b.pci("legacy-igd")
	}
	if !o.Bool("pcie", false) {
		return b.pci(key)
	}
	if !b.machine.Q35 {
		return nil, config.Errorf(key, "pcie needs the machine type q35")
	}
	n, _ := Index(key, "hostpci")
	if b.config.Windows() == 7 { // which finds nothing behind a root port
		return []any{"bus", "pcie.0", "addr", fmt.Sprintf("0x%x", rootSlots[n])}, nil
	}
	if n >= 4 {
		b.rootPort(n+1, fmt.Sprintf("0x%x.0x%x", 0x10+(n-4)/8, (n-4)%8))
	}
	return []any{"bus", fmt.Sprintf("ich9-pcie-port-%d", n+1), "addr", "0x0"}, nil
}

// legacyIGD says why Intel's graphics cannot be the guest's own in the way its
// old drivers expect.
func (b *builder) legacyIGD(o Options, functions int) error {
	switch {
	case !b.once("legacy-igd"):
		return errors.New("only one device can be assigned in legacy-igd mode")
	case b.config["vga"] != "none":
		return errors.New("legacy-igd needs vga: none")
	case !o.Bool("rombar", true):
		return errors.New("legacy-igd needs the device's ROM: remove rombar=0")
	case o.Bool("x-vga", false) || o["mdev"] != "" || functions > 1:
		return errors.New("legacy-igd cannot be combined with x-vga, mdev or multiple functions")
	case b.machine.Q35 || b.config["bios"] == "ovmf":
		return errors.New("legacy-igd needs the machine type pc and bios seabios")
	}
	return nil
}

// romDir is where the ROM files of devices that are passed through are kept.
const romDir = "/usr/share/kvm"

// vfio returns the properties that adjust what the guest sees of a device.
func (b *builder) vfio(key string, o Options) (props []any) {
	if !o.Bool("rombar", true) {
		props = append(props, "rombar", 0)
	}
	if o["romfile"] != "" {
		b.allowRead(filepath.Join(romDir, o["romfile"]))
		props = append(props, "romfile", filepath.Join(romDir, o["romfile"]))
	}
	if o.Bool("x-vga", false) && b.config["bios"] != "ovmf" { // UEFI needs no VGA, which many cards are without
		props = append(props, "x-vga", true)
	}
	if index, ok := b.boot[key]; ok {
		props = append(props, "bootindex", index)
	}
	for _, name := range []string{"vendor-id", "device-id", "sub-vendor-id", "sub-device-id"} {
		if n, err := strconv.ParseUint(o[name], 0, 16); err == nil {
			props = append(props, "x-pci-"+name, n)
		}
	}
	return props
}
