package passthrough

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"etcpve/agents/kit/wait"
	"etcpve/agents/qemu/machine/cmdline"
)

// nvidia is the vendor ID of NVIDIA.
const nvidia = "0x10de"

// vgpuType is the attribute by which NVIDIA's newer drivers make a virtual function a virtual GPU,
// without a mediated device. It is 0 while the function has no type.
const vgpuType = "nvidia/current_vgpu_type"

// driverCleanupTimeout is how long NVIDIA's driver gets to end a virtual GPU after its QEMU.
const driverCleanupTimeout = 10 * time.Second

func (n Node) mediatedPath(uuid string) string {
	return filepath.Join(n.Sys, "bus/mdev/devices", uuid)
}

// describeMediated says what kind of device a card offers for the option mdev.
func (n Node) describeMediated(r cmdline.PCIRequest, functions []string) (a cmdline.PCIAssignment, err error) {
	if len(functions) > 1 {
		return a, fmt.Errorf("a mediated device needs one PCI function, not %s", strings.Join(functions, " and "))
	}
	card := functions[0]
	a = cmdline.PCIAssignment{Functions: functions, NVIDIA: attribute(n.path(card, "vendor")) == nvidia}
	if a.NVIDIA && isThere(n.path(card, vgpuType)) && strings.HasPrefix(r.Mdev, "nvidia-") {
		return a, nil
	}
	a.UUID = r.UUID
	switch types := names(n.path(card, "mdev_supported_types")); {
	case len(types) == 0:
		return a, fmt.Errorf("PCI device %s offers no mediated devices; is its driver loaded?", card)
	case !slices.Contains(types, r.Mdev):
		return a, fmt.Errorf("PCI device %s has no mediated devices of the type %s, only %s", card, r.Mdev, strings.Join(types, ", "))
	}
	return a, nil
}

// createMediated creates the device that describeMediated has described.
func (n Node) createMediated(a cmdline.PCIAssignment, kind string) (err error) {
	card := a.Functions[0]
	dir := n.path(card, filepath.Join("mdev_supported_types", kind))
	if a.UUID != "" && isThere(n.path(card, a.UUID)) && linkName(filepath.Join(n.mediatedPath(a.UUID), "mdev_type")) == kind {
		return nil // a hookscript has created it
	}
	if err := n.removeMediated(a); err != nil { // one of another type or card
		return err
	}
	switch {
	case a.UUID == "":
		err = n.set(n.path(card, vgpuType), strings.TrimPrefix(kind, "nvidia-"))
	case attribute(filepath.Join(dir, "available_instances")) == "0":
		return fmt.Errorf("PCI device %s has no mediated device of the type %s left", card, kind)
	default:
		err = n.set(filepath.Join(dir, "create"), a.UUID)
	}
	if err != nil {
		return fmt.Errorf("cannot create a mediated device of the type %s on PCI device %s: %w", kind, card, err)
	}
	return nil
}

// removeMediated removes the mediated device or virtual GPU of an assignment, if it has one.
func (n Node) removeMediated(a cmdline.PCIAssignment) (err error) {
	card := a.Functions[0]
	switch {
	case a.UUID != "" && isThere(n.mediatedPath(a.UUID)):
		err = n.set(filepath.Join(n.mediatedPath(a.UUID), "remove"), "1")
	case a.UUID == "" && a.NVIDIA && !slices.Contains([]string{"", "0"}, attribute(n.path(card, vgpuType))):
		err = n.set(n.path(card, vgpuType), "0")
	}
	if err != nil {
		return fmt.Errorf("cannot remove the mediated device of PCI device %s: %w", card, err)
	}
	return nil
}

// awaitDriverCleanup gives NVIDIA's driver time after the end of QEMU. Some versions remove their
// mediated device themselves and fail if it is gone, and a virtual function is busy for a while.
func (n Node) awaitDriverCleanup(ctx context.Context, a cmdline.PCIAssignment) {
	if !a.NVIDIA {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, driverCleanupTimeout)
	defer cancel()
	isGone := func() bool {
		if a.UUID == "" {
			return n.removeMediated(a) == nil
		}
		return !isThere(n.mediatedPath(a.UUID))
	}
	for !isGone() {
		if wait.Sleep(ctx, 250*time.Millisecond) != nil {
			return
		}
	}
}
