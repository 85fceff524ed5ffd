package filerestore

import (
	"archive/tar"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"slices"

	"etcpve/agents/kit/host"
	"etcpve/agents/storage/datastore"

	"etcpve/agents/kit/compressed"
	"etcpve/agents/storage"
)

// An archive is a container's backup, in the format tar. That has no list of its files, so
// it is read to its end.
type archive struct {
	*Index
	path string
}

// Volume opens a backup by its volume ID, or an archive by its absolute path.
func (x *Index) Volume(c storage.Catalog, id string) (Backup, error) {
	if at, err := c.Locate(id); err == nil {
		if _, deduplicated := at.Plugin.(storage.Depot); deduplicated {
			return x.Snapshot(id, func(ctx context.Context) (*datastore.Reader, error) { return c.ReadBackup(ctx, id) }), nil
		}
	}
	file, err := c.Path(id)
	if err != nil {
		return nil, err
	}
	return x.Open(file)
}

// Open opens a backup that is a file, whose name says what it is.
func (x *Index) Open(file string) (Backup, error) {
	a, err := storage.ParseArchive(file, host.Location())
	if err != nil {
		return nil, err
	}
	key, err := identity(file)
	if err != nil {
		return nil, err
	}
	if a.Format != "vma" {
		return archive{x, file}, nil
	}
	return x.disks(a.File, key, "", func(ctx context.Context) ([]Disk, func(), error) { return x.Disks.Unpack(ctx, file) })
}

// identity changes when a file does.
func identity(file string) (string, error) {
	info, err := os.Stat(file)
	if err != nil {
		return "", err
	}
	return fmt.Sprint(file, info.Size(), info.ModTime()), nil
}

func (a archive) List(ctx context.Context, dir string) ([]Entry, error) {
	key, err := identity(a.path)
	if err != nil {
		return nil, err
	}
	return a.list(ctx, key, path.Clean("/"+dir), func(ctx context.Context) (map[string][]Entry, error) {
		a.tars.Lock()
		defer a.tars.Unlock()
		all := directories{}
		return all, a.Each(ctx, nil, func(name string, h *tar.Header, _ io.Reader) error {
			e := entry(name, h)
			e.link = h.Linkname // or each link would cost another pass
			all.add(e)
			return nil
		})
	})
}

// Each goes through all of the archive.
func (a archive) Each(ctx context.Context, _ []string, do visit) error {
	f, err := os.Open(a.path)
	if err != nil {
		return err
	}
	defer f.Close()
	from, stop, err := compressed.OpenLarge(ctx, f)
	if err != nil {
		return fmt.Errorf("%s: %w", path.Base(a.path), err)
	}
	defer stop()
	err = each(ctx, tar.NewReader(from), func(name string, h *tar.Header, content io.Reader) error {
		if slices.Contains(beside, name) {
			return nil
		}
		return do(name, h, content)
	})
	if errors.Is(err, errEnough) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("%s: %w", path.Base(a.path), err)
	}
	return nil
}

// beside are files of an archive that were none of the container.
var beside = []string{"/etc/vzdump/pct.conf", "/etc/vzdump/pct.fw"}

// files are those of an archive, as [tar.Reader] has them.
type files interface {
	Next() (*tar.Header, error)
	io.Reader
}

// each goes through an archive until its end, or an error.
func each(ctx context.Context, from files, do visit) error {
	for ctx.Err() == nil {
		h, err := from.Next()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		if err := do(path.Clean("/"+h.Name), h, from); err != nil {
			return err
		}
	}
	return ctx.Err()
}
