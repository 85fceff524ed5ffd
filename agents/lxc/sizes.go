package lxc

import (
	"context"
	"fmt"
	"sync"
	"time"

	"etcpve/agents/storage"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/layout"
)

// sizeWait is how long a storage may take to tell the size of a volume.
const sizeWait = 5 * time.Second

// sizeNotes notices a size= that was raised in a file, which resizes nothing. Storages are asked
// only about sizes that have changed while the agent runs.
type sizeNotes struct {
	calls storage.Calls

	mu       sync.Mutex                   // guards accepted
	accepted map[uint32]map[string]string // by volume, the last size= that was not too large
}

// warnings returns one for each volume that is smaller than its size= says. The section is nil
// for a container that has no file.
func (n *sizeNotes) warnings(ctx context.Context, c storage.Catalog, vmid uint32, s *guest.Section) (all []string) {
	n.mu.Lock()
	before := n.accepted[vmid]
	delete(n.accepted, vmid)
	n.mu.Unlock()
	if s == nil {
		return nil
	}
	now := map[string]string{}
	for _, v := range guest.Volumes(layout.LXC, s) {
		size := v.Options["size"]
		if was, known := before[v.Volume]; known && was != size && n.isSmaller(ctx, c, v.Volume, size) {
			all = append(all, fmt.Sprintf("%s: size=%s does not grow the volume; run 'pct resize %d %[1]s %[2]s'", v.Key, size, vmid))
			size = was
		}
		now[v.Volume] = size
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.accepted == nil {
		n.accepted = map[uint32]map[string]string{}
	}
	n.accepted[vmid] = now
	return all
}

// isSmaller reports whether a volume is known to be smaller than a size.
func (n *sizeNotes) isSmaller(ctx context.Context, c storage.Catalog, volume, size string) bool {
	wanted, ok := schema.ParseSize(size)
	ctx, cancel := context.WithTimeout(ctx, sizeWait)
	defer cancel()
	has, err := storage.Bounded(ctx, &n.calls, volume, func(ctx context.Context) (int64, error) { return c.Size(ctx, volume) })
	return ok && err == nil && has > 0 && has < wanted
}
