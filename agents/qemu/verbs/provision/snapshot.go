package provision

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"strings"

	"etcpve/agents/kit/tunnel"
	"etcpve/agents/qemu/archive/vma"
	"etcpve/agents/storage"
	"etcpve/agents/storage/datastore"
	"etcpve/agents/storage/series"
)

// openSnapshot opens the backup that a task is about if it is in a datastore, else it is nil.
func (j Work) openSnapshot(ctx context.Context) (*archive, error) {
	id := j.Text("archive")
	if filepath.IsAbs(id) {
		return nil, nil
	}
	r, err := j.Catalog.ReadBackup(ctx, id)
	if errors.Is(err, storage.ErrUnsupported) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("archive: %w", err)
	}
	a := &archive{Configs: map[string]string{}, close: r.Close, isOurs: series.OfSnapshot(r.Files) != "", anywhere: map[*vma.Device]io.ReaderAt{}}
	disks := map[*vma.Device]*datastore.File{}
	for to, from := range map[string]string{archivedConfig: "qemu-server.conf", archivedFirewall: "fw.conf"} {
		text, err := r.Blob(ctx, from)
		if err == nil {
			a.Configs[to] = string(text)
		} else if !errors.Is(err, fs.ErrNotExist) {
			return nil, errors.Join(fmt.Errorf("archive: %w", err), r.Close())
		}
	}
	for _, f := range r.Files {
		name, isDisk := strings.CutSuffix(f.Name, ".img.fidx")
		if !isDisk {
			continue
		}
		disk, err := r.Open(ctx, f.Name)
		if err != nil {
			return nil, errors.Join(fmt.Errorf("archive: %w", err), r.Close())
		}
		d := &vma.Device{Name: name, Size: disk.Size()}
		a.Devices = append(a.Devices, d)
		disks[d], a.anywhere[d] = disk, disk
	}
	limit := j.restoreLimit(ctx, a.Configs[archivedConfig])
	a.Extract = func(put func(d *vma.Device, offset int64, data []byte, length int) error) error {
		pace := tunnel.Paced(ctx, io.Discard, limit)
		for _, d := range a.Devices {
			err := disks[d].Copy(ctx, func(offset int64, content []byte, size int) error {
				if _, err := pace.Write(content); err != nil {
					return err
				}
				return put(d, offset, content, size)
			}, j.lost)
			if err != nil {
				return err
			}
		}
		return nil
	}
	return a, nil
}

// lost decides whether a restore goes on without a chunk. A VM with holes replaces no other.
func (j Work) lost(err error) error {
	if !j.Bool("salvage") || j.Replaces() {
		return fmt.Errorf("%w: use 'qmrestore --salvage' with a free VMID to restore the undamaged data", err)
	}
	j.Log.Warnf("%s: restored as zeros", err)
	return nil
}
