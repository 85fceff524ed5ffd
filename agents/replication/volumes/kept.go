package volumes

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	"etcpve/agents/guest/job"
	"etcpve/agents/kit/guests/replica"
	"etcpve/agents/replication/blocks"
	"etcpve/agents/storage"
	"etcpve/agents/storage/capacity"
	"etcpve/cfs/format/view"
)

// CheckRoomBeside fails if a storage lacks the space that a kept volume takes on it, because the new
// copy of that disk would fill the storage for all its guests.
func CheckRoomBeside(ctx context.Context, guest job.Job, storageID, kept string) error {
	size, err := guest.Catalog.Size(ctx, kept)
	if err != nil || !strings.HasPrefix(kept, storageID+":") {
		return nil // nothing is kept there
	}
	allocated := func(ctx context.Context) (int64, error) {
		return capacity.Gauge{Catalog: guest.Catalog}.Allocated(ctx, kept)
	}
	if err := guest.CheckSpace(ctx, guest.VMID, capacity.Need{Storage: storageID, Size: size, Count: allocated, IsCountStored: true}); err != nil {
		return fmt.Errorf("%w beside '%s', which is kept from before the takeover; delete that with 'pvesm free', or make room", err, kept)
	}
	return nil
}

// FindKept returns the volume that a key had on this node before the last takeover, or "".
func FindKept(ctx context.Context, guest job.Job, key string) (string, error) {
	r, err := replica.Read(view.Of(guest.Tree), guest.VMID)
	for _, kept := range slices.Backward(r.Kept[guest.Node]) {
		if _, err := guest.Catalog.LookUp(ctx, kept); err == nil && strings.HasSuffix(strings.TrimSuffix(kept, path.Ext(kept)), "-"+key) {
			return kept, nil
		}
	}
	return "", err
}

// Seed fills a new volume from a kept one, so that only the differences have to cross the network.
func Seed(ctx context.Context, images Images, c storage.Catalog, kept, volume string, bytes int64) error {
	size, err := c.LookUp(ctx, kept)
	if err != nil {
		return nil // then all is sent
	}
	from, err := OpenReader(ctx, images, c, kept, "")
	if err != nil {
		return nil // likewise
	}
	defer from.Close()
	to, err := OpenWriter(ctx, images, c, volume)
	if err != nil {
		return err
	}
	err = errors.Join(blocks.Copy(ctx, blocks.WithoutZeros{To: to}, from, min(size, bytes)), to.Close())
	if err != nil {
		return fmt.Errorf("cannot copy '%s', which is kept from before the takeover (delete it with 'pvesm free' if space is short): %w", kept, err)
	}
	return nil
}
