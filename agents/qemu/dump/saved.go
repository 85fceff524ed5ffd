package dump

import (
	"context"
	"errors"
	"os"
	"path/filepath"

	"etcpve/agents/qemu/live/bitmaps"
	"etcpve/agents/qemu/replicate"
	"etcpve/agents/storage"
)

// stamp takes the stamp of a disk that no QEMU of the VM has open, and finds out whether it has to be opened
// at all. A disk that is partly read keeps its first stamp.
func (w *work) stamp(ctx context.Context, d *disk, b storage.Blockdev) {
	if !d.Marked || d.unread != nil {
		return
	}
	d.stamp = w.vm.Bitmaps.Backups.StampClosed(ctx, d.volume, b)
	saved := w.vm.Bitmaps.Backups.Load(d.volume, d.stamp)
	if d.isUnchanged = saved.Size > 0 && bitmaps.OfBackup(saved.Clean, d.Since) != ""; d.isUnchanged {
		d.own, d.Size = true, saved.Size
	}
}

// savedChanges returns the chunks that have changed since the last backup, for a disk that no QEMU
// has open. It returns nil if that is not known.
func (w *work) savedChanges(ctx context.Context, d disk) chunkSet {
	if !d.own {
		return nil
	}
	chunks := newChunkSet(d.Size)
	if d.isUnchanged {
		return chunks
	}
	saved := w.vm.Bitmaps.Backups.Load(d.volume, d.stamp)
	name := bitmaps.OfBackup(saved.Dirty.Names, d.Since)
	if name == "" {
		return nil
	}
	file := filepath.Join(w.ownDir(), "bitmaps.qcow2")
	defer os.Remove(file)
	err := saved.Dirty.Unpack(file)
	if err == nil {
		err = replicate.Images{}.Changes(ctx, file, name, func(offset, length int64) error {
			chunks.add(offset, min(length, d.Size-offset))
			return nil
		})
	}
	if err != nil {
		w.Log.Printf("%s: reading the whole disk, because its saved dirty bitmap is unusable: %s", d.Key, err)
		return nil
	}
	return chunks
}

// track has the dirty bitmaps of a disk that the VM's QEMU has open saved when that ends.
func (w *work) track(ctx context.Context, d disk) {
	if !d.Marked {
		return
	}
	if err := w.vm.Bitmaps.Backups.Track(ctx, w.VMID, d.volume); err != nil {
		w.Log.Printf("%s: its dirty bitmap will be lost when the VM stops: %s", d.Key, err)
	}
}

// remember lets the next backup find what has changed since this one, in which a disk has an index with a checksum.
func (w *work) remember(ctx context.Context, d disk, checksum string) error {
	switch {
	case d.own:
		return w.vm.Bitmaps.Backups.NoteBackup(d.volume, d.stamp, d.Size, checksum)
	case d.wasChanged:
		return errors.New("another program has written to it during the backup")
	}
	return w.moment.Remember(ctx, d.Disk, checksum)
}
