package passthrough

import (
	"context"
	"path/filepath"
	"slices"
	"strings"
)

// A use is a block device or network interface, by its name in sysfs, with what the node needs it for.
type use struct{ name, purpose string }

// neededFor says what a PCI function or USB device holds that the node cannot give away, or returns "".
// Disks are examined only for a device that has one, so that a hung storage does not hold up a GPU.
func (n Node) neededFor(ctx context.Context, device string) (string, error) {
	for _, class := range []struct {
		name string
		uses func(context.Context) ([]use, error)
	}{{"block", n.disksInUse}, {"net", n.interfacesInUse}} {
		dir := filepath.Join(n.Sys, "class", class.name)
		dependents := slices.DeleteFunc(names(dir), func(name string) bool { return !n.dependsOn(filepath.Join(dir, name), device) })
		if len(dependents) == 0 {
			continue
		}
		uses, err := class.uses(ctx)
		if err != nil {
			return "", err
		}
		for _, u := range uses {
			if slices.Contains(dependents, u.name) {
				return u.purpose, nil
			}
		}
	}
	return "", nil
}

// dependsOn reports whether a device in sysfs needs a PCI function or USB device.
// A virtual function needs its parent.
func (n Node) dependsOn(dependent, device string) bool {
	for _, dir := range n.below(dependent) {
		for element := range strings.SplitSeq(dir, "/") {
			if element == device || pciAddress.MatchString(element) && n.physicalFunction(element) == device {
				return true
			}
		}
	}
	return false
}

// lowerLinks are the links from a device to those that it is built on: the members of a device
// mapper or RAID device, those of a partition's disk, the ports of a bridge, bond or VLAN, and the
// controllers of an NVMe namespace with several paths.
var lowerLinks = []string{"slaves/*", "../slaves/*", "lower_*", "../nvme[0-9]*/device", "../../nvme[0-9]*/device"}

// below returns the directory of a block device or network interface, and those of all that it is built on.
func (n Node) below(device string) (dirs []string) {
	for todo := []string{device}; len(todo) > 0; todo = todo[1:] {
		dir, err := filepath.EvalSymlinks(todo[0])
		if err != nil || slices.Contains(dirs, dir) {
			continue
		}
		dirs = append(dirs, dir)
		for _, pattern := range lowerLinks {
			lower, _ := filepath.Glob(filepath.Join(dir, pattern)) // a name with special characters matches nothing
			todo = append(todo, lower...)
		}
	}
	return dirs
}
