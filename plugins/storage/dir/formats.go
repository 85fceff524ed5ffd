package dir

import "etcpve/agents/storage"

// Formats returns the formats of new volumes. A network share is no place for a container's root directory.
func (Plugin) Formats(c *storage.Config) []string {
	if c.Type != "dir" {
		return []string{"qcow2", "raw", "vmdk"}
	}
	return []string{"qcow2", "raw", "subvol", "vmdk"}
}
