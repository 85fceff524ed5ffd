package node

import (
	"context"
	"errors"
	"os"
	"strings"

	"etcpve/agents/guest/verbs"
	"etcpve/agents/kit/confine"
	"etcpve/agents/kit/host"
	"etcpve/agents/lxc/hold"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/layout"
)

// Disks are the volumes of one container.
type Disks struct {
	Node
	VMID uint32
}

var _ verbs.Live = Disks{}

// Grow makes a volume larger that the running container has, and its file system with it.
func (d Disks) Grow(ctx context.Context, key, volume string, bytes int64) error {
	r, _, err := d.records().Load(d.VMID)
	if err != nil {
		return err
	}
	v, err := guest.ParseVolume(layout.LXC, key, r.Config[key])
	if err != nil {
		return err
	}
	path, err := d.Catalog.MountedPath(ctx, volume)
	if err != nil {
		return err
	}
	info, err := os.Stat(path)
	if err == nil && !info.IsDir() {
		_, err = d.container(d.VMID).Do(ctx, hold.Change{Grow: &hold.Growth{}})
	}
	if err == nil {
		err = d.Catalog.Resize(ctx, volume, bytes)
	}
	if err != nil || info.IsDir() {
		return err
	}
	system := host.System{}
	devices, err := system.Run(ctx, host.Command{Argv: []string{"losetup", "--noheadings", "--output", "NAME", "--associated", path}})
	if err != nil {
		return err
	}
	for device := range strings.FieldsSeq(string(devices)) {
		if _, err := system.Run(ctx, host.Command{Argv: []string{"losetup", "--set-capacity", device}}); err != nil {
			return err
		}
	}
	_, err = d.container(d.VMID).Do(ctx, hold.Change{First: r.Init.PID, Grow: &hold.Growth{Path: v.Options["mp"], Bytes: bytes}})
	return err
}

// OnFileSystem is a command for the file system of a volume. It is confined to that, because a
// superblock can name another device as its journal. In /proc it looks up what is mounted.
func OnFileSystem(path string, argv ...string) host.Command {
	files := confine.Files{Write: []string{path, "/run/fsck"}, Read: []string{"/proc", "/etc/mtab", "/etc/fstab", "/etc/e2fsck.conf"}}
	return host.Command{Argv: append(argv, path), Confine: &files}
}

// Release tells the file system of a volume that nobody has it mounted. In a state of one that
// was mounted it stands that somebody has, and whoever mounts that waits for most of a minute
// to see whether it is true.
func (n Node) Release(ctx context.Context, volume string) error {
	path, err := n.Catalog.ActivePath(ctx, volume, "")
	if err != nil {
		return err
	}
	if info, err := os.Stat(path); err != nil || info.IsDir() {
		return err
	}
	_, err = host.System{}.Run(ctx, OnFileSystem(path, "tune2fs", "-f", "-E", "clear_mmp"))
	return err
}

// Fit grows the file system of a volume that nobody has mounted to the volume's size.
func (d Disks) Fit(ctx context.Context, volume string) error {
	path, err := d.Catalog.ActivePath(ctx, volume, "")
	if err != nil {
		return err
	}
	if info, err := os.Stat(path); err != nil || info.IsDir() {
		return err
	}
	system := host.System{}
	_, err = system.Run(ctx, OnFileSystem(path, "e2fsck", "-f", "-p"))
	exit, hasExited := errors.AsType[*host.ExitError](err)
	wasMended := hasExited && exit.Code == 1
	if err != nil && !wasMended {
		return err
	}
	_, err = system.Run(ctx, OnFileSystem(path, "resize2fs"))
	return err
}
