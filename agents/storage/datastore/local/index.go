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
	"time"

	"golang.org/x/sys/unix"

	"etcpve/agents/storage/datastore"
	"etcpve/agents/storage/datastore/blob"
	"etcpve/agents/storage/datastore/index"
)

// indexFiles keeps the files of a snapshot's indexes open while they are read.
type indexFiles struct {
	mu    sync.Mutex // guards files
	files map[string]*os.File
}

func (o *indexFiles) open(dir, name string) (*index.Index, error) {
	if !datastore.ValidFile(name, ".fidx", ".didx") {
		return nil, fmt.Errorf("%q is not a valid name for a backup's disk or archive index", name)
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
	session *session
	name    string
	grows   bool // an image of unknown size

	mu    sync.Mutex // guards index
	index *index.Index
}

// Index begins an index.
func (w *session) Index(ctx context.Context, name string, size int64, reuse *datastore.Digest) (datastore.Index, error) {
	i := &indexing{session: w, name: name, index: index.NewDynamic()}
	switch {
	case datastore.ValidFile(name, ".didx"):
		return i, nil
	case !datastore.ValidFile(name, ".fidx"):
		return nil, fmt.Errorf("%q is not a valid name for a backup's disk or archive index", name)
	case size == datastore.UnknownSize && reuse == nil:
		i.grows, size = true, 0
	case size < 0:
		return nil, fmt.Errorf("%s: the backup client announced the invalid size of %d bytes", name, size)
	}
	i.index = index.NewFixed(size)
	if reuse == nil {
		return i, nil
	}
	before, err := w.PreviousIndex(ctx, name)
	if err != nil {
		return nil, fmt.Errorf("%s: index of the previous snapshot: %w", name, err)
	}
	sum, err := before.Sum()
	if err != nil {
		return nil, err
	}
	if sum != *reuse || before.Size() != size {
		return nil, fmt.Errorf("%s: cannot back up incrementally: the previous backup has another size, %d bytes", name, before.Size())
	}
	i.index, err = before.Clone()
	return i, err
}

// Chunk stores a chunk unless it is there.
func (i *indexing) Chunk(_ context.Context, digest datastore.Digest, _ int, encoded []byte) error {
	return i.session.store.insert(digest, encoded)
}

// Add fills in chunks.
func (i *indexing) Add(_ context.Context, entries []datastore.Entry) error {
	i.mu.Lock()
	defer i.mu.Unlock()
	for _, e := range entries {
		if !i.index.Fixed() {
			if e.Offset != i.index.Size() || e.Size <= 0 || e.Size > blob.MaxSize {
				return fmt.Errorf("%s: cannot add %d bytes at offset %d, the index ends at offset %d", i.name, e.Size, e.Offset, i.index.Size())
			}
			if err := i.index.Append(e.Size, e.Digest); err != nil {
				return err
			}
			continue
		}
		if i.grows && e.Offset%i.index.ChunkSize() == 0 {
			i.index.Grow(e.Offset + int64(e.Size))
		}
		n := int(e.Offset / i.index.ChunkSize())
		if e.Offset < 0 || n >= i.index.Len() || i.index.Bounds(n).Start != e.Offset || i.index.Bounds(n).Size() != e.Size {
			return fmt.Errorf("%s: there is no chunk of %d bytes at offset %d", i.name, e.Size, e.Offset)
		}
		if err := i.index.Set(n, e.Digest); err != nil {
			return err
		}
	}
	return nil
}

// Close writes the index.
func (i *indexing) Close(_ context.Context, size int64, checksum datastore.Digest) error {
	i.mu.Lock()
	defer i.mu.Unlock()
	sum, err := i.index.Seal(time.Now())
	if err != nil {
		return err
	}
	if size != i.index.Size() || checksum != sum {
		return fmt.Errorf("%s: received %d bytes with the checksum %s, but the client announced %d bytes with %s", i.name, i.index.Size(), sum, size, checksum)
	}
	return writeFrom(filepath.Join(i.session.dir, i.name), i.index.Stored())
}

// insert keeps a chunk. One that is there is marked as used; if it was damaged by a crash,
// it is replaced.
//
// Nobody without the key can check the digest of an encrypted chunk, so a client may claim
// any. Such a chunk never stands in for a plain one: its sender could otherwise read the plain
// chunk of another user, or spoil the backups that need it later.
func (s Store) insert(digest datastore.Digest, encoded []byte) error {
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
	if err = publish(path, uncached(encoded)); errors.Is(err, fs.ErrNotExist) {
		if err = makeDir(filepath.Dir(path)); err == nil {
			err = publish(path, uncached(encoded))
		}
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

// touch says that a chunk is used. Garbage collection goes by the time of the last access,
// which no file system takes from reads alone.
func touch(path string) error {
	return unix.UtimesNanoAt(unix.AT_FDCWD, path, []unix.Timespec{{Nsec: unix.UTIME_NOW}, {Nsec: unix.UTIME_OMIT}}, unix.AT_SYMLINK_NOFOLLOW)
}
