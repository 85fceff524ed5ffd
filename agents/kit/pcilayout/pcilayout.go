// Package pcilayout decides whether a VM has the virtual hardware of Proxmox VE, or the legacy layout of
// the releases that announce no protocol number.
//
// The setting pci-layout decides if the VM has it. Otherwise its inventory record does, which gets
// the layout together with the guest's ID. Older releases wrote none, so their VMs are known without an
// upgrade step. The record outlasts saves of older copies, rollbacks, migrations and the trash. Whatever makes
// a new guest of an existing one has to pass the layout on, with Inherit or Assign.
package pcilayout

import (
	"context"
	"slices"
	"strconv"
	"strings"

	"etcpve/agents/kit/guests/inventory"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/inventoryfile"
	"etcpve/cfs/format/members"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout"
	"etcpve/cfs/layout/pvefs"
)

// The setting pci-layout and its values.
const (
	Key     = "pci-layout"
	Proxmox = inventoryfile.ProxmoxLayout
	Legacy  = "legacy"
)

// Of returns the layout of a VM whose pci-layout has the value setting, which may be "".
func Of(tree pvefs.Tree, vmid uint32, setting string) (string, error) {
	if setting != "" {
		return setting, nil
	}
	r, err := inventory.Load(tree, vmid)
	if err != nil {
		return "", err
	}
	return ofRecord(view.Of(tree), vmid, r)
}

func ofRecord(v *view.View, vmid uint32, r inventory.Record) (string, error) {
	recorded, err := r.InitialLayout(v)
	if err != nil {
		return "", err
	}
	if recorded != "" {
		return recorded, nil
	}
	g, exists, err := v.Locate(vmid)
	if err != nil {
		return "", err
	}
	if !exists {
		return Legacy, nil
	}
	content, err := v.Text(g.Path())
	if guest.IdentityIn(content).UID != "" { // an older release has taken it over, but could not start it
		return Proxmox, err
	}
	return Legacy, err
}

// Assign gives a new guest the layout that it has without the setting.
func Assign(ctx context.Context, tree pvefs.Tree, vmid uint32, name string) error {
	return inventory.Update(ctx, tree, vmid, func(r *inventory.Record) { r.PCILayout = name })
}

// Inherit gives the copy of a guest the original's layout. The setting is copied like any other.
func Inherit(ctx context.Context, tree pvefs.Tree, original, copied uint32) error {
	name, err := Of(tree, original, "")
	if err != nil {
		return err
	}
	return Assign(ctx, tree, copied, name)
}

// Matters reports whether the layouts differ in a VM's PCI addresses, or in the names of its disks and ports.
func Matters(s *guest.Section) bool {
	machine, _ := s.Values(layout.QEMU, "machine") // a VM with an invalid value starts on neither
	agent, _ := s.Values(layout.QEMU, "agent")
	hasSerialNumber := slices.ContainsFunc(guest.Volumes(layout.QEMU, s), func(v guest.Volume) bool { return v.Bus == "scsi" && v.Options["serial"] != "" })
	return strings.Contains(machine["type"], "q35") || s.Get("scsihw") == "megasas" || hasSerialNumber || agent["type"] == "isa" ||
		slices.ContainsFunc(s.Keys(), mayMove)
}

// firstMoving has the first number of each kind of device that has another address on i440fx. All but
// virtiofs are on the bus pci.2, whose number changes with the bridge that machine version 11.1 adds.
var firstMoving = map[string]int{"audio": 0, "hostpci": 4, "ivshmem": 0, "virtio": 6, "virtiofs": 0}

func mayMove(key string) bool {
	kind := strings.TrimRight(key, "0123456789")
	number, _ := strconv.Atoi(key[len(kind):]) // 0 for a key without one
	first, isListed := firstMoving[kind]
	return isListed && number >= first
}

// UnfitNodes returns the online nodes with an older release, if the legacy layout that they build would give
// a guest other addresses than it has.
func UnfitNodes(v *view.View, c *guest.Config) ([]string, error) {
	if c.Kind != layout.QEMU || !Matters(c.Main) {
		return nil, nil
	}
	m, err := v.Members()
	if err != nil {
		return nil, err
	}
	older, has := m.Older(members.ProtocolPVE93), c.Main.Get(Key)
	if older != nil && has == "" {
		var r inventory.Record
		if r, err = inventory.Read(v, c.VMID); err == nil {
			has, err = ofRecord(v, c.VMID, r)
		}
	}
	if has != Proxmox {
		return nil, err
	}
	return older, err
}

// Unfit is the reason for each of the UnfitNodes. It follows the name of the node in a message.
const Unfit = "runs an older release, which cannot build the VM's PCI layout"
