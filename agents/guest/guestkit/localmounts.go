package guestkit

import (
	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/holding"
	"etcpve/cfs/layout"
)

// LocalMounts returns the keys of a container's bind and device mounts that are not marked as shared.
// They keep it from migrating.
func LocalMounts(s *guest.Section) (keys []string) {
	for _, v := range holding.LocalPaths(layout.LXC, s) {
		keys = append(keys, v.Key)
	}
	return keys
}
