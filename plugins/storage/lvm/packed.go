package lvm

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"

	"etcpve/agents/kit/confine"
	"etcpve/agents/kit/host"
	"etcpve/agents/storage"
)

// With snapshot-as-volume-chain, Proxmox VE puts a qcow2 image into a logical
// volume, and each of its states into another that the image stands on:
//
//	vm-100-disk-0.qcow2 → snap_vm-100-disk-0_two.qcow2 → snap_vm-100-disk-0_one.qcow2
//
// Guests that have such volumes run, and the volumes can be copied and removed.
// New ones, or states of them, are not made here.

// packed is how the names of such volumes end.
const packed = ".qcow2"

// files returns the logical volumes that a volume consists of, itself first.
func (p LVM) files(ctx context.Context, c *storage.Config, v storage.Volume) ([]string, error) {
	if v.Format != "qcow2" {
		return []string{v.File}, nil
	}
	all, err := p.volumes(ctx, c.Value("vgname"))
	return filesOf(v, all), err
}

// filesOf is files, given all logical volumes.
func filesOf(v storage.Volume, all []logical) []string {
	files := []string{v.File}
	for _, l := range all {
		if v.Format == "qcow2" && strings.HasPrefix(l.Name, "snap_"+strings.TrimSuffix(v.File, packed)+"_") && strings.HasSuffix(l.Name, packed) {
			files = append(files, l.Name)
		}
	}
	return files
}

// Size returns the size of a volume in bytes, as a guest sees it.
func (p LVM) Size(ctx context.Context, c *storage.Config, v storage.Volume) (int64, error) {
	if v.Format != "qcow2" {
		return p.tools.Size(ctx, c, v)
	}
	if err := p.ActivateVolume(ctx, c, v, ""); err != nil {
		return 0, err
	}
	path := device(c, v.File)
	argv := []string{"qemu-img", "info", "--output=json", "-f", "qcow2", path}
	out, err := p.run.Run(ctx, host.Command{Argv: argv, Confine: &confine.Files{Read: []string{path}}})
	if err != nil {
		return 0, err
	}
	var head struct {
		Size int64 `json:"virtual-size"`
	}
	if err := json.Unmarshal(out, &head); err != nil {
		return 0, fmt.Errorf("qemu-img info: %w", err)
	}
	return head.Size, nil
}

// Resize grows a volume.
func (p LVM) Resize(ctx context.Context, c *storage.Config, v storage.Volume, bytes int64) error {
	if v.Format == "qcow2" {
		return fmt.Errorf("resizing qcow2 images on LVM is %w", storage.ErrUnsupported)
	}
	l, err := p.withoutGrowth(ctx, c, v.File)
	if err == nil {
		err = v.Grows(number(l.Size), bytes)
	}
	if err != nil {
		return err
	}
	if bytes <= number(l.Size) {
		return nil
	}
	return p.grow(ctx, c, v.File, number(l.Size), bytes)
}
