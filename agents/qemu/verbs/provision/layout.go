package provision

import (
	"cmp"
	"context"
	"maps"
	"strings"

	"etcpve/agents/kit/pcilayout"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/layout"
)

// withLayoutNote returns the files of a backup with the note of its PCI layout, which only newer backups have.
// isOurs says that etcpve wrote the backup.
func withLayoutNote(configs map[string]string, isOurs bool) map[string]string {
	text, exists := configs[archivedConfig]
	if !exists || pcilayout.OfBackup(text, isOurs) == pcilayout.OfBackup(text, false) {
		return configs
	}
	configs = maps.Clone(configs)
	configs[archivedConfig] = strings.TrimSuffix(text, "\n") + "\n" + pcilayout.BackupNote(pcilayout.Legacy)
	return configs
}

// restoreLayout gives a restored VM the PCI layout of its backup. One that replaces another VM gets it as a setting,
// so that the layout changes in the same save as the disks, and comes back with them if the restore is undone.
func (j Work) restoreLayout(ctx context.Context, backup string, s *guest.Section) error {
	archived, err := j.archivedLayout(ctx, backup)
	if err != nil {
		return err
	}
	isRelevant := !s.Has(pcilayout.Key) && pcilayout.Matters(s)
	if isRelevant && archived == pcilayout.Legacy {
		j.Log.Printf("the VM keeps the legacy PCI layout that it had in the backup")
	}
	return j.Tree.Retry(ctx, func() error {
		if !j.Replaces() {
			return pcilayout.Assign(ctx, j.Tree, j.VMID, archived)
		}
		replaced, err := pcilayout.Of(j.Tree, j.VMID, "")
		if err == nil && isRelevant && replaced != archived {
			s.Set(pcilayout.Key, archived)
		}
		return err
	})
}

// archivedLayout returns the PCI layout of the VM in a backup. A backup that does not tell is taken for one of
// Proxmox VE, unless it is restored over its own VM, which then keeps the layout of its record.
func (j Work) archivedLayout(ctx context.Context, backup string) (name string, err error) {
	if name = pcilayout.OfBackup(backup, false); name != "" || !j.Replaces() {
		return cmp.Or(name, pcilayout.Proxmox), nil
	}
	replaced, err := j.Load(ctx, j.VMID)
	if err != nil {
		return "", err
	}
	archived, _ := guest.Parse(layout.QEMU, j.VMID, backup) // checkBackup has seen its problems
	if machineUUID(archived) != machineUUID(replaced) {
		return pcilayout.Proxmox, nil
	}
	err = j.Tree.Retry(ctx, func() error {
		name, err = pcilayout.Of(j.Tree, j.VMID, "")
		return err
	})
	return name, err
}

// machineUUID returns the SMBIOS UUID of a VM, or "".
func machineUUID(c *guest.Config) string {
	smbios, _ := c.Main.Values(layout.QEMU, "smbios1") // an invalid UUID is none
	return strings.ToLower(smbios["uuid"])
}
