package capacity

import (
	"context"
	"errors"
	"fmt"
	"os"
	"syscall"

	"etcpve/agents/kit/host"
	"etcpve/agents/storage"
)

// A Gauge measures the storages and volumes of a node.
type Gauge struct {
	Catalog storage.Catalog
	Printf  func(format string, args ...any) // announces a long wait
}

// OfVolume returns the need of a copy of a volume, or of its snapshot, without its Storage and Size.
func (g Gauge) OfVolume(volume, snapshot string) Need {
	return Need{
		Estimate: func(ctx context.Context) (int64, error) { return g.Allocated(ctx, volume) },
		Count:    func(ctx context.Context) (int64, error) { return g.countVolume(ctx, volume, snapshot) },
	}
}

// OfImage is OfVolume for what Catalog.Source has opened under a volume ID or path.
func (g Gauge) OfImage(name string, source storage.Blockdev) Need {
	return Need{
		Estimate: func(ctx context.Context) (int64, error) {
			if info, err := os.Stat(source.Path); err == nil && info.Mode().IsRegular() {
				return info.Sys().(*syscall.Stat_t).Blocks * 512, nil
			}
			return g.Allocated(ctx, name)
		},
		Count: func(ctx context.Context) (int64, error) { return g.countImage(ctx, name, source) },
	}
}

var errNotReported = errors.New("its storage does not report its allocation")

// Allocated returns how many bytes a volume takes on a storage that tells it.
func (g Gauge) Allocated(ctx context.Context, volume string) (int64, error) {
	at, err := g.Catalog.Locate(volume)
	if err != nil {
		return 0, err
	}
	if pool, isThin := at.Plugin.(storage.ThinPool); isThin {
		return storage.Inspect(ctx, g.Catalog, volume, func(ctx context.Context) (int64, error) {
			u, err := pool.PoolUsage(ctx, at.Config, []string{at.Volume.File})
			if err == nil && u.IsOwnUnknown {
				err = errNotReported
			}
			return u.Own, err
		})
	}
	hasFiles := at.Config.Path() != ""
	if hasFiles && at.Volume.Format == storage.Subvol {
		return g.countVolume(ctx, volume, "")
	}
	images, err := g.Catalog.ListImages(ctx, at.Config, at.Volume.VMID)
	for _, image := range images {
		if image.Name == at.ID.Name && (image.Used > 0 || hasFiles) {
			return image.Used, nil
		}
	}
	return 0, errors.Join(err, errNotReported)
}

// Freed returns about how many bytes the deletion of a volume frees, and 0 if that is not known.
func (g Gauge) Freed(ctx context.Context, volume string) int64 {
	if bytes, err := g.Allocated(ctx, volume); err == nil {
		return bytes
	}
	id, _ := storage.ParseID(volume) // the calls below fail too
	n := g.OfVolume(volume, "")
	if room, _ := g.Catalog.Room(ctx, id.Storage, 0); room.IsThick {
		n.Count = func(ctx context.Context) (int64, error) { return g.Catalog.Size(ctx, volume) }
	}
	return n.leastData(ctx)
}

func (g Gauge) countVolume(ctx context.Context, volume, snapshot string) (bytes int64, err error) {
	if err := g.Catalog.ActivateVolumes(ctx, snapshot, volume); err != nil {
		return 0, err
	}
	if format, _ := g.Catalog.Format(volume); format != storage.Subvol { // Blockdev reports the error
		source, err := g.Catalog.Blockdev(volume, snapshot)
		if err != nil {
			return 0, err
		}
		return g.countImage(ctx, volume, source)
	}
	path, err := g.Catalog.SnapshotPath(volume, snapshot)
	if err != nil {
		return 0, err
	}
	out, err := g.Catalog.Run.Run(ctx, host.Command{Argv: []string{"du", "--summarize", "--one-file-system", "--block-size=1", "--", path + "/."}})
	if err == nil {
		_, err = fmt.Sscan(string(out), &bytes)
	}
	return bytes, err
}
