package pcilayout

import (
	"strings"

	"etcpve/cfs/format/guest"
	"etcpve/cfs/layout"
	"etcpve/cfs/layout/pvefs"
)

// notePrefix starts the line of a backup's configuration that has the layout. Proxmox VE and older
// releases drop such a line when they restore.
const notePrefix = "#qmdump#" + Key + ":"

// BackupNote returns the line that a backup's configuration gets.
func BackupNote(name string) string { return notePrefix + name + "\n" }

// OfBackup returns the layout of the VM in a backup with this configuration, or "" if the backup does not
// tell. isOurs says that the backup is known to be written by etcpve.
func OfBackup(config string, isOurs bool) string {
	for line := range strings.Lines(config) {
		if name, ok := strings.CutPrefix(strings.TrimSpace(line), notePrefix); ok && (name == Proxmox || name == Legacy) {
			return name
		}
	}
	switch {
	case guest.IdentityIn(config).UID != "":
		return Proxmox
	case isOurs:
		return Legacy
	}
	return ""
}

// Export puts the layout into the settings of a VM that are sent to another cluster.
func Export(tree pvefs.Tree, c *guest.Config) error {
	if c.Kind != layout.QEMU {
		return nil
	}
	name, err := Of(tree, c.VMID, c.Main.Get(Key))
	if err != nil {
		return err
	}
	c.Main.Set(Key, name)
	return nil
}

// Extract removes the layout from settings that another cluster has sent, and returns it for Assign. It returns ""
// for those of Proxmox VE or an older release. A value of a later release stays, and keeps the VM from starting.
func Extract(s *guest.Section) string {
	name := s.Get(Key)
	if name != Proxmox && name != Legacy {
		return ""
	}
	s.Delete(Key)
	return name
}
