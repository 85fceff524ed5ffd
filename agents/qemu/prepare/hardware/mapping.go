package hardware

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"etcpve/agents/qemu/machine/cmdline"
	"etcpve/cfs/format"
	"etcpve/cfs/format/property"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/format/section"
	"etcpve/cfs/layout/pvefs"
)

// Mappings are the names that the cluster has for devices and directories of
// its nodes.
type Mappings struct {
	Tree pvefs.Tree
	Node string
	Sys  string // where sysfs is; default /sys
}

// An entry is what a name stands for on one node.
type entry map[string]string

// lookup returns the entries of a name on this node, and its other properties.
func (m Mappings) lookup(kind, id string) (here []entry, props map[string]string, err error) {
	name := "mapping/" + kind + ".cfg"
	content, err := m.Tree.ReadFile(name)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, nil, err
	}
	props = map[string]string{}
	s, found := section.ParseDocument(string(content), kind).Section(id)
	if d, isKnown := format.Sectioned(name); isKnown {
		if err := d.WhyStopped(s); err != nil {
			return nil, nil, fmt.Errorf("mapping '%s' cannot be used: %s: %w", id, name, err)
		}
	}
	for _, e := range s.Entries {
		if e.Key != "map" {
			props[e.Key] = cmp.Or(e.Value, "1") // a key alone says yes
			continue
		}
		parts, err := property.Split(e.Value)
		if err != nil {
			return nil, nil, fmt.Errorf("%s: %s: %w", name, id, err)
		}
		is := entry{}
		for _, p := range parts {
			is[p.Key] = p.Value
		}
		if is["node"] == m.Node {
			here = append(here, is)
		}
	}
	switch {
	case !found:
		return nil, nil, fmt.Errorf("mapping '%s' is not in %s", id, name)
	case len(here) == 0:
		return nil, nil, fmt.Errorf("mapping '%s' has no entry for node '%s'", id, m.Node)
	}
	return here, props, nil
}

// USB returns the device of a name as a usb key has it: by its port if the
// mapping says one, else by vendor and product.
func (m Mappings) USB(id string) (string, error) {
	here, _, err := m.lookup("usb", id)
	if err != nil {
		return "", err
	}
	if path := here[0]["path"]; path != "" {
		return path, nil
	}
	if here[0]["id"] == "" {
		return "", fmt.Errorf("mapping '%s' has neither 'path' nor 'id' for this node, so it names no device", id)
	}
	return here[0]["id"], nil
}

// PCI returns the devices that a name offers, in order.
func (m Mappings) PCI(id string) (devices []cmdline.PCIDevice, err error) {
	here, props, err := m.lookup("pci", id)
	for _, e := range here {
		if err := m.checkPCI(e); err != nil {
			return nil, fmt.Errorf("mapping '%s': %w", id, err)
		}
		devices = append(devices, cmdline.PCIDevice{Address: e["path"], Mediated: schema.IsTrue(props["mdev"], false)})
	}
	return devices, err
}

func (m Mappings) pciDir(address string) string {
	return filepath.Join(cmp.Or(m.Sys, "/sys"), "bus/pci/devices", address)
}

// checkPCI refuses an entry whose address now belongs to another device. Addresses shift when cards
// are added, and a guest must not be handed the node's disk controller instead of its GPU.
func (m Mappings) checkPCI(e entry) error {
	address, _, _ := strings.Cut(e["path"], ";")
	if address = cmdline.FullPCIAddress(address); !strings.Contains(address, ".") { // all functions of the device
		address += ".0"
	}
	dir := m.pciDir(address)
	pair := func(first, second string) string {
		a, _ := os.ReadFile(filepath.Join(dir, first)) // a missing device is reported when it is opened
		b, _ := os.ReadFile(filepath.Join(dir, second))
		return strings.Trim(strings.Join(strings.Fields(strings.ReplaceAll(string(a)+" "+string(b), "0x", "")), ":"), ":")
	}
	found := map[string]string{"id": pair("vendor", "device"), "subsystem-id": pair("subsystem_vendor", "subsystem_device")}
	if group, err := os.Readlink(filepath.Join(dir, "iommu_group")); err == nil {
		found["iommugroup"] = filepath.Base(group)
	}
	for _, key := range slices.Sorted(maps.Keys(found)) {
		if want, is := strings.ReplaceAll(e[key], "0x", ""), found[key]; want != "" && is != "" && !strings.EqualFold(want, is) {
			return fmt.Errorf("the device at %s has %s %s, but the mapping says %s", address, key, is, want)
		}
	}
	return nil
}

// DirectoryPath returns the path of a name, without looking at it.
func (m Mappings) DirectoryPath(id string) (string, error) {
	here, _, err := m.lookup("directory", id)
	if err != nil {
		return "", err
	}
	return here[0]["path"], nil
}

// Directory returns the path of a name, which has to be a directory.
func (m Mappings) Directory(id string) (string, error) {
	path, err := m.DirectoryPath(id)
	if err != nil {
		return "", err
	}
	if info, err := os.Stat(path); err != nil || !info.IsDir() {
		return "", fmt.Errorf("mapping '%s': %q is not a directory of this node", id, path)
	}
	return path, nil
}
