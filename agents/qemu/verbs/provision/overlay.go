package provision

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"

	"etcpve/agents/guest/conf"
	"etcpve/agents/guest/job"
	"etcpve/agents/kit/host"
	"etcpve/agents/qemu/live/thincopy"
	"etcpve/agents/qemu/verbs/disks"
	"etcpve/cfs/format/guest"
)

// Only a qcow2 file can have the backup as its backing image. For any other volume the VM starts
// on an overlay, a qcow2 file of the node that takes the guest's writes. QEMU mirrors overlay and
// backup into the volume and switches over. The configuration names whichever is in use.
type overlay struct{ key, path, volume string }

// overlayDir is where overlays are. They have to survive a restart of the node.
const overlayDir = "/var/tmp"

// overlayKey begins the notes of a task about its overlays: overlay-scsi0: PATH VOLUME.
const overlayKey = "overlay-"

// newOverlay reserves the file of a drive's overlay.
func (j Work) newOverlay(key, volume string) (path string, err error) {
	f, err := os.CreateTemp(overlayDir, fmt.Sprintf("qmrestore-%d-%s-*.qcow2", j.VMID, key))
	if err != nil {
		return "", err
	}
	return f.Name(), errors.Join(f.Close(), j.Keep(overlayKey+key, f.Name()+" "+volume))
}

// overlays returns those that the task has made.
func (j Work) overlays() (all []overlay) {
	for _, note := range slices.Sorted(maps.Keys(j.Params)) {
		if key, ok := strings.CutPrefix(note, overlayKey); ok {
			path, volume, _ := strings.Cut(j.Params[note], " ")
			all = append(all, overlay{key, path, volume})
		}
	}
	return all
}

// drive returns the drive of a configuration that is on the overlay.
func (o overlay) drive(c *guest.Config) (v guest.Volume, inUse bool) {
	v, err := guest.ParseVolume(c.Kind, o.key, c.Main.Get(o.key))
	return v, err == nil && v.Volume == o.path
}

// leave makes a configuration name the volume.
func (o overlay) leave(c *guest.Config) error {
	if v, inUse := o.drive(c); inUse {
		v.Volume = o.volume
		c.Main.Set(o.key, v.String())
	}
	return nil
}

// merge fills the volume of an overlay and has the VM use it. It may be repeated.
func (j Work) merge(ctx context.Context, o overlay) error {
	running, err := j.Running(ctx, j.VMID)
	if err != nil {
		return err
	}
	if running {
		if err = j.mirror(ctx, o); err == nil {
			return nil
		}
		if hasEnded, e := j.VM.HasEnded(ctx, j.VMID); !hasEnded {
			return errors.Join(err, e)
		}
	}
	c, err := j.Load(ctx, j.VMID)
	if err != nil {
		return err
	}
	if _, inUse := o.drive(c); !inUse {
		return nil
	}
	j.Log.Printf("VM %d is stopped: copying %s", j.VMID, o.key)
	if err := j.convertOverlay(ctx, o); err != nil {
		return err
	}
	return j.Edit(ctx, j.VMID, o.leave)
}

// convertOverlay fills the volume of a stopped VM. That may have parts of a mirror, so zeros are copied too.
func (j Work) convertOverlay(ctx context.Context, o overlay) (err error) {
	if err := j.Catalog.ActivateVolumes(ctx, "", o.volume); err != nil {
		return err
	}
	b, err := j.Catalog.Blockdev(o.volume, "")
	if err != nil {
		return err
	}
	source, err := j.Catalog.Blockdev(o.path, "")
	if err != nil {
		return err
	}
	files := b.Files()
	filter, err := thincopy.ServeIfNeeded(ctx, j.Catalog, o.volume, thincopy.Unknown, j.socket()+".d/thin")
	if err != nil {
		return err
	}
	if filter != nil {
		defer func() { err = errors.Join(err, filter.Close()) }()
		b.Node, files.Connect = filter.Node(), []string{filter.Socket}
	}
	argv := []string{"qemu-img", "convert", "-n", "-t", "writeback", "-f", "qcow2", o.path, "--target-image-opts", b.ImageOpts()}
	_, err = host.System{}.Run(ctx, host.Command{Argv: argv, Confine: source.Files().ReadOnly().With(files)})
	return err
}

// mirror is merge for a VM that runs.
func (j Work) mirror(ctx context.Context, o overlay) error {
	d := j.limitedDisks(ctx, o.volume)
	moved, err := d.Moved(ctx, o.key, o.volume)
	if err == nil {
		err = d.CancelJobs(ctx, j.VMID) // of an agent that has ended
	}
	if err == nil && !moved {
		err = d.FillOver(ctx, o.key, o.volume, thincopy.Unknown)
	}
	if err != nil {
		return err
	}
	// The guest switches over only while the tree takes changes, and under its lock.
	if err := j.Tree.Retry(ctx, func() error { return j.Keep(job.BegunKey, "1") }); err != nil {
		return err
	}
	return j.WithLock(ctx, j.VMID, func(held conf.Files) error {
		if !moved {
			if err := d.Pivot(ctx, o.key); err != nil {
				return err
			}
		}
		if err := held.Edit(ctx, j.VMID, o.leave); err != nil {
			return err
		}
		c, err := held.Load(ctx, j.VMID)
		if err != nil {
			return err
		}
		return d.Adopt(j.VMID, o.key, func(string) string { return c.Main.Get(o.key) })
	})
}

// limitedDisks copies to a volume with the bandwidth limit of a restore, not that of a move. QEMU sends a
// whole buffer whenever it wakes a mirror, whatever the limit, so the buffer holds a second's worth at most.
func (j Work) limitedDisks(ctx context.Context, volume string) disks.Disks {
	limit := j.Limit(ctx, "restore", volume)
	d := disks.Disks{Jobs: j.Copies, MirrorBuffer: min(limit<<10, 16<<20)}
	d.Params = maps.Clone(j.Params)
	d.Params["bwlimit"] = fmt.Sprint(limit)
	return d
}

// leaveOverlays gives a VM that is off its volumes, complete or not, so that they go when it does.
func (j Work) leaveOverlays(ctx context.Context) (err error) {
	for _, o := range j.overlays() {
		err = errors.Join(err, j.Edit(ctx, j.VMID, o.leave))
	}
	return err
}

func (j Work) removeOverlays() (err error) {
	for _, o := range j.overlays() {
		if e := os.Remove(o.path); !errors.Is(e, os.ErrNotExist) {
			err = errors.Join(err, e)
		}
	}
	return err
}
