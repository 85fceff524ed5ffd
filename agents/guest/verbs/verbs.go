// Package verbs implements the tasks that VMs and containers share: create, destroy, convert to a
// template, and resize, move, reassign, import and rescan disks.
//
// It orders the steps so that configuration, volumes and a running guest stay consistent, and
// repairs them after a crash. A driver does the parts that need QEMU or liblxc.
package verbs

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"etcpve/agents/guest/conf"
	"etcpve/agents/guest/job"
	"etcpve/cfs/format/guest"
)

// Live is what a kind of guest does with the disks that its running guests have open.
type Live interface {
	// Adopt changes what is noted of a setting that a running guest has, so that its agent does
	// not do once more what a verb has done. The caller holds the lock of the guest.
	Adopt(vmid uint32, key string, change func(inEffect string) string) error
	// Grow lets a disk be larger that a running guest has under a key.
	Grow(ctx context.Context, key, volume string, bytes int64) error
}

// A Mirror copies a disk while its guest runs.
type Mirror interface {
	// Fill copies a disk to a volume, and keeps that the same from then on.
	Fill(ctx context.Context, key, made string) error
	// Pivot lets the guest use the copy. The caller holds the lock of the guest.
	Pivot(ctx context.Context, key string) error
	// Moved reports whether a running guest uses the copy.
	Moved(ctx context.Context, key, made string) (bool, error)
	// Cancel ends the copying.
	Cancel(ctx context.Context, key string) error
}

// Work is one task.
type Work struct {
	job.Job
	Live   Live   // required for disks
	Mirror Mirror // nil: disks are moved only while the guest is off
	Cloner Cloner // required for clones
	Shape  Shaper // required to make a guest, and to change its settings

	// Take takes a disk from the settings of a guest, with what depends on it.
	Take func(c *guest.Config, key string) error
}

// drive returns a disk of a guest by its key.
func drive(c *guest.Config, key string) (guest.Volume, error) {
	if !c.Main.Has(key) {
		return guest.Volume{}, fmt.Errorf("disk '%s' does not exist", key)
	}
	if strings.HasPrefix(key, "unused") {
		return guest.Volume{Kind: c.Kind, Key: key, Bus: "unused", Volume: guest.BareVolume(c.Main.Get(key))}, nil
	}
	v, err := guest.ParseVolume(c.Kind, key, c.Main.Get(key))
	if err != nil {
		return v, err
	}
	if v.IsCDROM() {
		return v, errors.New("you can't move or resize a cdrom")
	}
	if _, _, ok := v.Storage(); !ok {
		return v, fmt.Errorf("disk '%s' is a device or a path, not a volume on a storage, so this operation does not apply to it", key)
	}
	return v, nil
}

// snapshotted reports whether a snapshot names a volume.
func (j Work) snapshotted(c *guest.Config, volume string) bool {
	for _, snap := range c.Snapshots {
		for _, v := range job.Owned(j.Kind, snap) {
			if v.Volume == volume {
				return true
			}
		}
	}
	return false
}

// adopt saves the setting of a drive whose volume a verb has enlarged, or has exchanged under
// the running guest, so that the agent has nothing left to do for that.
func (j Work) adopt(ctx context.Context, exchanged bool, change func(*guest.Config) (key, value string, err error)) error {
	return j.WithLock(ctx, j.VMID, func(held conf.Files) error { return j.adoptWithin(ctx, held, exchanged, change) })
}

func (j Work) adoptWithin(ctx context.Context, held conf.Files, exchanged bool, change func(*guest.Config) (key, value string, err error)) error {
	var key, value string
	err := held.Edit(ctx, j.VMID, func(c *guest.Config) (err error) {
		if key, value, err = change(c); err == nil {
			c.Main.Set(key, value)
		}
		return err
	})
	if err != nil || strings.HasPrefix(key, "unused") {
		return err
	}
	saved, err := guest.ParseVolume(j.Kind, key, value)
	if err != nil {
		return err
	}
	// Whatever else the setting says may wait for a restart, and goes on doing so.
	return j.Live.Adopt(j.VMID, key, func(inEffect string) string {
		v, err := guest.ParseVolume(j.Kind, key, inEffect)
		if err != nil || !exchanged && v.Volume != saved.Volume {
			return inEffect
		}
		v.Volume = saved.Volume
		for _, option := range []string{"size", "format"} {
			if v.Options[option] = saved.Options[option]; v.Options[option] == "" {
				delete(v.Options, option)
			}
		}
		if v.String() == saved.String() {
			return value
		}
		return v.String()
	})
}
