package tracker

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"etcpve/agents/guest/job"
	"etcpve/agents/kit/guests/inventory"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/schema"
)

// contentOptions describe what is in a volume, so they stay with it.
var contentOptions = []string{"efitype", "ms-cert", "pre-enrolled-keys", "version"}

// bindVolumes completes each request for a volume whose key has had one. It forgets earlier
// volumes that are gone or belong to another guest.
func (t Tracker) bindVolumes(ctx context.Context, c *guest.Config, r *inventory.Record) (bound bool, err error) {
	followMountPaths(c, r)
	for all := job.Rebindable(c, *r); len(all) > 0; all = job.Rebindable(c, *r) {
		b := all[0]
		users, err := t.Catalog.Users(ctx, b.Earlier.Volume)
		if err != nil {
			return false, err
		}
		// A storage that does not answer is an error: an empty disk must not take the place of this one.
		bytes, found, err := t.lookUp(ctx, b.Earlier.Volume, lookUpWait)
		if err != nil {
			return false, fmt.Errorf("%s: %w", b.Wish.Key, err)
		}
		foreign := users.Others && inventory.NamedAfter(b.Earlier.Volume) != c.VMID
		if !found || foreign || users.Taken || isAttached(users.Own) {
			r.Unbind(b.Earlier.Volume)
			continue
		}
		format := b.Wish.Options["format"] // which completed removes
		b.Section.Set(b.Wish.Key, completed(b, bytes))
		if at, err := t.Catalog.Locate(b.Earlier.Volume); err == nil && format != "" && format != at.Volume.Format {
			warn(c, r, b.Wish.Key, fmt.Sprintf("a save asked for format=%s, but the request means the existing volume '%s'; for an empty disk, remove the line first", format, b.Earlier.Volume))
		}
		known := r.Volumes[b.Earlier.Volume]
		known.Listed, known.Bytes = bytes, bytes
		r.Volumes[b.Earlier.Volume] = known
		if b.Earlier.Key != b.Wish.Key { // a later request under its former key means a new disk
			r.Unbind(b.Earlier.Volume)
		}
		r.Drives[b.Wish.Key] = b.Earlier.String()
		r.Made[inventory.MadeKey(b.Wish.Key, b.Storage)] = b.Earlier.String()
		bound = true
	}
	return bound, nil
}

// refuseRelocation fails if a request would put an empty disk on another storage in the place of one that exists.
func (t Tracker) refuseRelocation(ctx context.Context, c *guest.Config, r inventory.Record) error {
	for _, b := range job.Relocations(c, r) {
		if _, err := t.Catalog.Locate(b.Earlier.Volume); err != nil {
			continue // this node no longer has its storage
		}
		if _, found, err := t.lookUp(ctx, b.Earlier.Volume, lookUpWait); err != nil || found {
			return fmt.Errorf("%s: %w", b.Wish.Key, cmp.Or(err, errors.New(b.Refusal(c.VMID))))
		}
	}
	return nil
}

// isAttached reports whether the guest has the volume as a drive already, under another spelling.
func isAttached(places []inventory.Mention) bool {
	for _, m := range places {
		if m.Attached {
			return true
		}
	}
	return false
}

// completed returns the line of a request with its earlier volume, which has a size in bytes. A
// larger request is written as size=, and so grows the volume.
func completed(b job.Rebinding, bytes int64) string {
	v := b.Wish.Volume
	_, size, _ := guest.NewVolume(v.Volume)
	v.Volume = b.Earlier.Volume
	delete(v.Options, "format")
	for _, option := range contentOptions {
		if value, had := b.Earlier.Options[option]; had {
			v.Options[option] = value
		}
	}
	if v.IsCloudInit() {
		v.Options["media"] = "cdrom"
		delete(v.Options, "size")
		return v.String()
	}
	if asked := job.RequestedBytes(v.Kind, size); IsResizable(v) && bytes > 0 {
		bytes = max(bytes, asked)
	}
	v.Options["size"] = schema.FormatSize(bytes)
	return v.String()
}

// IsResizable reports whether size= of a drive or mount point is the user's to choose.
func IsResizable(v guest.Volume) bool {
	_, _, onStorage := v.Storage()
	return onStorage && !v.IsCDROM() && v.Bus != "efidisk" && v.Bus != "tpmstate"
}
