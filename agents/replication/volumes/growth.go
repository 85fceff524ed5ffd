package volumes

import (
	"errors"
	"os"

	"golang.org/x/sys/unix"

	"etcpve/agents/replication/blocks"
	"etcpve/agents/storage"
)

// ReserveGrowth allocates space behind the end of a qcow2 file, where QEMU puts new clusters. It
// returns how many bytes the file has gained, which is 0 for other volumes and where the file system
// cannot reserve space.
func ReserveGrowth(catalog storage.Catalog, volume string, bytes int64) (reserved int64, err error) {
	err = withQcow2File(catalog, volume, func(f *blocks.File, length int64) error {
		var before, after unix.Stat_t
		if err := errors.Join(unix.Fstat(int(f.Fd()), &before), f.Reserve(length, bytes), unix.Fstat(int(f.Fd()), &after)); err != nil {
			return err
		}
		reserved = (after.Blocks - before.Blocks) * 512
		return nil
	})
	return reserved, err
}

// ReleaseGrowth frees what is left of that space. Nobody may have the volume open for writing.
func ReleaseGrowth(catalog storage.Catalog, volume string) error {
	return withQcow2File(catalog, volume, func(f *blocks.File, length int64) error { return f.Truncate(length) })
}

// withQcow2File calls do with the open file of a volume and its length, if it is a regular file in the format qcow2.
func withQcow2File(catalog storage.Catalog, volume string, do func(f *blocks.File, length int64) error) error {
	at, err := catalog.Locate(volume)
	if err != nil || at.Config.Path() == "" || at.Volume.Format != "qcow2" {
		return err
	}
	path, err := catalog.Path(volume)
	if err != nil {
		return err
	}
	info, err := os.Stat(path)
	if err != nil || !info.Mode().IsRegular() {
		return err
	}
	f, err := blocks.OpenFile(path, true)
	if err != nil {
		return err
	}
	return errors.Join(do(f, info.Size()), f.File.Close())
}
