package replication

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"os"
	"path"
	"slices"
	"strings"

	"etcpve/agents/guest/job"
	"etcpve/agents/kit/guests/replica"
	"etcpve/agents/kit/pcilayout"
	"etcpve/agents/replication/blocks"
	"etcpve/agents/replication/volumes"
	"etcpve/agents/storage"
	"etcpve/cfs/format/guest"
)

// A restoreOrder asks for a guest with the disks of the last of States, which begin with the node's newest.
type restoreOrder struct {
	From, To job.Job
	Images   volumes.Images
	States   []replica.OlderState
	Say      func(format string, args ...any)

	// Activate prepares the copy of a volume that was mounted. It may be nil.
	Activate func(ctx context.Context, j job.Job, volume string) error
}

// Create makes the guest from a locked configuration without disks. It removes all again unless confirm
// says, after the last read, that the state still exists.
func (o restoreOrder) Create(ctx context.Context, c *guest.Config, confirm func() error) (err error) {
	if err := o.To.Identify(ctx, c.VMID, c.Main, ""); err != nil {
		return err
	}
	if err := o.To.Files.Create(ctx, c); err != nil {
		return err
	}
	state, lines := o.States[len(o.States)-1], map[string]string{}
	var created []string
	for _, key := range slices.Sorted(maps.Keys(state.Disks)) {
		d := state.Disks[key]
		if id, _, _ := strings.Cut(d.Volume, ":"); guest.IsCloudInit(d.Volume) {
			lines[key] = id + ":cloudinit"
			continue
		}
		volume, e := o.restoreDisk(ctx, d, len(created))
		if volume != "" {
			created = append(created, volume)
		}
		if e != nil {
			err = fmt.Errorf("%s: %w", key, e)
			break
		}
		lines[key] = strings.Replace(d.Line, d.Volume, volume, 1)
		o.Say("%s: restored to '%s'", key, volume)
	}
	if err == nil {
		err = errors.Join(pcilayout.Inherit(ctx, o.To.Tree, o.From.VMID, c.VMID), o.To.MarkBackedUp(ctx, c.VMID, created...))
	}
	if err == nil {
		err = confirm()
	}
	if ctx = context.WithoutCancel(ctx); err == nil {
		err = o.To.Edit(ctx, o.To.VMID, func(c *guest.Config) error {
			for key, line := range lines {
				c.Main.Set(key, line)
			}
			c.Main.Delete("lock")
			return nil
		})
	}
	if err == nil {
		return nil
	}
	for _, volume := range created {
		err = errors.Join(err, o.To.Catalog.Free(ctx, volume))
	}
	return errors.Join(err, o.To.Remove(ctx, o.To.Path(o.To.VMID)))
}

// restoreDisk returns the new volume, also with an error if it exists.
func (o restoreOrder) restoreDisk(ctx context.Context, d replica.Disk, number int) (volume string, err error) {
	var logs []string
	for _, state := range o.States {
		for _, later := range state.Disks {
			if later.Volume == d.Volume && later.Base == d.Base && later.Image == d.Image && later.Undo != "" {
				logs = append(logs, later.Undo)
			}
		}
	}
	at, r := o.From.Catalog.Replicator(d.Volume)
	if name := o.States[len(o.States)-1].State; r != nil && slices.Contains(d.Snapshots, name) {
		d.Base, logs = name, nil
	}
	if d.Image == "" {
		if err := volumes.MustExist(ctx, o.From.Catalog, d.Volume); err != nil {
			return "", err
		}
	}
	if r != nil && d.Base != "" {
		volume, err = o.restoreSnapshot(ctx, at, d.Base, number)
	} else {
		volume, err = o.restoreBlocks(ctx, d)
	}
	if err == nil && len(logs) > 0 {
		err = o.playLogs(ctx, volume, logs)
	}
	if err == nil && o.Activate != nil {
		_ = o.Activate(ctx, o.To, volume) // the start reports a volume that cannot be used
	}
	return volume, err
}

// restoreSnapshot creates a volume of the new guest from a snapshot.
func (o restoreOrder) restoreSnapshot(ctx context.Context, from storage.Located, snapshot string, number int) (string, error) {
	prefix, _, _ := strings.Cut(path.Base(from.Volume.File), "-")
	volume, _, err := volumes.NameFor(o.To, from.ID.Storage, fmt.Sprintf("%s-%d-disk-%d", prefix, o.To.VMID, number), from.Volume.Format)
	if err != nil {
		return "", err
	}
	if there, err := volumes.Exists(ctx, o.To.Catalog, volume); err != nil || there {
		return "", errors.Join(err, fmt.Errorf("volume '%s' already exists", volume))
	}
	to, r := o.To.Catalog.Replicator(volume)
	if err := volumes.CopySnapshot(ctx, r, from, to, "", snapshot); err != nil {
		return "", err
	}
	return volume, errors.Join(r.Revert(ctx, to.Config, to.Volume, snapshot), o.To.Catalog.DeleteSnapshot(ctx, volume, snapshot))
}

// restoreBlocks creates a volume with the content at which the undo logs of a disk begin.
func (o restoreOrder) restoreBlocks(ctx context.Context, d replica.Disk) (string, error) {
	at, err := o.From.Catalog.Locate(d.Volume)
	if err != nil {
		return "", err
	}
	length, read := d.Size, func(to replica.Sink) error { return playFile(d.Image, to) }
	if d.Image == "" {
		from, err := volumes.OpenReader(ctx, o.Images, o.From.Catalog, d.Volume, d.Base)
		if err != nil {
			return "", err
		}
		defer from.Close()
		size, err := from.Length()
		if err != nil {
			return "", err
		}
		length = min(size, cmp.Or(d.Size, size))
		read = func(to replica.Sink) error { return blocks.Copy(ctx, to, from, length) }
	}
	id, err := o.To.Catalog.Alloc(ctx, at.ID.Storage, storage.Request{VMID: o.To.VMID, Format: at.Volume.Format, Bytes: length})
	if err != nil {
		return "", err
	}
	to, err := volumes.OpenWriter(ctx, o.Images, o.To.Catalog, id.String())
	if err != nil {
		return id.String(), err
	}
	var fill replica.Sink = to
	if empty, _ := o.To.Catalog.StartsZeroed(ctx, id.String()); empty { // if not, zeros are written too
		fill = blocks.WithoutZeros{To: to}
	}
	return id.String(), errors.Join(read(blocks.Clipped{To: fill, Length: length}), to.Close())
}

// playLogs applies undo logs to a new volume.
func (o restoreOrder) playLogs(ctx context.Context, volume string, logs []string) error {
	length, err := o.To.Catalog.LookUp(ctx, volume)
	if err != nil {
		return err
	}
	to, err := volumes.OpenWriter(ctx, o.Images, o.To.Catalog, volume)
	if err != nil {
		return err
	}
	for _, path := range logs {
		if err == nil {
			err = playFile(path, blocks.Clipped{To: to, Length: length})
		}
	}
	return errors.Join(err, to.Close())
}

func playFile(path string, to replica.Sink) error {
	file, err := os.Open(path)
	if err != nil {
		return err
	}
	defer file.Close()
	return blocks.Decode(to, file, math.MaxInt64)
}
