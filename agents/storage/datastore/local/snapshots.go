package local

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"etcpve/agents/kit/host"
	"etcpve/agents/storage/datastore"
	"etcpve/agents/storage/datastore/backend"
	"etcpve/agents/storage/datastore/index"
	"etcpve/agents/storage/datastore/manifest"
)

// Snapshots returns the finished ones of a namespace.
func (s Store) Snapshots(ctx context.Context, namespace, id string) (all []datastore.Info, err error) {
	dir, err := s.namespace(namespace)
	if err != nil {
		return nil, err
	}
	if id != "" && !datastore.ValidID(id) {
		return nil, fmt.Errorf("%q is not a valid backup group ID", id)
	}
	found, err := filepath.Glob(filepath.Join(quote(dir), "[^.]*", cmp.Or(id, "*"), "*T*Z"))
	if err != nil {
		return nil, err
	}
	owners := map[string]string{}
	for _, path := range found {
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		group := filepath.Dir(path)
		n, err := datastore.ParseSnapshot(filepath.Base(filepath.Dir(group)) + "/" + filepath.Base(group) + "/" + filepath.Base(path))
		if err != nil {
			continue // somebody else's files
		}
		if _, ok := owners[group]; !ok {
			owners[group], _ = ownerOf(group) // then it is nobody's
		}
		n.Namespace = namespace
		info := datastore.Info{Snapshot: n, Owner: owners[group]}
		if describe(path, &info) {
			all = append(all, info)
		}
	}
	return all, nil
}

// quote keeps the signs of a path that mean something in a pattern.
func quote(path string) string {
	return strings.NewReplacer(`\`, `\\`, `*`, `\*`, `?`, `\?`, `[`, `\[`).Replace(path)
}

// describe fills in what a snapshot says of itself, and reports whether it has a manifest.
func describe(dir string, info *datastore.Info) bool {
	info.Protected = isProtected(dir)
	encoded, err := readFile(dir, manifest.Name)
	backend.Describe(info, encoded)
	return !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, unix.ENOTDIR)
}

func isProtected(dir string) bool {
	_, err := os.Lstat(filepath.Join(dir, backend.ProtectedFile))
	return err == nil
}

func readFile(dir, name string) ([]byte, error) {
	if !datastore.ValidFile(name, ".blob") {
		return nil, fmt.Errorf("%q is not a valid file name in a snapshot", name)
	}
	return os.ReadFile(filepath.Join(dir, name))
}

// finished returns the directory of a snapshot that is listed.
func (s Store) finished(n datastore.Snapshot) (string, error) {
	dir, err := s.path(n)
	if err != nil {
		return "", err
	}
	if _, err := os.Stat(filepath.Join(dir, manifest.Name)); err != nil {
		return "", fmt.Errorf("snapshot %s: %w", n, errors.Unwrap(err))
	}
	return dir, nil
}

// Forget removes a snapshot. What only it had is garbage from now on.
func (s Store) Forget(_ context.Context, n datastore.Snapshot) error {
	dir, err := s.finished(n)
	if err != nil {
		return err
	}
	if isProtected(dir) {
		return fmt.Errorf("snapshot %s is protected", n)
	}
	if err := removeUnused(dir); err != nil {
		return fmt.Errorf("snapshot %s: %w", n, err)
	}
	return nil
}

// Protect keeps a snapshot from being removed.
func (s Store) Protect(_ context.Context, n datastore.Snapshot, protected bool) error {
	dir, err := s.finished(n)
	if err != nil {
		return err
	}
	if protected {
		return write(filepath.Join(dir, backend.ProtectedFile), nil)
	}
	if err := os.Remove(filepath.Join(dir, backend.ProtectedFile)); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// SetNotes replaces the notes of a snapshot.
func (s Store) SetNotes(ctx context.Context, n datastore.Snapshot, notes string) error {
	if notes == "" {
		return s.amend(ctx, n, "notes", nil)
	}
	return s.amend(ctx, n, "notes", notes)
}

// editWait is how long to wait for somebody else who changes a manifest.
const editWait = 5 * time.Second

// amend changes a value of the manifest that its signature does not cover.
func (s Store) amend(ctx context.Context, n datastore.Snapshot, key string, value any) error {
	dir, err := s.finished(n)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, editWait)
	defer cancel()
	release, err := host.Flock(ctx, filepath.Join(dir, ".index.json.lck"))
	if err != nil {
		return err
	}
	defer release()
	encoded, err := readFile(dir, manifest.Name)
	if err == nil {
		encoded, err = backend.AmendManifest(encoded, key, value)
	}
	if err != nil {
		return fmt.Errorf("snapshot %s: %w", n, err)
	}
	return write(filepath.Join(dir, manifest.Name), encoded, (*os.File).Sync)
}

// Log adds the log of a snapshot, once.
func (s Store) Log(_ context.Context, n datastore.Snapshot, encoded []byte) error {
	dir, err := s.finished(n)
	if err != nil {
		return err
	}
	if _, err := os.Lstat(filepath.Join(dir, backend.LogFile)); err == nil {
		return fmt.Errorf("backup %s already has a log, which cannot be replaced", n)
	}
	return write(filepath.Join(dir, backend.LogFile), encoded)
}

// A source reads a snapshot, which stays as long as it is open.
type source struct {
	store   Store
	dir     string
	lock    *os.File
	indexes *indexFiles
}

// Open opens a snapshot.
func (s Store) Open(_ context.Context, n datastore.Snapshot) (datastore.Source, error) {
	dir, err := s.finished(n)
	if err != nil {
		return nil, err
	}
	f, err := lock(dir, unix.LOCK_SH)
	if err != nil {
		return nil, fmt.Errorf("snapshot %s: %w", n, err)
	}
	return source{s, dir, f, new(indexFiles)}, nil
}

func (r source) File(_ context.Context, name string) ([]byte, error) { return readFile(r.dir, name) }

func (r source) Chunk(_ context.Context, digest datastore.Digest) ([]byte, error) {
	return os.ReadFile(r.store.chunk(digest))
}

func (r source) Index(_ context.Context, name string) (*index.Index, error) {
	return r.indexes.open(r.dir, name)
}

// Unlock is Close, because reading a chunk needs nothing that is open.
func (r source) Unlock() error { return r.Close() }

func (r source) Close() error {
	r.indexes.close()
	if err := r.lock.Close(); !errors.Is(err, os.ErrClosed) {
		return err
	}
	return nil
}
