// Package lvm implements the storage types "lvm", with fully allocated volumes, and "lvmthin", with
// a shared pool, snapshots and clones.
//
// Only logical volumes with a guest's name or tag are listed or removed, because the volume group
// may also hold the system. It creates no volume groups or pools.
package lvm

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"etcpve/agents/storage"
	"etcpve/agents/storage/space"
	"etcpve/plugins/storage/block"
)

// LVM is the type "lvm".
type LVM struct {
	tools
	mapper string // the directory with the devices
}

// New returns the type "lvm".
func New(run storage.Runner) LVM { return LVM{tools{run}, "/dev/mapper"} }

var _ interface {
	storage.Plugin
	storage.Resizer
	storage.Sizer
	storage.RoomReporter
	storage.Exporter
	storage.Renamer
	storage.VolumeActivator
	storage.Featured
} = LVM{}

// Parse understands a volume name.
func (LVM) Parse(name string) (storage.Volume, error) {
	v, err := storage.BlockForm{Type: "lvm", Names: "vm"}.Parse(name)
	if strings.HasSuffix(name, packed) {
		v.Format = "qcow2"
	}
	return v, err
}

// Features says what can be done with volumes.
func (LVM) Features(*storage.Config) storage.Features {
	return storage.Features{"copy": {"base", "current"}, "rename": {"current:raw"}}
}

// Path returns the device of a volume.
func (LVM) Path(c *storage.Config, v storage.Volume, snapshot string) (string, error) {
	if snapshot != "" {
		return "", fmt.Errorf("snapshots of LVM volumes are %w", storage.ErrUnsupported)
	}
	return device(c, v.File), nil
}

func device(c *storage.Config, name string) string { return "/dev/" + c.Value("vgname") + "/" + name }

// Activate sees whether the volume group is there. Its volumes are activated
// one by one.
func (p LVM) Activate(ctx context.Context, c *storage.Config) error {
	_, err := p.group(ctx, c.Value("vgname"))
	return err
}

// Found makes the volume group, unless it is there. LVM refuses a device that has data on it.
func (p LVM) Found(ctx context.Context, c *storage.Config, device string) error {
	if p.Activate(ctx, c) == nil {
		return nil
	}
	if err := p.do(ctx, "vgcreate", c.Value("vgname"), device); err != nil {
		return err
	}
	if err := p.Activate(ctx, c); err != nil {
		return fmt.Errorf("LVM does not see the new volume group; if the LUN has several paths, join them with multipath-tools: %w", err)
	}
	return nil
}

// Deactivate gives up the devices of the volumes that nobody has open; LVM keeps
// the others.
func (p LVM) Deactivate(ctx context.Context, c *storage.Config) error {
	return p.do(ctx, "vgchange", "-aln", c.Value("vgname"))
}

// Status asks for the volume group.
func (p LVM) Status(ctx context.Context, c *storage.Config) (storage.Status, error) {
	g, err := p.group(ctx, c.Value("vgname"))
	if err != nil {
		return storage.Status{}, err
	}
	size, free := number(g.Size), number(g.Free)
	return storage.Status{Total: size, Used: size - free, Available: free}, nil
}

// Room returns the free space of the volume group.
func (p LVM) Room(ctx context.Context, c *storage.Config) (space.Room, error) {
	s, err := p.Status(ctx, c)
	return space.Room{IsKnown: true, Free: s.Available, IsThick: true}, err
}

// List returns the volumes of guests, also those on several disks: no thin ones,
// pools or snapshots.
func (p LVM) List(ctx context.Context, c *storage.Config, q storage.Query) ([]storage.Info, error) {
	return p.guests(ctx, c, q, p, func(l logical, v storage.Volume) bool {
		isThick := l.hasType("-mMrR") || l.hasType("oO") && l.Pool == ""
		return isThick && (!c.Bool("tagged_only") || l.tagged(v.VMID))
	})
}

// Alloc creates a volume that shows no old data.
func (p LVM) Alloc(ctx context.Context, c *storage.Config, r storage.Request) (string, error) {
	name, err := p.create(ctx, c, r)
	if err != nil {
		return "", err
	}
	return name, p.markFinished(ctx, c, name)
}

// create is Alloc, but leaves the volume unfinished.
func (p LVM) create(ctx context.Context, c *storage.Config, r storage.Request) (string, error) {
	if err := onlyRaw(r.Format); err != nil {
		return "", err
	}
	if strings.HasSuffix(r.Name, packed) {
		return "", onlyRaw("qcow2")
	}
	vg := c.Value("vgname")
	name, err := p.vacant(ctx, c, p, r)
	if err != nil {
		return "", err
	}
	g, err := p.group(ctx, vg)
	if err == nil && r.Bytes > number(g.Free) {
		err = fmt.Errorf("not enough free space (%d bytes) in volume group '%s'", number(g.Free), vg)
	}
	if err == nil {
		err = r.Choose(name)
	}
	if err != nil {
		return "", err
	}
	if err := p.lvcreate(ctx, c, name, r.Bytes, "--addtag", tag(r.VMID), "--addtag", unfinishedTag); err != nil {
		return "", err
	}
	return name, p.zeroNew(ctx, c, name, r)
}

// lvcreate makes an active logical volume.
func (p LVM) lvcreate(ctx context.Context, c *storage.Config, name string, bytes int64, options ...string) error {
	vg := c.Value("vgname")
	if err := p.dropStale(ctx, vg, name); err != nil {
		return err
	}
	// Old signatures on the space would be found by whoever looks for disks.
	argv := append([]string{"lvcreate", "-aly", "-Wy", "--yes", "--size", kib(bytes), "--name", name}, options...)
	if c.Shared() { // or each node that starts would get a device for it
		argv = append(argv, "--setautoactivation", "n")
	}
	return p.do(ctx, append(argv, vg)...)
}

func kib(bytes int64) string { return strconv.FormatInt(block.KiB(bytes), 10) + "k" }

func onlyRaw(format string) error {
	if format != "" && format != "raw" {
		return fmt.Errorf("unsupported format '%s'", format)
	}
	return nil
}

// Free removes a volume, with its content if the storage asks for that.
func (p LVM) Free(ctx context.Context, c *storage.Config, v storage.Volume) error {
	if _, err := p.withoutGrowth(ctx, c, v.File); err != nil {
		return err
	}
	files, err := p.files(ctx, c, v)
	if err != nil {
		return err
	}
	for _, file := range files {
		if err := p.discard(ctx, c, file); err != nil {
			return err
		}
	}
	return nil
}

func (p LVM) discard(ctx context.Context, c *storage.Config, file string) error {
	vg := c.Value("vgname")
	if !c.Bool("saferemove") {
		return p.remove(ctx, c, file)
	}
	// Under a name that is no guest's, a removal that is cut short is seen, and
	// the name is free at once.
	doomed := "del-" + file
	if err := p.do(ctx, "lvrename", vg, file, doomed); err != nil {
		return err
	}
	if err := p.do(ctx, "lvchange", "-aly", "-K", vg+"/"+doomed); err != nil {
		return err
	}
	if err := storage.WithoutLock(ctx, func() error { return p.do(ctx, wipe(c, device(c, doomed))...) }); err != nil {
		return err
	}
	return p.remove(ctx, c, doomed)
}

// wipe is the command that overwrites a device with zeros, step by step and no
// faster than the storage allows.
func wipe(c *storage.Config, path string) []string {
	if limit := c.Value("saferemove_throughput"); limit != "" {
		return []string{"cstream", "-i", "/dev/zero", "-o", path, "-T", "10", "-v", "1", "-b", "1048576", "-t", limit}
	}
	return zeroOut(c, path, 0)
}

// Rename gives a volume to a guest.
func (p LVM) Rename(ctx context.Context, c *storage.Config, v storage.Volume, r storage.Request) (string, error) {
	return p.rename(ctx, c, p, v, r)
}

// Streams returns the formats for a volume.
func (LVM) Streams(_ *storage.Config, v storage.Volume, s storage.Stream) []string {
	if s.Snapshot != "" {
		return nil
	}
	return block.Streams(v, s)
}

// Export writes a volume as a stream.
func (p LVM) Export(ctx context.Context, c *storage.Config, v storage.Volume, _ storage.Stream, to io.Writer) error {
	bytes, err := p.Size(ctx, c, v)
	if err != nil {
		return err
	}
	if err := p.ActivateVolume(ctx, c, v, ""); err != nil {
		return err
	}
	return block.Export(ctx, p.run, device(c, v.File), bytes, to)
}

// Import creates a volume from a stream.
func (p LVM) Import(ctx context.Context, c *storage.Config, v storage.Volume, s storage.Stream, from io.Reader) error {
	if !slices.Contains(p.Streams(c, v, s), s.Format) {
		return fmt.Errorf("cannot import format %s into volume '%s'", s.Format, v.Name)
	}
	if err := block.Import(ctx, p.run, importer{p}, c, v, false, from); err != nil {
		return err
	}
	return p.markFinished(ctx, c, v.File)
}
