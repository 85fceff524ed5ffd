package job

import (
	"context"
	"errors"
	"fmt"
	"os"

	"etcpve/agents/storage"
	"etcpve/agents/storage/image"
	"etcpve/agents/storage/subvolumes"
	"etcpve/cfs/format/guest"
)

// copySize returns the size in bytes that the copy of a volume, or of its snapshot, needs.
func (j Job) copySize(ctx context.Context, volume, snapshot string) (int64, error) {
	present, err := j.Catalog.Size(ctx, volume)
	if err != nil || snapshot == "" || j.isDirectory(volume) {
		return present, err
	}
	if err := j.Catalog.ActivateVolumes(ctx, snapshot, volume); err != nil {
		return 0, err
	}
	b, err := j.Catalog.Blockdev(volume, snapshot)
	if err != nil {
		return 0, err
	}
	if b.Internal == "" {
		return j.Catalog.VirtualSize(ctx, b)
	}
	s, err := image.FindSnapshot(b.Path, b.Internal)
	return max(present, s.Size), err
}

func (j Job) isDirectory(volume string) bool {
	at, err := j.Catalog.Locate(volume)
	return err == nil && at.Volume.Format == storage.Subvol
}

// CheckCopyable refuses a directory volume of which a copy would have other files than the guest sees.
func (j Job) CheckCopyable(ctx context.Context, v guest.Volume) error {
	if err := j.CheckNotNested(ctx, v); err != nil {
		return err
	}
	_, err := j.hasNestedFiles(ctx, v.Volume, "")
	return err
}

// CheckNotNested refuses drives with child datasets, which no copy or clone would have; see storage.Nester.
func (j Job) CheckNotNested(ctx context.Context, drives ...guest.Volume) error {
	for _, v := range drives {
		if !j.isDirectory(v.Volume) {
			continue
		}
		id, _, _ := v.Storage()
		if _, _, err := j.Catalog.Activate(ctx, id); err != nil {
			return err
		}
		if err := j.Catalog.CheckNotNested(ctx, v.Volume); err != nil {
			return err
		}
	}
	return nil
}

// hasNestedFiles reports whether a volume has files in nested subvolumes. A snapshot is flat.
func (j Job) hasNestedFiles(ctx context.Context, volume, snapshot string) (bool, error) {
	if snapshot != "" || !j.isDirectory(volume) {
		return false, nil
	}
	path, err := j.Catalog.MountedPath(ctx, volume)
	if err != nil {
		return false, err
	}
	return subvolumes.MustCross(ctx, path)
}

// CheckCopyExists fails if a copy was deleted while it was written. It asks the storage only if the file
// or device is missing, since a migrating guest may be paused meanwhile.
func (j Job) CheckCopyExists(ctx context.Context, volume string) error {
	path, err := j.Catalog.Path(volume)
	if err == nil {
		_, err = os.Stat(path)
	}
	if !errors.Is(err, os.ErrNotExist) && !errors.Is(err, storage.ErrNotMounted) {
		return err
	}
	isGone, err := j.IsGone(ctx, volume)
	if isGone {
		return fmt.Errorf("the copy '%s' was deleted before it could be used", volume)
	}
	return err
}
