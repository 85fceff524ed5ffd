package local

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sync"

	"golang.org/x/sys/unix"

	"etcpve/agents/storage/datastore"
	"etcpve/agents/storage/datastore/backend"
	"etcpve/agents/storage/datastore/blob"
	"etcpve/agents/storage/datastore/index"
)

// indexFiles keeps the files of a snapshot's indexes open while they are read.
type indexFiles struct {
	mu    sync.Mutex // guards files
	files map[string]*os.File
}

func (o *indexFiles) open(dir, name string) (*index.Index, error) {
	if err := backend.CheckIndexName(name); err != nil {
		return nil, err
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.files[name] == nil {
		f, err := os.Open(filepath.Join(dir, name))
		if err != nil {
			return nil, err
		}
		if o.files == nil {
			o.files = map[string]*os.File{}
		}
		o.files[name] = f
	}
	return index.Open(o.files[name])
}

func (o *indexFiles) close() {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, f := range o.files {
		f.Close()
	}
}

// An indexing writes an index.
type indexing struct {
	*backend.Builder
	session *session
	name    string
}

// Index begins an index.
func (w *session) Index(ctx context.Context, name string, size int64, reuse *datastore.Digest) (datastore.Index, error) {
	b, err := backend.NewBuilder(ctx, w, name, size, reuse)
	if err != nil {
		return nil, err
	}
	return &indexing{b, w, name}, nil
}

// Chunk stores a chunk unless it is there.
func (i *indexing) Chunk(_ context.Context, digest datastore.Digest, _ int, encoded []byte) error {
	err := i.session.store.insert(digest, encoded, &i.session.added)
	if _, gone := os.Stat(i.session.dir); errors.Is(gone, fs.ErrNotExist) { // the chunk may lie below the mount point
		return fmt.Errorf("%s has disappeared during the backup; check that its disk or share is mounted", i.session.dir)
	}
	return err
}

// Close writes the index.
func (i *indexing) Close(_ context.Context, size int64, checksum datastore.Digest) error {
	sealed, err := i.Seal(size, checksum)
	if err != nil {
		return err
	}
	return writeFrom(filepath.Join(i.session.dir, i.name), sealed.Stored())
}

// insert keeps a chunk. One that is there is marked as used; if it was damaged by a crash,
// it is replaced.
//
// Nobody without the key can check the digest of an encrypted chunk, so a client may claim
// any. Such a chunk never stands in for a plain one: its sender could otherwise read the plain
// chunk of another user, or spoil the backups that need it later.
func (s Store) insert(digest datastore.Digest, encoded []byte, added *additions) error {
	path := s.chunk(digest)
	found, err := os.ReadFile(path) // after a power cut, a file may have its size and not its content
	if err == nil && (bytes.Equal(found, encoded) || blob.Check(found, digest, 0) == nil) {
		switch {
		case blob.Sealed(found) == blob.Sealed(encoded):
			if err = touch(path); err == nil {
				return nil
			}
		case blob.Sealed(encoded):
			return fmt.Errorf("chunk %s is encrypted, but the datastore has an unencrypted chunk with this digest", digest)
		}
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	isNew := errors.Is(err, fs.ErrNotExist)
	release, err := added.claimSpace(s.dir, len(encoded))
	defer release()
	if err != nil {
		return err
	}
	if err = publish(path, uncached(encoded)); errors.Is(err, fs.ErrNotExist) {
		if err = makeDir(filepath.Dir(path)); err == nil {
			err = publish(path, uncached(encoded))
		}
	}
	if err == nil && isNew {
		added.note(digest, path)
	}
	return err
}

// Has reports whether a chunk is there and sound, and marks it as used.
func (s Store) Has(_ context.Context, digest datastore.Digest, encrypted bool) (bool, error) {
	data, err := os.ReadFile(s.chunk(digest))
	if err != nil || blob.Sealed(data) != encrypted || blob.Check(data, digest, 0) != nil {
		return false, nil
	}
	return true, touch(s.chunk(digest))
}

// lookupsAtOnce hides the round trips of a network file system.
const lookupsAtOnce = 16

// confirmChunks fails with fs.ErrNotExist if the file of a chunk is missing or empty. It reads none.
func (s Store) confirmChunks(ctx context.Context, i *index.Index) error {
	var seen index.Known
	return backend.ForNewChunks(ctx, i, &seen, lookupsAtOnce, func(_ context.Context, digest datastore.Digest) error {
		info, err := os.Stat(s.chunk(digest))
		if err == nil && info.Size() == 0 {
			err = fmt.Errorf("chunk %s is empty: %w", digest, fs.ErrNotExist)
		}
		return err
	})
}

// PutChunk stores a chunk that a finished snapshot has lost.
func (s Store) PutChunk(_ context.Context, digest datastore.Digest, encoded []byte) error {
	return s.insert(digest, encoded, new(additions))
}

// touch says that a chunk is used. Garbage collection goes by the time of the last access,
// which no file system takes from reads alone.
func touch(path string) error {
	return unix.UtimesNanoAt(unix.AT_FDCWD, path, []unix.Timespec{{Nsec: unix.UTIME_NOW}, {Nsec: unix.UTIME_OMIT}}, unix.AT_SYMLINK_NOFOLLOW)
}
