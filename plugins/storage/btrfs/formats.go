package btrfs

import "etcpve/agents/storage"

// Formats returns the formats of new volumes that are subvolumes, and so have snapshots.
func (Plugin) Formats(*storage.Config) []string { return []string{"raw", "subvol"} }
