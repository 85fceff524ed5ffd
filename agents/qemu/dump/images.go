package dump

import (
	"context"
	"fmt"
	"os"

	"etcpve/agents/guest/baseline"
	"etcpve/agents/storage"
	"etcpve/agents/storage/image"
	"etcpve/cfs/format/schema"
)

// checkImages notices image files that have lost their end. Their disks keep their size, and QEMU
// reads zeros in the place of the missing data.
func (w *work) checkImages(ctx context.Context) error {
	complete := map[string]string{} // the paths of volumes
	for _, d := range w.disks {
		if d.format == "raw" && !w.isOpenFile(d) { // checkSizes has seen its true size
			continue
		}
		b, err := w.blockdev(ctx, d)
		if err != nil { // a running QEMU can still read a file that was deleted or replaced
			w.Log.Warnf("%s: cannot check whether the image file is complete: %v", d.Key, err)
			continue
		}
		damage, err := storage.Inspect(ctx, w.Catalog, d.volume, func(context.Context) (damage, err error) {
			return checkComplete(b, d.Size), nil
		})
		switch {
		case err != nil:
			return fmt.Errorf("%s: %w", d.Key, err)
		case damage != nil:
			w.how.Suspect(fmt.Sprintf("%s: %s", d.Key, damage))
		default:
			complete[d.volume] = b.Path
		}
	}
	w.compareWithBaseline(ctx, complete)
	return nil
}

// isOpenFile reports whether a disk may be a file whose size the VM's QEMU remembers from its start.
func (w *work) isOpenFile(d disk) bool {
	s, _, err := w.Catalog.Find(d.storage) // fails for a disk that is given by its path
	hasOnlyDevices := err == nil && s.Path() == ""
	return !d.own && !hasOnlyDevices
}

// checkComplete refuses a file that is too short for its disk.
func checkComplete(b storage.Blockdev, size int64) error {
	if b.Format != "raw" {
		return image.CheckComplete(b.Path, b.Format, b.Dependencies)
	}
	if info, err := os.Stat(b.Path); err == nil && info.Mode().IsRegular() && info.Size()+sizeTolerance < size {
		return fmt.Errorf("the image '%s' is truncated: it has %s of %s", b.Path, schema.FormatSize(info.Size()), schema.FormatSize(size))
	}
	return nil
}

// compareWithBaseline notices disks that are still too small, and qcow2 files that were truncated and have grown again.
// A volume that is not among the paths keeps its samples.
func (w *work) compareWithBaseline(ctx context.Context, paths map[string]string) {
	err := baseline.Update(ctx, w.Tree, w.VMID, func(before baseline.Volumes) (baseline.Volumes, error) {
		now := baseline.Volumes{}
		for _, d := range w.disks {
			if from := max(d.shrunkFrom, before[d.volume].ShrunkFrom); d.Size+sizeTolerance < from {
				if d.shrunkFrom == 0 { // a command has corrected its size= since
					w.warnOfShrinking(d, from)
				}
				now[d.volume] = baseline.Volume{ShrunkFrom: from}
			}
			if d.format != "qcow2" || d.storesZeros {
				continue
			}
			samples := before[d.volume].Samples
			if path := paths[d.volume]; path != "" {
				samples = w.resample(ctx, d, path, samples)
			}
			now[d.volume] = baseline.Volume{Samples: samples, ShrunkFrom: now[d.volume].ShrunkFrom}
		}
		return now, nil
	})
	if err != nil {
		w.Log.Warnf("cannot check whether image files have lost data: %s", err)
	}
}

// resample returns the samples with which the next backup compares a disk.
func (w *work) resample(ctx context.Context, d disk, path string, earlier image.Samples) image.Samples {
	type result struct {
		samples image.Samples
		hasLost bool
	}
	read := func(context.Context) (r result, err error) {
		r.samples, r.hasLost, err = image.Resample(path, earlier)
		return r, err
	}
	r, err := storage.Inspect(ctx, w.Catalog, d.volume, read)
	if r.hasLost && !d.own { // QEMU discards clusters in the file before it writes the tables that say so
		err = w.moment.Talk(ctx, "human-monitor-command", map[string]any{"command-line": "qemu-io " + d.Node + " flush"}, nil)
		if err == nil {
			r, err = storage.Inspect(ctx, w.Catalog, d.volume, read)
		}
	}
	switch {
	case err != nil:
		w.Log.Warnf("%s: cannot check whether the image file has lost data: %s", d.Key, err)
		return earlier
	case r.hasLost:
		w.how.Suspect(fmt.Sprintf("%s: '%s' has lost data since an earlier backup, probably because its file was truncated (restore it, or accept it with 'qm rescan --vmid %d')",
			d.Key, d.volume, w.VMID))
	}
	return r.samples
}
