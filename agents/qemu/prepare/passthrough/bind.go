package passthrough

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"etcpve/agents/kit/host"
	"etcpve/cfs/format/lazyregexp"
)

// vfio is the driver through which QEMU uses a device.
const vfio = "vfio-pci"

// pciAddress matches the name of a PCI function in sysfs.
var pciAddress = lazyregexp.New(`^[0-9a-f]{4,}:[0-9a-f]{2}:[0-9a-f]{2}\.[0-7]$`)

// path returns a file in the directory of a function.
func (n Node) path(function, name string) string {
	return filepath.Join(n.Sys, "bus/pci/devices", function, name)
}

func isThere(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

func (n Node) exists(function string) bool {
	return pciAddress.MatchString(function) && isThere(n.path(function, ""))
}

// attribute returns the content of a file of sysfs, or "" if it has none.
func attribute(path string) string {
	content, _ := os.ReadFile(path) // most attributes exist only for some devices
	return strings.TrimSpace(string(content))
}

// linkName returns the last element of a link's target, or "" without the link.
func linkName(path string) string {
	target, err := os.Readlink(path)
	if err != nil {
		return ""
	}
	return filepath.Base(target)
}

// names lists a directory of sysfs, which may not exist.
func names(dir string) (all []string) {
	entries, _ := os.ReadDir(dir)
	for _, e := range entries {
		all = append(all, e.Name())
	}
	return all
}

// set writes an attribute.
func (n Node) set(path, value string) error {
	if n.write != nil {
		return n.write(path, value)
	}
	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	_, err = f.WriteString(value)
	return errors.Join(err, f.Close())
}

func (n Node) driver(function string) string { return linkName(n.path(function, "driver")) }

// physicalFunction returns the parent of an SR-IOV virtual function, or "".
func (n Node) physicalFunction(function string) string { return linkName(n.path(function, "physfn")) }

// group returns the members of a function's IOMMU group, or none without an IOMMU.
func (n Node) group(function string) []string { return names(n.path(function, "iommu_group/devices")) }

// bridgeClasses are those of PCI-to-PCI and CardBus bridges, which vfio-pci does not take.
var bridgeClasses = []string{"0x0604", "0x0607", "0x0609"}

// toBind returns the members of a function's group that have to get the driver vfio-pci.
func (n Node) toBind(function string) []string {
	return slices.DeleteFunc(n.group(function), func(member string) bool {
		class, driver := attribute(n.path(member, "class")), n.driver(member)
		isBridge := slices.ContainsFunc(bridgeClasses, func(prefix string) bool { return strings.HasPrefix(class, prefix) })
		isStubbedSibling := driver == "pci-stub" && member != function
		return !pciAddress.MatchString(member) || isBridge || isStubbedSibling || strings.Contains(driver, "vfio") // vendors have variants of vfio-pci
	})
}

// bind gives the IOMMU groups of functions to vfio-pci, and resets the functions that come from the
// host. The kernel itself resets a function that vfio-pci had before, whenever it is opened or closed.
// If one device cannot be bound, all get their drivers back.
func (n Node) bind(ctx context.Context, functions []string) (warnings []string, err error) {
	var members []string
	for _, f := range functions {
		members = append(members, n.toBind(f)...)
	}
	slices.Sort(members)
	members = slices.Compact(members)
	if len(members) > 0 && !isThere(filepath.Join(n.Sys, "bus/pci/drivers", vfio)) {
		if _, err := n.Run(ctx, host.Command{Argv: []string{"modprobe", vfio}}); err != nil {
			return nil, fmt.Errorf("cannot load the driver %s: %w", vfio, err)
		}
	}
	before := map[string]string{}
	for i, member := range members {
		before[member] = n.driver(member)
		if err := n.switchDriver(member, vfio); err != nil {
			for _, changed := range members[:i+1] {
				err = errors.Join(err, n.switchDriver(changed, before[changed]))
			}
			return nil, err
		}
	}
	for _, f := range functions {
		if reset := n.path(f, "reset"); slices.Contains(members, f) && isThere(reset) {
			if err := n.set(reset, "1"); err != nil {
				warnings = append(warnings, fmt.Sprintf("PCI device %s could not be reset, which not every device needs: %v", f, err))
			}
		}
	}
	return warnings, nil
}

// switchDriver binds one function to a driver, or to none. It leaves no driver_override behind, so
// that a post-stop hookscript can give the device back to its driver.
func (n Node) switchDriver(function, driver string) error {
	current := n.driver(function)
	if current == driver {
		return nil
	}
	override := n.path(function, "driver_override")
	err := n.set(override, driver+"\n")
	if err == nil && current != "" {
		err = n.set(n.path(function, "driver/unbind"), function)
	}
	if err == nil && driver != "" {
		// Unlike drivers_probe, this returns the driver's error.
		err = n.set(filepath.Join(n.Sys, "bus/pci/drivers", driver, "bind"), function)
	}
	if err = errors.Join(err, n.set(override, "\n")); err != nil {
		return fmt.Errorf("cannot bind PCI device %s to the driver %q: %w", function, driver, err)
	}
	return nil
}
