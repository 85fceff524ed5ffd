package storage

import (
	"context"
	"fmt"
	"path/filepath"

	"etcpve/agents/storage/space"
)

// UnlessFull runs a write to a volume ID or path, and ends it with an error if it waits for a full storage.
func (c Catalog) UnlessFull(ctx context.Context, volume string, write func(context.Context) error) error {
	at, _ := c.Locate(volume) // a path has no storage
	if p, ok := at.Plugin.(Staller); ok {
		return p.UnlessFull(ctx, at.Config, write)
	}
	return write(ctx)
}

// Room returns the space that a storage has for new volumes of a guest; see package capacity.
func (c Catalog) Room(ctx context.Context, id string, vmid uint32) (space.Room, error) {
	s, p, err := c.Find(id)
	reporter, ok := p.(RoomReporter)
	if !ok {
		return space.Room{}, err
	}
	at := c.locateStorage(s, p)
	if err := at.Activate(ctx); err != nil {
		return space.Room{}, err
	}
	return callFor(ctx, at, "", func(ctx context.Context) (space.Room, error) {
		images, _ := s.Subdir(Images) // "" for a storage without a file system
		if exit, _ := s.Exit(filepath.Join(images, fmt.Sprint(vmid))); exit != "" {
			return space.Room{}, nil // the images are on another file system
		}
		return reporter.Room(ctx, s)
	})
}

// watchSpace has the task of ctx stopped before a new volume of its fills a pool or a file system.
// The volume's size is in bytes, and 0 if it is not known.
func (at Located) watchSpace(ctx context.Context, name string, size int64) {
	if pool, isThin := at.Plugin.(ThinPool); isThin {
		space.Watch(ctx, at.Config.ID, name, size, func(ctx context.Context, own []string) (space.Usage, error) {
			return pool.PoolUsage(ctx, at.Config, own)
		})
	} else if at.Config.Path() != "" {
		space.Watch(ctx, at.Config.ID, name, size, at.usageOfFiles)
	}
}

// usageOfFiles is the space.Measure of a storage with a file system.
func (at Located) usageOfFiles(ctx context.Context, own []string) (space.Usage, error) {
	var paths []string
	for _, name := range own {
		v, err := at.Plugin.Parse(name)
		if err != nil {
			return space.Usage{}, err
		}
		path, err := at.Plugin.Path(at.Config, v, "")
		if err != nil {
			return space.Usage{}, err
		}
		paths = append(paths, path)
	}
	dir := filepath.Dir(paths[0])
	return callFor(ctx, at, dir, func(context.Context) (space.Usage, error) { return space.OfFiles(dir, paths...) })
}
