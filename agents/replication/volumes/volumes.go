// Package volumes finds, names and opens the volumes of a node for replication. It knows nothing of records or runs.
package volumes

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"etcpve/agents/guest/job"
	"etcpve/agents/kit/guests/replica"
	"etcpve/agents/replication/blocks"
	"etcpve/agents/replication/steps"
	"etcpve/agents/storage"
	"etcpve/agents/storage/image"
	"etcpve/cfs/format/guest"
)

// Images opens the volumes that are not raw files or devices.
type Images interface {
	Read(ctx context.Context, b storage.Blockdev) (replica.Reader, error)
	Write(ctx context.Context, b storage.Blockdev) (replica.SinkCloser, error)
	// Changes names the ranges that a dirty bitmap in a qcow2 file has marked.
	Changes(ctx context.Context, file, bitmap string, tell func(offset, length int64) error) error
}

// OpenReader opens a volume of this node, or a snapshot of it.
func OpenReader(ctx context.Context, images Images, catalog storage.Catalog, volume, snapshot string) (replica.Reader, error) {
	b, err := activate(ctx, catalog, volume, snapshot)
	if err != nil {
		return nil, err
	}
	if b.Format == "raw" && b.Path != "" {
		return blocks.OpenFile(b.Path, false)
	}
	return images.Read(ctx, b)
}

// OpenWriter opens a volume of this node for writing.
func OpenWriter(ctx context.Context, images Images, catalog storage.Catalog, volume string) (replica.SinkCloser, error) {
	b, err := activate(ctx, catalog, volume, "")
	if err != nil {
		return nil, err
	}
	if b.Format == "raw" && b.Path != "" {
		return blocks.OpenFile(b.Path, true)
	}
	return images.Write(ctx, b)
}

func activate(ctx context.Context, catalog storage.Catalog, volume, snapshot string) (storage.Blockdev, error) {
	if err := catalog.ActivateVolumes(ctx, snapshot, volume); err != nil {
		return storage.Blockdev{}, err
	}
	return catalog.Blockdev(volume, snapshot)
}

// Stamp returns the stamp of a volume's file, or "".
func Stamp(catalog storage.Catalog, volume string) replica.Stamp {
	path, _ := catalog.Path(volume) // no path has no stamp
	return replica.StampOf(path)
}

// Exists reports whether a storage of this node has a volume.
func Exists(ctx context.Context, catalog storage.Catalog, volume string) (bool, error) {
	size, err := catalog.LookUp(ctx, volume)
	if errors.Is(err, storage.ErrNoVolume) {
		return false, nil
	}
	if err != nil || size > 0 {
		return err == nil, err
	}
	at, err := catalog.Locate(volume) // a directory has the size 0 even if it is missing
	if err != nil {
		return false, err
	}
	all, err := catalog.ListImages(ctx, at.Config, at.Volume.VMID)
	return slices.ContainsFunc(all, func(i storage.Info) bool { return filepath.Base(i.Name) == at.Volume.File }), err
}

// MustExist fails for a volume that this node does not have.
func MustExist(ctx context.Context, catalog storage.Catalog, volume string) error {
	there, err := Exists(ctx, catalog, volume)
	if err == nil && !there {
		err = fmt.Errorf("volume '%s' %w", volume, storage.ErrNoVolume)
	}
	return err
}

// NameFor returns the volume ID that a file of a guest has on a storage, and the name to ask for it.
func NameFor(guest job.Job, storageID, stem, format string) (volume, name string, err error) {
	_, plugin, err := guest.Catalog.Find(storageID)
	if err != nil {
		return "", "", err
	}
	inDir := fmt.Sprintf("%d/%s.%s", guest.VMID, stem, format)
	if _, err := plugin.Parse(inDir); err == nil {
		return storageID + ":" + inDir, path.Base(inDir), nil
	}
	return storageID + ":" + stem, stem, nil
}

// Rename gives a volume a name that ends with stem, and returns its new ID; "" if there is nothing to keep.
func Rename(ctx context.Context, j job.Job, volume, stem string) (string, error) {
	at, err := j.Catalog.Locate(volume)
	if err != nil || guest.IsCloudInit(volume) || at.Volume.IsBase || at.Volume.VMID != j.VMID {
		return "", err
	}
	prefix := "vm-"
	if at.Volume.Format == storage.Subvol {
		prefix = "subvol-"
	}
	renamed, name, err := NameFor(j, at.ID.Storage, prefix+stem, at.Volume.Format)
	if err != nil {
		return "", err
	}
	if there, err := Exists(ctx, j.Catalog, renamed); err != nil || there {
		return renamed, err
	}
	if there, err := Exists(ctx, j.Catalog, volume); err != nil || !there {
		return "", err
	}
	made, err := j.Catalog.Rename(ctx, volume, storage.Request{VMID: j.VMID, Name: name})
	return made.String(), err
}

// Snapshots returns the snapshots of a volume; none if it does not exist, or its storage has no streams.
func Snapshots(ctx context.Context, catalog storage.Catalog, volume string) ([]storage.SnapshotID, error) {
	at, r := catalog.Replicator(volume)
	if r == nil {
		return nil, nil
	}
	if there, err := Exists(ctx, catalog, volume); err != nil || !there {
		return nil, err
	}
	return r.SnapshotIDs(ctx, at.Config, at.Volume)
}

// Names returns the names of snapshots.
func Names(snapshots []storage.SnapshotID) (names []string) {
	for _, s := range snapshots {
		names = append(names, s.Name)
	}
	return names
}

// CopySnapshot sends a snapshot from one volume of this node to another.
func CopySnapshot(ctx context.Context, r storage.Replicator, from, to storage.Located, base, name string) error {
	in, out := io.Pipe()
	sent := make(chan error, 1)
	go func() {
		err := r.SendSnapshot(ctx, from.Config, from.Volume, base, name, out)
		out.CloseWithError(err)
		sent <- err
	}()
	err := r.ReceiveSnapshot(ctx, to.Config, to.Volume, base, name, in)
	in.Close()
	return errors.Join(err, <-sent)
}

// DeleteJobSnapshots deletes the snapshots that a job has left on a volume that is no longer sent as snapshot streams.
func DeleteJobSnapshots(ctx context.Context, guest job.Job, volume, id string, isPinned func(name string) bool) error {
	all, err := Snapshots(ctx, guest.Catalog, volume)
	for _, name := range Names(all) {
		if strings.HasPrefix(name, steps.StatePrefix(id)) && !isPinned(name) {
			err = errors.Join(err, guest.Catalog.DeleteSnapshot(ctx, volume, name))
		}
	}
	return err
}

// LacksSnapshot reports whether a volume is known to be gone, or to have no snapshot with a name.
func LacksSnapshot(ctx context.Context, catalog storage.Catalog, volume, name string) bool {
	if there, err := Exists(ctx, catalog, volume); err != nil || !there {
		return true
	}
	if _, r := catalog.Replicator(volume); r != nil {
		all, err := Snapshots(ctx, catalog, volume)
		return err == nil && !slices.Contains(Names(all), name)
	}
	b, err := catalog.Blockdev(volume, name)
	if err != nil || b.Internal == "" {
		return false
	}
	names, err := image.Snapshots(b.Path)
	return err == nil && !slices.Contains(names, name)
}

// TempFile returns a file without a name in a directory.
func TempFile(dir string) (*os.File, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	f, err := os.CreateTemp(dir, "temp-")
	if err != nil {
		return nil, err
	}
	return f, os.Remove(f.Name())
}
