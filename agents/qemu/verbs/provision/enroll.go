package provision

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"etcpve/agents/guest/guestkit"
	"etcpve/agents/guest/job"
	"etcpve/agents/kit/confine"
	"etcpve/agents/kit/host"
	"etcpve/agents/qemu/archive/blockwriter"
	"etcpve/agents/qemu/machine/cmdline"
	"etcpve/agents/qemu/prepare/firmware/mscert"
	"etcpve/agents/qemu/prepare/firmware/varstore"
	"etcpve/agents/storage"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/layout"
)

// Enroll adds Microsoft's newest certificates to the variables of a stopped VM. It
// does so under the node's lock of the guest, without which none is started.
func (j Work) Enroll(ctx context.Context) error {
	if err := j.Keep(job.BegunKey, "1"); err != nil {
		return err
	}
	return j.Edit(ctx, j.VMID, func(c *guest.Config) error {
		v, err := CheckEnroll(ctx, j.Job, c)
		if err != nil {
			return err
		}
		err = j.CheckOwner(ctx, v.Volume, storage.Write)
		if err == nil {
			err = j.enroll(ctx, &v)
		}
		if err != nil {
			return fmt.Errorf("efidisk0: %w", err)
		}
		c.Main.Set("efidisk0", v.String())
		return nil
	})
}

// CheckEnroll returns the EFI disk of a VM, or why no certificates can be added to it now.
func CheckEnroll(ctx context.Context, j job.Job, c *guest.Config) (v guest.Volume, err error) {
	running, err := j.Running(ctx, j.VMID)
	if err == nil {
		err = guestkit.CheckLock(c)
	}
	switch {
	case err != nil:
		return v, err
	case running:
		return v, fmt.Errorf("VM %d is running: shut it down first", j.VMID)
	case c.Main.Bool(layout.QEMU, "template"):
		return v, fmt.Errorf("VM %d is a template, so its disks cannot be changed", j.VMID)
	case !c.Main.Has("efidisk0"):
		return v, fmt.Errorf("VM %d has no EFI disk", j.VMID)
	}
	v, err = guest.ParseVolume(layout.QEMU, "efidisk0", c.Main.Get("efidisk0"))
	if err != nil {
		return v, fmt.Errorf("efidisk0: %w", err)
	}
	if v.Options["pre-enrolled-keys"] != "1" {
		return v, errors.New("efidisk0: pre-enrolled-keys is not set, so Microsoft's keys are not enrolled")
	}
	return v, nil
}

// RepairEnroll does it once more: what a dead agent has left is the old store or
// the new one, and the setting may not say which.
func (j Work) RepairEnroll(ctx context.Context) error {
	if !j.Bool(job.BegunKey) {
		return nil
	}
	if running, err := j.Running(ctx, j.VMID); err != nil || running {
		return err
	}
	return job.Gone(j.Enroll(ctx))
}

// enroll changes the store on a volume, and "ms-cert" to what is in it.
func (j Work) enroll(ctx context.Context, v *guest.Volume) error {
	if !filepath.IsAbs(v.Volume) {
		if err := j.Catalog.ActivateVolumes(ctx, "", v.Volume); err != nil {
			return err
		}
	}
	b, err := j.Catalog.Blockdev(v.Volume, "")
	if err != nil {
		return err
	}
	if err := j.Catalog.CheckDrive(*v); err != nil {
		return err
	}
	b.Format = cmp.Or(v.Options["format"], b.Format)
	s, err := j.variables(ctx, b)
	if err != nil {
		return err
	}
	done, err := mscert.Enroll(s, mscert.Places())
	if err != nil {
		return err
	}
	before := cmp.Or(v.Options["ms-cert"], "2011")
	if len(done.Added) == 0 && done.Mark == before && done.Mark != mscert.Newest {
		return fmt.Errorf("this node lacks some of Microsoft's certificates of 2023: %s", mscert.Advice)
	}
	for _, c := range done.Added {
		j.Log.Printf("efidisk0: enrolling '%s' into %s", c.Name, c.Variable)
	}
	for _, c := range done.Missing {
		j.Log.Printf("efidisk0: certificate '%s' was not enrolled, because it is not installed on this node", c.Name)
	}
	if done.Mark != mscert.Newest {
		j.Log.Warnf("efidisk0: to get the missing certificates, %s", mscert.Advice)
	}
	if writes := s.Commit(); len(writes) > 0 {
		if err := replace(ctx, b, writes); err != nil {
			return err
		}
	}
	v.Options["ms-cert"] = done.Mark
	return nil
}

// variables reads the store on a volume.
func (j Work) variables(ctx context.Context, b storage.Blockdev) (*varstore.Store, error) {
	seen := cmdline.RunFile(j.VM.RunDir, j.VMID, "efivars.seen")
	defer os.Remove(seen)
	if err := confine.Create(seen, 0o600); err != nil {
		return nil, err
	}
	argv := []string{"qemu-img", "convert", "-q", "--image-opts", "-O", "raw", b.ImageOpts(), seen}
	if _, err := (host.System{}).Run(ctx, host.Command{Argv: argv, Confine: b.Files().ReadOnly().With(confine.Files{Write: []string{seen}})}); err != nil {
		return nil, err
	}
	f, err := os.Open(seen)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	content, err := io.ReadAll(io.LimitReader(f, varstore.MaxSize))
	if err == nil && len(bytes.Trim(content, "\x00")) == 0 {
		err = errors.New("the EFI disk is still empty: the first start initializes it with the newest certificates")
	}
	if err != nil {
		return nil, err
	}
	return varstore.Open(content)
}

// replace carries out the writes of a changed store, each only when the one before
// it is on disk.
func replace(ctx context.Context, b storage.Blockdev, writes []varstore.Write) error {
	w, err := blockwriter.Open(ctx, host.System{}, b.ImageOpts(), b.Files())
	if err != nil {
		return err
	}
	for _, write := range writes {
		if _, err = w.WriteAt(write.Data, write.Offset); err == nil {
			err = w.Flush()
		}
		if err != nil {
			break
		}
	}
	return errors.Join(err, w.Close())
}
