package rbd

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"etcpve/agents/kit/host"
	"etcpve/agents/storage"
)

// byKernel reports whether the images of a storage are to be devices of the node.
func byKernel(c *storage.Config) bool { return c.Bool("krbd") || c.Devices }

// A mapped is an image that the kernel has a device for.
type mapped struct {
	ID, Pool, Namespace, Name, Snap, Device string
}

func (m mapped) is(snapshot string) bool {
	return m.Snap == snapshot || m.Snap == "-" && snapshot == ""
}

// devices returns those of an image and its snapshots, and those that only have the same name.
func (p Plugin) devices(ctx context.Context, c *storage.Config, v storage.Volume) (own, foreign []mapped, err error) {
	all, err := ask[[]mapped](ctx, p, c, "rbd", "showmapped")
	name, _ := pool(c)
	all = slices.DeleteFunc(all, func(m mapped) bool { return m.Pool != name || m.Namespace != c.Value("namespace") || m.Name != v.File })
	if err != nil || len(all) == 0 || !p.hasNamesake(c) {
		return all, nil, err
	}
	cluster, err := ask[struct{ FSID string }](ctx, p, c, "ceph", "fsid")
	if err != nil {
		return nil, nil, err
	}
	for _, m := range all {
		fsid, err := os.ReadFile(filepath.Join(p.kernel, m.ID, "cluster_fsid"))
		if err != nil {
			return nil, nil, err
		}
		if strings.TrimSpace(string(fsid)) == cluster.FSID {
			own = append(own, m)
		} else {
			foreign = append(foreign, m)
		}
	}
	return own, foreign, nil
}

// hasNamesake reports whether another storage has a pool of the same name, which may be another cluster's.
func (p Plugin) hasNamesake(c *storage.Config) bool {
	all, _, err := storage.ReadConfigs(p.tree)
	return err != nil || slices.ContainsFunc(all, func(other *storage.Config) bool {
		return other.Type == c.Type && other.ID != c.ID && image(other, "", "") == image(c, "", "")
	})
}

// ActivateVolume maps an image if the kernel is to reach it.
func (p Plugin) ActivateVolume(ctx context.Context, c *storage.Config, v storage.Volume, snapshot string) error {
	use := storage.HintsFrom(ctx)
	if !byKernel(c) {
		if use.EFIDisk {
			p.preferWriteback(ctx, c, v)
		}
		return nil
	}
	own, foreign, err := p.devices(ctx, c, v)
	wanted := func(m mapped) bool { return m.is(snapshot) }
	if slices.ContainsFunc(foreign, wanted) { // both would have one path
		return fmt.Errorf("this node has already mapped an image '%s' of another Ceph cluster; unmap it, or use another name", image(c, v.File, snapshot))
	}
	if err != nil || slices.ContainsFunc(own, wanted) {
		return err
	}
	words := []string{"map", image(c, v.File, snapshot)}
	if use.Windows { // Windows reads into pages that change meanwhile, which fails the kernel's checksums
		words = append(words, "--options", "rxbounce")
	}
	return p.rbd(ctx, c, words...)
}

// preferWriteback lets librbd collect the many small writes of a firmware, which otherwise slow the
// boot down. A policy that the image already has stays.
func (p Plugin) preferWriteback(ctx context.Context, c *storage.Config, v storage.Volume) {
	const key = "conf_rbd_cache_policy"
	if err := p.rbd(ctx, c, "image-meta", "get", image(c, v.File, ""), key); err != nil && isMissing(err) {
		_ = p.write(ctx, c, "image-meta", "set", image(c, v.File, ""), key, "writeback") // the VM also works without it
	}
}

// DeactivateVolume takes the device of an image away, whoever has asked for it, unless it is open.
func (p Plugin) DeactivateVolume(ctx context.Context, c *storage.Config, v storage.Volume, snapshot string) error {
	err := p.unmap(ctx, c, v, func(m mapped) bool { return m.is(snapshot) })
	if exit, ok := errors.AsType[*host.ExitError](err); ok && exit.Code == int(syscall.EBUSY) {
		return nil
	}
	return err
}

// unmapAll takes the devices of an image and of its snapshots away.
func (p Plugin) unmapAll(ctx context.Context, c *storage.Config, v storage.Volume) error {
	return p.unmap(ctx, c, v, func(mapped) bool { return true })
}

func (p Plugin) unmap(ctx context.Context, c *storage.Config, v storage.Volume, goes func(mapped) bool) error {
	own, _, err := p.devices(ctx, c, v)
	for _, m := range own {
		if err == nil && goes(m) {
			err = p.rbd(ctx, c, "unmap", m.Device)
		}
	}
	return err
}
