package verbs

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	"golang.org/x/sys/unix"

	"etcpve/agents/guest/job"
	"etcpve/agents/storage"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/layout"
)

// Resize grows a disk, also while the guest uses it.
func (j Work) Resize(ctx context.Context) error {
	c, err := j.Unlocked(ctx)
	if err != nil {
		return err
	}
	v, err := j.resizable(ctx, c)
	if err != nil {
		return err
	}
	before, err := j.Catalog.Size(ctx, v.Volume)
	if err != nil {
		return err
	}
	text, relative := strings.CutPrefix(j.Text("size"), "+")
	bytes, ok := schema.ParseSize(text)
	if !ok {
		return fmt.Errorf("size: %q is not a size", j.Text("size"))
	}
	if relative {
		bytes += before
	}
	bytes = (bytes + 511) &^ 511 // in whole sectors
	if at, err := j.Catalog.Locate(v.Volume); err == nil && bytes > before {
		bytes = at.Config.Fit(at.Volume.Format, bytes)
	}
	if bytes < before {
		return errors.New("shrinking disks is not supported")
	}
	if bytes > before || j.hasMountedFileSystem(ctx, v.Volume) {
		j.NoteEffect()
		if err := j.grow(ctx, v.Volume, bytes); err != nil {
			return err
		}
	}
	return j.noteSize(ctx, v, bytes)
}

// resizable returns the disk that is to grow, unless it cannot.
func (j Work) resizable(ctx context.Context, c *guest.Config) (guest.Volume, error) {
	v, err := drive(c, j.Text("disk"))
	if err == nil {
		err = j.Fresh(c)
	}
	if err != nil {
		return v, err
	}
	if err := j.CheckOwner(ctx, v.Volume, storage.Grow); err != nil {
		return v, fmt.Errorf("can't resize '%s': %w", v.Volume, err)
	}
	if j.isImmutableBase(ctx, v.Volume) {
		return v, fmt.Errorf("can't resize '%s': it is the read-only base of a template; resize the disk of a clone instead", v.Volume)
	}
	return v, nil
}

// isImmutableBase reports whether a volume is a base in a file that not even root can write.
func (j Work) isImmutableBase(ctx context.Context, volume string) bool {
	at, err := j.Catalog.Locate(volume)
	if _, hasFiles := at.Plugin.(storage.Locator); err != nil || !hasFiles || !at.Volume.IsBase {
		return false
	}
	isImmutable, _ := storage.Inspect(ctx, j.Catalog, volume, func(context.Context) (bool, error) { // the resize reports a storage that fails
		path, err := at.Plugin.Path(at.Config, at.Volume, "")
		return err == nil && errors.Is(unix.Access(path, unix.W_OK), unix.EPERM), err
	})
	return isImmutable
}

// hasMountedFileSystem reports whether a running container has a disk, whose file system may be smaller than the volume.
func (j Work) hasMountedFileSystem(ctx context.Context, volume string) bool {
	if format, _ := j.Catalog.Format(volume); j.Kind != layout.LXC || format != "raw" { // its size was just read
		return false
	}
	_, open, err := j.Open(ctx, volume)
	return open && err == nil
}

// noteSize writes the size of a disk into the configuration.
func (j Work) noteSize(ctx context.Context, v guest.Volume, bytes int64) error {
	return j.adopt(ctx, false, func(c *guest.Config) (key, value string, err error) {
		now, err := drive(c, v.Key)
		if err != nil || now.Volume != v.Volume {
			return "", "", cmp.Or(err, fmt.Errorf("%s got another volume during the resize; resize it again", v.Key))
		}
		// A larger size that was saved meanwhile is the next request.
		if listed, _ := schema.ParseSize(now.Options["size"]); now.Bus == "unused" || listed > bytes && now.Options["size"] != v.Options["size"] {
			return now.Key, c.Main.Get(now.Key), nil
		}
		now.Options["size"] = schema.FormatSize(bytes)
		return now.Key, now.String(), nil
	})
}

// RepairResize writes down the size that a disk has come to. A larger size= stays, because it is the request.
func (j Work) RepairResize(ctx context.Context) error {
	c, err := j.Load(ctx, j.VMID)
	if err != nil {
		return job.Gone(err)
	}
	v, err := drive(c, j.Text("disk"))
	if err != nil {
		return nil // it was taken away since
	}
	bytes, err := j.Catalog.Size(ctx, v.Volume)
	if err != nil {
		return job.Gone(err)
	}
	if listed, _ := schema.ParseSize(v.Options["size"]); bytes <= listed {
		return nil
	}
	return j.noteSize(ctx, v, bytes)
}

// grow lets a volume grow, in QEMU too if it is open there.
func (j Work) grow(ctx context.Context, volume string, bytes int64) error {
	key, open, err := j.Open(ctx, volume)
	if err != nil {
		return err
	}
	if !open {
		return j.Catalog.Resize(ctx, volume, bytes)
	}
	return j.Catalog.GrowWithinQuota(ctx, volume, bytes, func() error { return j.Live.Grow(ctx, key, volume, bytes) })
}
