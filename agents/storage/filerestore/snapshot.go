package filerestore

import (
	"archive/tar"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path"
	"strings"

	"etcpve/agents/storage/datastore"
	"etcpve/agents/storage/datastore/pxar"
)

// Endings of the files of a snapshot that have files in them.
const (
	imageEnding   = ".img.fidx"
	archiveEnding = ".pxar.didx"
	splitEnding   = ".mpxar.didx" // whose contents are in another one
)

// A snapshot is a backup in a datastore. Its archives and disks are the directories of its
// root, and are read where they are. A path that begins with none of them is one in a container's root archive.
type snapshot struct {
	*Index
	id   string
	open func(context.Context) (*datastore.Reader, error)
}

// Snapshot returns the files of a backup in a datastore. The id is that of no other.
func (x *Index) Snapshot(id string, open func(context.Context) (*datastore.Reader, error)) Backup {
	return snapshot{x, id, open}
}

// machine has the disks of the snapshot.
func (s snapshot) machine() (Backup, error) {
	m, err := s.disks(s.id, s.id, imageEnding, func(ctx context.Context) (disks []Disk, done func(), err error) {
		r, err := s.open(ctx)
		if err != nil {
			return nil, nil, err
		}
		done = func() { r.Close() }
		var images []*datastore.File
		for _, f := range r.Files {
			name, isImage := strings.CutSuffix(f.Name, imageEnding)
			if !isImage || strings.Contains(name, "tpmstate") || strings.Contains(name, "efidisk") {
				continue // there are no files on those
			}
			image, err := r.Open(ctx, name+".img")
			if err != nil {
				done()
				return nil, nil, err
			}
			disks, images = append(disks, Disk{name, image.Size(), image}), append(images, image)
		}
		if err := r.Unlock(images); err != nil { // a helper VM that only waits does not keep a backup from being deleted
			done()
			return nil, nil, err
		}
		return disks, done, nil
	})
	m.lock = func(ctx context.Context) (io.Closer, error) { return s.open(ctx) }
	return m, err
}

// split returns the name of one of the snapshot's files, and the path in it.
func split(name string) (file, rest string) {
	file, rest, _ = strings.Cut(strings.Trim(path.Clean("/"+name), "/"), "/")
	return file, "/" + rest
}

// isBrowsable reports whether a name is that of an archive or a disk.
func isBrowsable(file string) bool {
	return strings.HasSuffix(file, imageEnding) || strings.HasSuffix(file, archiveEnding) || strings.HasSuffix(file, splitEnding)
}

// container returns the files of a container under their plain paths. For any other backup, it
// returns an error that says how a path has to begin.
func (s snapshot) container(ctx context.Context, name string) (Backup, error) {
	top, err := s.List(ctx, "/")
	if err != nil {
		return nil, err
	}
	for _, e := range top {
		if isContainerRoot(e) {
			return subtree{s, e.Path}, nil
		}
	}
	return nil, errOutside(name, top)
}

func isContainerRoot(e Entry) bool {
	return e.Path == "/root"+archiveEnding || e.Path == "/root"+splitEnding
}

// ListPlain is like List, but the root of a container's backup is that of the container in a datastore too.
// List has the root archive there, as the API of Proxmox VE does.
func ListPlain(ctx context.Context, b Backup, dir string) ([]Entry, error) {
	entries, err := b.List(ctx, dir)
	if err != nil {
		return nil, err
	}
	if _, isSnapshot := b.(snapshot); isSnapshot && len(entries) == 1 && isContainerRoot(entries[0]) {
		return subtree{b, entries[0].Path}.List(ctx, "/")
	}
	return entries, nil
}

// A subtree shows one directory of a backup as the root.
type subtree struct {
	whole Backup
	dir   string
}

func (t subtree) inside(name string) string { return path.Join(t.dir, path.Clean("/"+name)) }

func (t subtree) plain(name string) string {
	return path.Clean("/" + strings.TrimPrefix(path.Clean("/"+name), t.dir))
}

func (t subtree) List(ctx context.Context, dir string) (all []Entry, _ error) {
	entries, err := t.whole.List(ctx, t.inside(dir))
	for _, e := range entries {
		e.Path = t.plain(e.Path)
		all = append(all, e)
	}
	return all, err
}

func (t subtree) Each(ctx context.Context, paths []string, do visit) error {
	var inside []string
	for _, name := range paths {
		inside = append(inside, t.inside(name))
	}
	return t.whole.Each(ctx, inside, func(name string, h *tar.Header, content io.Reader) error {
		if h.Typeflag == tar.TypeLink {
			h.Linkname = t.plain(h.Linkname)
		}
		return do(t.plain(name), h, content)
	})
}

func (s snapshot) List(ctx context.Context, dir string) ([]Entry, error) {
	dir = path.Clean("/" + dir)
	file, rest := split(dir)
	if file != "" && !isBrowsable(file) {
		c, err := s.container(ctx, dir)
		if err != nil {
			return nil, err
		}
		return c.List(ctx, dir)
	}
	if strings.HasSuffix(file, imageEnding) {
		m, err := s.machine()
		if err != nil {
			return nil, err
		}
		return m.List(ctx, dir)
	}
	return s.list(ctx, s.id+"\x00"+dir, dir, func(ctx context.Context) (map[string][]Entry, error) {
		r, err := s.open(ctx)
		if err != nil {
			return nil, err
		}
		defer r.Close()
		if file == "" {
			return top(r), nil
		}
		if strings.HasSuffix(file, archiveEnding) {
			if all, err := cataloged(ctx, r, dir); !errors.Is(err, fs.ErrNotExist) {
				return all, err
			}
		}
		from, err := archiveAt(ctx, r, file, rest)
		if err != nil {
			return nil, err
		}
		all := directories{}
		return all, each(ctx, from, func(name string, h *tar.Header, _ io.Reader) error {
			all.add(entry(path.Join(file, name), h))
			return nil
		})
	})
}

// top is the root of a snapshot.
func top(r *datastore.Reader) directories {
	all := directories{"/": {}}
	for _, f := range r.Files {
		if isBrowsable(f.Name) {
			all.add(Entry{Path: "/" + f.Name, Kind: 'd', Modified: r.Time})
		}
	}
	return all
}

// cataloged finds a directory in the catalog, which need not be there.
func cataloged(ctx context.Context, r *datastore.Reader, dir string) (directories, error) {
	catalog, err := r.Open(ctx, pxar.Catalog)
	if err != nil {
		return nil, err
	}
	entries, err := pxar.List(catalog, catalog.Size(), dir)
	all := directories{dir: {}}
	for _, e := range entries {
		all[dir] = append(all[dir], Entry{path.Join(dir, e.Name), e.Kind, e.Size, e.Modified, ""})
	}
	return all, err
}

// archiveAt reads an archive of the snapshot from a path on.
func archiveAt(ctx context.Context, r *datastore.Reader, file, name string) (*pxar.Reader, error) {
	stem := strings.TrimSuffix(strings.TrimSuffix(file, splitEnding), archiveEnding)
	archive, err := pxar.Find(stem+".pxar", func(name string) (pxar.File, error) { return r.Open(ctx, name) })
	if err != nil {
		return nil, err
	}
	return archive.At(name)
}

func (s snapshot) Each(ctx context.Context, paths []string, do visit) error {
	file, _ := split(paths[0])
	if !isBrowsable(file) {
		c, err := s.container(ctx, paths[0])
		if err != nil {
			return err
		}
		return c.Each(ctx, paths, do)
	}
	if strings.HasSuffix(file, imageEnding) {
		m, err := s.machine()
		if err != nil {
			return err
		}
		return m.Each(ctx, paths, do)
	}
	r, err := s.open(ctx)
	if err != nil {
		return err
	}
	defer r.Close()
	for _, name := range paths {
		file, rest := split(name)
		from, err := archiveAt(ctx, r, file, rest)
		if err != nil {
			return err
		}
		err = each(ctx, from, func(name string, h *tar.Header, content io.Reader) error {
			if h.Typeflag == tar.TypeLink {
				h.Linkname = path.Join(file, h.Linkname)
			}
			return do(path.Join("/", file, name), h, content)
		})
		if errors.Is(err, errEnough) {
			return nil
		}
		if err != nil {
			return fmt.Errorf("%s: %w", file, err)
		}
	}
	return nil
}
