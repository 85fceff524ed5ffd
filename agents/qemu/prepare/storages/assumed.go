package storages

import (
	"context"
	"path/filepath"

	"etcpve/agents/guest/rehearsal"
	"etcpve/agents/qemu/machine/blockdev"
)

// Assumed is a Resolver for a tree whose storages are elsewhere. It judges a volume by its name and
// by storage.cfg, and takes it to exist.
type Assumed struct{ Resolver }

// Resolve returns a volume with the format and content type of the real one, and no usable path.
func (a Assumed) Resolve(_ context.Context, id string) (blockdev.Volume, error) {
	v := blockdev.Volume{Path: filepath.Join("/nonexistent", id), Format: "raw"}
	if filepath.IsAbs(id) {
		return v, nil
	}
	at, err := a.locate(id)
	v.Format, v.Content = at.Volume.Format, at.Volume.Content
	return v, rehearsal.VolumeError(err)
}

// Device is Resolve.
func (a Assumed) Device(ctx context.Context, id string) (blockdev.Volume, error) {
	return a.Resolve(ctx, id)
}
