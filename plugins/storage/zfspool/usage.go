package zfspool

import (
	"context"
	"path"
	"slices"

	"etcpve/agents/storage"
	"etcpve/agents/storage/space"
)

// syncBelow is the free space in bytes below which the writes that ZFS has yet to count matter.
const syncBelow = 16 << 30

// PoolUsage returns the usage of the storage's dataset and of some of its volumes. If those have
// all reserved their space, they cannot fill the pool, which then has no Size.
func (p Plugin) PoolUsage(ctx context.Context, c *storage.Config, own []string) (space.Usage, error) {
	u, err := p.countedUsage(ctx, c, own)
	if err != nil || u.Size == 0 || u.Free >= syncBelow {
		return u, err
	}
	if err := p.do(ctx, "zpool", "sync", pool(c)); err != nil {
		return u, err
	}
	return p.countedUsage(ctx, c, own)
}

func (p Plugin) countedUsage(ctx context.Context, c *storage.Config, own []string) (space.Usage, error) {
	s, err := p.Usage(ctx, c)
	if err != nil {
		return space.Usage{}, err
	}
	infos, err := p.all(ctx, c)
	u := space.Usage{Free: s.Available, Compresses: true}
	isSubvol := func(name string) bool {
		v, _ := p.Parse(name) // the names are those of volumes
		return v.Format == storage.Subvol
	}
	if c.Bool("sparse") || slices.ContainsFunc(own, isSubvol) {
		u.Size = s.Total
	}
	for _, i := range infos {
		if slices.Contains(own, i.Name) || slices.Contains(own, path.Base(i.Name)) {
			u.Own += i.Used
		}
	}
	return u, err
}
