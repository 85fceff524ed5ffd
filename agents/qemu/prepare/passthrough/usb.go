package passthrough

import (
	"context"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
)

// CheckUSB refuses a USB device, named as VENDOR:PRODUCT or BUS-PORT, that the node needs: QEMU takes
// any device that matches from its driver. It warns of one that another VM has.
func (n Node) CheckUSB(ctx context.Context, vmid uint32, name string) (warning string, err error) {
	devices := n.usbDevices(name)
	for _, device := range devices {
		purpose, err := n.neededFor(ctx, device)
		if err != nil {
			return "", fmt.Errorf("cannot tell whether the node needs USB device %s: %w", name, err)
		}
		if purpose != "" {
			return "", fmt.Errorf("USB device %s cannot be passed through: it holds %s", name, purpose)
		}
	}
	if len(devices) != 1 {
		return "", nil
	}
	other, _, err := n.usbUser(vmid, devices[0])
	if other != 0 {
		warning = fmt.Sprintf("USB device %s was in use by VM %d when this VM started, and only one of them can have it", name, other)
	}
	return warning, err
}

func (n Node) usbDir() string { return filepath.Join(n.Sys, "bus/usb/devices") }

// usbDevices returns the connected devices that match VENDOR:PRODUCT or BUS-PORT.
func (n Node) usbDevices(name string) []string {
	return slices.DeleteFunc(names(n.usbDir()), func(device string) bool {
		dir := filepath.Join(n.usbDir(), device)
		product := attribute(filepath.Join(dir, "idVendor")) + ":" + attribute(filepath.Join(dir, "idProduct"))
		return device != name && product != strings.ReplaceAll(strings.ToLower(name), "0x", "")
	})
}

// usbUser returns another VM that has a USB device, or one on a PCI controller, and what it calls that device.
// It returns the VMID 0 if there is none.
func (n Node) usbUser(except uint32, device string) (vmid uint32, name string, err error) {
	vms, err := n.ActiveVMs()
	delete(vms, except)
	for _, vmid := range slices.Sorted(maps.Keys(vms)) {
		for _, name := range vms[vmid].USB {
			if slices.ContainsFunc(n.usbDevices(name), func(used string) bool { return n.dependsOn(filepath.Join(n.usbDir(), used), device) }) {
				return vmid, name, err
			}
		}
	}
	return 0, "", err
}
