package local

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"etcpve/agents/storage/datastore"
	"etcpve/agents/storage/datastore/backend"
	"etcpve/agents/storage/datastore/index"
	"etcpve/agents/storage/datastore/manifest"
)

// A session writes a snapshot.
type session struct {
	store    Store
	dir      string
	previous string     // directory of the group's last snapshot, "" if there is none of use
	locks    []*os.File // the group's, the snapshot's, that of the one before, the store's
	manifest []byte     // kept back until the end
	indexes  indexFiles // of the last snapshot
	added    additions
	ended    bool

	baseName  datastore.Snapshot // the last snapshot
	confirmed sync.Map           // the names of its indexes whose chunks are all there
}

// Begin makes a snapshot, and removes what was left in its group by a crash.
func (s Store) Begin(_ context.Context, n datastore.Snapshot) (datastore.Session, error) {
	return s.newSession(n, false)
}

// BeginOlder is Begin for a snapshot that need not be the newest of its group.
func (s Store) BeginOlder(_ context.Context, n datastore.Snapshot) (datastore.Session, error) {
	return s.newSession(n, true)
}

func (s Store) newSession(n datastore.Snapshot, mayBeOlder bool) (datastore.Session, error) {
	dir, err := s.path(n)
	if err != nil {
		return nil, err
	}
	w := &session{store: s, dir: dir}
	if err := w.begin(n, mayBeOlder); err != nil {
		w.release()
		return nil, fmt.Errorf("%s: %w", n, err)
	}
	return w, nil
}

func (w *session) begin(n datastore.Snapshot, mayBeOlder bool) error {
	group := filepath.Dir(w.dir)
	if err := w.store.makeGroup(group); err != nil {
		return err
	}
	if err := w.lock(group, unix.LOCK_EX); err != nil {
		return err
	}
	if err := w.store.claimGroup(group); err != nil {
		return err
	}
	last, err := clean(group)
	if err != nil {
		return err
	}
	if err := backend.CheckNewest(filepath.Base(w.dir), last); err != nil && !mayBeOlder {
		return err
	}
	if last != "" {
		w.baseName = n
		w.baseName.Time, _ = time.Parse(time.RFC3339, last) // clean has parsed it
		if err := w.base(filepath.Join(group, last)); err != nil {
			return err
		}
	}
	process, err := w.store.writing()
	if err != nil {
		return err
	}
	w.locks = append(w.locks, process)
	if err := os.Mkdir(w.dir, dirMode); err != nil {
		return err
	}
	return errors.Join(give(w.dir), w.lock(w.dir, unix.LOCK_EX))
}

func (w *session) lock(dir string, how int) error {
	f, err := lock(dir, how)
	if err == nil {
		w.locks = append(w.locks, f)
	}
	return err
}

func (w *session) release() {
	w.indexes.close()
	for _, f := range w.locks {
		f.Close()
	}
	w.locks = nil
}

// base keeps the last snapshot from being removed, if the new one may share its chunks.
func (w *session) base(dir string) error {
	if encoded, err := readFile(dir, manifest.Name); err != nil || !backend.IsUsableBase(encoded) {
		return nil // then nothing is shared
	}
	w.previous = dir
	return w.lock(dir, unix.LOCK_SH)
}

// clean removes unfinished snapshots of a group, whose lock the caller has, and returns the
// name of the last finished one.
func clean(group string) (last string, err error) {
	found, err := os.ReadDir(group)
	if err != nil {
		return "", err
	}
	for _, e := range found {
		if _, err := time.Parse(time.RFC3339, e.Name()); err != nil {
			continue
		}
		dir := filepath.Join(group, e.Name())
		if _, err := os.Stat(filepath.Join(dir, manifest.Name)); err == nil {
			last = e.Name() // they are sorted
		} else if err := removeUnused(dir); err != nil {
			return "", err
		}
	}
	return last, nil
}

// removeUnused removes a snapshot that nobody reads or writes. It is off the lists first,
// so that none shows a part of it.
func removeUnused(dir string) error {
	f, err := lock(dir, unix.LOCK_EX)
	if err != nil {
		return err
	}
	defer f.Close()
	if err := os.Remove(filepath.Join(dir, manifest.Name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return os.RemoveAll(dir)
}

// Previous returns a blob of the last snapshot.
func (w *session) Previous(_ context.Context, name string) ([]byte, error) {
	if w.previous == "" {
		return nil, fs.ErrNotExist
	}
	return readFile(w.previous, name)
}

// PreviousIndex returns an index of the last snapshot. If one of its chunks is gone, that snapshot is marked
// as damaged, and the index counts as missing: the new backup then stores all data that the datastore lacks.
func (w *session) PreviousIndex(ctx context.Context, name string) (*index.Index, error) {
	if w.previous == "" {
		return nil, fs.ErrNotExist
	}
	i, err := w.indexes.open(w.previous, name)
	if _, isConfirmed := w.confirmed.Load(name); err != nil || isConfirmed {
		return i, err
	}
	if err = w.store.confirmChunks(ctx, i); datastore.Lost(err) {
		err = errors.Join(err, backend.MarkDamaged(ctx, w.store.amend, w.baseName))
	}
	if err != nil {
		return nil, err
	}
	w.confirmed.Store(name, true)
	return i, nil
}

// Blob stores a small file. The manifest comes last, whenever it is given.
func (w *session) Blob(_ context.Context, name string, encoded []byte) error {
	if err := backend.CheckBlob(name, len(encoded)); err != nil {
		return err
	}
	if name == manifest.Name {
		w.manifest = encoded
		return nil
	}
	return write(filepath.Join(w.dir, name), encoded)
}

// Finish has the disk keep everything, and then lists the snapshot.
func (w *session) Finish(context.Context) error {
	if w.ended {
		return errors.New("the backup client sent more data after its backup had ended")
	}
	if w.manifest == nil {
		return errors.New("the backup snapshot has no manifest (index.json.blob)")
	}
	if err := flush(w.dir, unix.Syncfs); err != nil {
		return err
	}
	if err := write(filepath.Join(w.dir, manifest.Name), w.manifest, (*os.File).Sync); err != nil {
		return err
	}
	w.ended = true
	w.release()
	return flush(w.dir, unix.Fsync)
}

// Abort removes the snapshot unless it is finished. Its chunks stay for the next attempt, or until
// they are garbage, unless they have filled the datastore.
func (w *session) Abort(ctx context.Context) error {
	if w.added.hasLackedSpace.Load() {
		return w.Discard(ctx)
	}
	return w.removeSnapshot()
}

// Discard is Abort, but always frees the space of the chunks that only this snapshot has used.
func (w *session) Discard(ctx context.Context) error {
	if w.ended {
		return nil
	}
	if err := w.removeSnapshot(); err != nil {
		return err
	}
	if err := w.store.removeAdded(ctx, &w.added); err != nil {
		return fmt.Errorf("the chunks of the failed backup stay until a garbage collection: %w", err)
	}
	return nil
}

func (w *session) removeSnapshot() error {
	if w.ended {
		return nil
	}
	w.ended = true
	err := os.RemoveAll(w.dir)
	w.release()
	return err
}
