package definitions

import (
	"etcpve/cfs/format/schema"
	"etcpve/cfs/format/section"
)

// PCIMappings is mapping/pci.cfg.
var PCIMappings = &section.Definition{
	StopsAt: section.OnlyKeys("mdev"), // without it, a VM would get the whole device
	ID:      named("pve-configid"),
	Bare:    "pci",
	Base: schema.Keys{
		"description":            text(4096).Help("Free-form description."),
		"live-migration-capable": boolean().Help("Has no effect: a VM with a PCI device migrates only while it is stopped."),
		"map": many(properties(schema.Keys{
			"description":  text(4096).Help("Free-form description."),
			"id":           required(matches("^[0-9A-Fa-f]{4}:[0-9A-Fa-f]{4}$")).Help("Vendor and device ID in hexadecimal, such as 10de:2204."),
			"iommugroup":   integer().Help("IOMMU group in which the device is expected."),
			"node":         required(named("pve-node")).Help("Node that has the device or directory."),
			"path":         required(matches("(?:[a-f0-9]{4,}:[a-f0-9]{2}:[a-f0-9]{2}(?:.[a-f0-9])?;)*[a-f0-9]{4,}:[a-f0-9]{2}:[a-f0-9]{2}(?:.[a-f0-9])?")).Help("PCI address, such as 0000:01:00.0. Without the function number it means all functions."),
			"subsystem-id": matches("^[0-9A-Fa-f]{4}:[0-9A-Fa-f]{4}$").Help("Expected subsystem vendor and device ID in hexadecimal."),
		})).Help("The device or directory that the mapping stands for on one node. Repeat it for each node."),
		"mdev": boolean().Help("Give VMs mediated devices, such as virtual GPUs, instead of the whole device."),
	},
	Types: kinds(map[string]string{
		"pci": "description? live-migration-capable? map mdev?",
	}),
}

// USBMappings is mapping/usb.cfg.
var USBMappings = &section.Definition{
	StopsAt: section.NoKey,
	ID:      named("pve-configid"),
	Bare:    "usb",
	Base: schema.Keys{
		"description": text(4096).Help("Free-form description."),
		"map": required(many(properties(schema.Keys{
			"description": text(4096).Help("Free-form description."),
			"id":          required(matches("^[0-9A-Fa-f]{4}:[0-9A-Fa-f]{4}$")).Help("Vendor and device ID in hexadecimal, such as 10de:2204."),
			"node":        required(named("pve-node")).Help("Node that has the device or directory."),
			"path":        matches(`^(\d+)\-(\d+(\.\d+)*)$`).Help("USB port as BUS-PORT, such as 1-2.3. Without it, the device is found by its ID."),
		}))).Help("The device or directory that the mapping stands for on one node. Repeat it for each node."),
	},
	Types: kinds(map[string]string{
		"usb": "description? map",
	}),
}

// DirectoryMappings is mapping/directory.cfg.
var DirectoryMappings = &section.Definition{
	StopsAt: section.NoKey,
	ID:      named("pve-configid"),
	Bare:    "dir",
	Base: schema.Keys{
		"description": text(4096).Help("Free-form description."),
		"map": many(properties(schema.Keys{
			"node": required(named("pve-node")).Help("Node that has the device or directory."),
			"path": required(named("pve-storage-path-in-property-string")).Help("Absolute path of the directory on the node."),
		})).Help("The device or directory that the mapping stands for on one node. Repeat it for each node."),
	},
	Types: kinds(map[string]string{
		"dir": "description? map",
	}),
}
