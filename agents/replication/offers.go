package replication

import (
	"fmt"
	"maps"

	"etcpve/agents/kit/guests/replica"
	"etcpve/agents/replication/protocol"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/schema"
)

// matchOffers returns, by the key of each offer, the disk of the copy that was made from the same volume,
// or else the one that had its key.
func matchOffers(offers []protocol.Offer, disks map[string]replica.Disk) map[string]replica.Disk {
	matched, left := map[string]replica.Disk{}, maps.Clone(disks)
	for _, o := range offers {
		for key, d := range left {
			if d.Source == o.Volume {
				matched[o.Key] = d
				delete(left, key)
			}
		}
	}
	for _, o := range offers {
		if _, found := matched[o.Key]; !found && guest.IsCloudInit(left[o.Key].Volume) == guest.IsCloudInit(o.Volume) {
			matched[o.Key] = left[o.Key]
		}
	}
	return matched
}

// refuseShrunken keeps a truncated volume from replacing the last good data. After a rollback to a smaller
// size, the guest's file explains that size.
func refuseShrunken(o protocol.Offer, d replica.Disk) error {
	size := o.UnexplainedSize
	if size == nil || d.Source != o.Volume || *size >= d.Size {
		return nil
	}
	return fmt.Errorf("volume '%s' has shrunk from %d to %d bytes, so its copy is not updated; if that is intended, attach it with size=%s, or delete it",
		o.Volume, d.Size, *size, schema.FormatSize(*size))
}
