package qemu

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"

	"etcpve/agents/kit/confine"
	"etcpve/agents/kit/host"
	"etcpve/agents/qemu/machine/blockdev"
	"etcpve/agents/qemu/machine/cmdline"
	"etcpve/agents/qemu/prepare/cloudinit"
	"etcpve/agents/qemu/prepare/iso"
)

// A cloudDrive is the cloud-init drive of one VM.
type cloudDrive struct {
	VMID    uint32
	RunDir  string // of the node's VMs
	Volumes Volumes
}

// data returns what the drive of a configuration has to hold.
func (d cloudDrive) data(ctx context.Context, c cmdline.Config) (cloudinit.Data, error) {
	node := cloudinit.ThisNode(func(id string) ([]byte, error) {
		v, err := d.Volumes.Resolve(ctx, id)
		if err != nil {
			return nil, err
		}
		return os.ReadFile(v.Path)
	})
	node.DriveHas = func(id string) bool {
		image, _ := d.read(ctx, c) // writing a drive that cannot be read fails too
		return bytes.Contains(image, []byte(id))
	}
	return cloudinit.Make(d.VMID, c, node)
}

// read returns what the cloud-init drive holds now. QEMU may have it open.
func (d cloudDrive) read(ctx context.Context, c cmdline.Config) ([]byte, error) {
	o, err := c.Options(cloudinit.Drive(c), "file")
	if err != nil {
		return nil, err
	}
	v, err := resolveDrives(ctx, d.Volumes.Resolve, c, o["file"])
	if err != nil {
		return nil, err
	}
	name := cmdline.RunFile(d.RunDir, d.VMID, "cloudinit")
	if err := os.WriteFile(name, nil, 0o600); err != nil {
		return nil, err
	}
	defer os.Remove(name)
	argv := []string{"qemu-img", "dd", "-U", "-f", v.Format, "-O", "raw", "bs=1M", "count=4", "if=" + v.Filename(), "of=" + name}
	if _, err := (host.System{}).Run(ctx, host.Command{Argv: argv, Confine: v.Files().With(confine.Files{Write: []string{name}})}); err != nil {
		return nil, err
	}
	return os.ReadFile(name)
}

// fill makes the cloud-init drive of a VM anew, if it has one. QEMU
// must not have it open.
func (d cloudDrive) fill(ctx context.Context, c cmdline.Config) error {
	key := cloudinit.Drive(c)
	if key == "" {
		return nil
	}
	put, err := d.prepare(ctx, c, key)
	if err != nil {
		return err
	}
	return put()
}

// prepare makes what the drive under a key has to hold, and changes nothing yet:
// whoever takes a drive from a guest learns before what stands in the way. QEMU
// must not have the volume open when put writes to it.
func (d cloudDrive) prepare(ctx context.Context, c cmdline.Config, key string) (put func() error, err error) {
	if err := checkOwner(ctx, d.Volumes, d.VMID, map[string]string{key: c[key]}); err != nil {
		return nil, err
	}
	data, err := d.data(ctx, c)
	if err != nil {
		return nil, err
	}
	image, err := iso.Image(data.Label, data.Files)
	if err != nil {
		return nil, &cmdline.KeyError{Key: key, Err: err}
	}
	o, err := c.Options(key, "file")
	if err != nil {
		return nil, err
	}
	failed := func(err error) error {
		return &cmdline.KeyError{Key: key, Err: fmt.Errorf("cloud-init: %w", err)}
	}
	v, err := resolveDrives(ctx, d.Volumes.Resolve, c, o["file"])
	if err != nil {
		return nil, failed(err)
	}
	return func() error {
		write := func(ctx context.Context) error { return d.put(ctx, v, image) }
		if err := d.Volumes.UnlessFull(ctx, o["file"], write); err != nil {
			return failed(err)
		}
		return nil
	}, nil
}

// put writes an image to the beginning of a volume.
func (d cloudDrive) put(ctx context.Context, v blockdev.Volume, image []byte) error {
	if v.Format == "raw" && v.Protocol == nil {
		return writeRaw(v.Path, image)
	}
	name := cmdline.RunFile(d.RunDir, d.VMID, "cloudinit")
	if err := os.WriteFile(name, image, 0o600); err != nil {
		return err
	}
	defer os.Remove(name)
	argv := []string{"qemu-img", "convert", "-q", "-n", "-f", "raw", "-O", v.Format, name, v.Filename()}
	_, err := host.System{}.Run(ctx, host.Command{Argv: argv, Confine: v.Files().With(confine.Files{Read: []string{name}})})
	return err
}

func writeRaw(path string, image []byte) error {
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer f.Close()
	now := make([]byte, len(image))
	if _, err := io.ReadFull(f, now); err == nil && bytes.Equal(now, image) {
		return nil
	}
	if _, err := f.WriteAt(image, 0); err != nil {
		return err
	}
	return errors.Join(f.Sync(), f.Close())
}
