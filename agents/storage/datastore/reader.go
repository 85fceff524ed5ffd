package datastore

import (
	"cmp"
	"context"
	"crypto/rsa"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"
	"strings"
	"sync"

	"etcpve/agents/storage/datastore/blob"
	"etcpve/agents/storage/datastore/index"
	"etcpve/agents/storage/datastore/manifest"
	"etcpve/agents/storage/lru"
)

// A Reader reads the files of a snapshot, by the names they were written with.
type Reader struct {
	*manifest.Manifest
	source Source
	key    *blob.Key
	cache  lru.Cache[Digest]

	prefetches sync.WaitGroup
}

// Read opens a snapshot. The key is needed if it is encrypted. Whoever calls it ends with
// Close.
func Read(ctx context.Context, store Store, s Snapshot, key *blob.Key) (*Reader, error) {
	return ReadWithRetired(ctx, store, s, key, nil)
}

// ReadWithRetired is Read for a snapshot that may have been made with an earlier key.
func ReadWithRetired(ctx context.Context, store Store, s Snapshot, key *blob.Key, retired Keys) (*Reader, error) {
	source, err := store.Open(ctx, s)
	if err != nil {
		return nil, err
	}
	r := &Reader{source: source}
	var everybody *blob.Key
	encoded, err := source.File(ctx, manifest.Name)
	if err == nil {
		encoded, err = everybody.Decode(encoded)
	}
	if err == nil {
		r.Manifest, err = manifest.Parse(encoded, nil)
	}
	if err == nil {
		r.key = cmp.Or(retired[r.Unprotected.Fingerprint], key)
		r.Manifest, err = manifest.Parse(encoded, r.key) // which checks the signature
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("%s: %w", s, err), source.Close())
	}
	return r, nil
}

// Close lets the snapshot go. Nothing of it can be read afterwards.
func (r *Reader) Close() error {
	r.prefetches.Wait()
	return r.source.Close()
}

// An Unlocker is a Source that can let its snapshot be deleted, and still return chunks.
type Unlocker interface {
	Unlock() error
}

// Unlock lets the snapshot be deleted, if its store can. Afterwards only these files can be read,
// for as long as the store has their chunks.
func (r *Reader) Unlock(files []*File) (err error) {
	source, ok := r.source.(Unlocker)
	if !ok {
		return nil
	}
	for _, f := range files {
		if f.index, err = f.index.Clone(); err != nil {
			return fmt.Errorf("%s: %w", f.name, err)
		}
	}
	return source.Unlock()
}

// find returns a file by its name without ending, and its key.
func (r *Reader) find(name string, endings ...string) (manifest.File, *blob.Key, error) {
	at := slices.IndexFunc(r.Files, func(f manifest.File) bool {
		return slices.ContainsFunc(endings, func(ending string) bool { return f.Name == strings.TrimSuffix(name, ending)+ending })
	})
	if at < 0 {
		return manifest.File{}, nil, fmt.Errorf("%s: %w", name, fs.ErrNotExist)
	}
	f, key := r.Files[at], r.key
	switch {
	case f.Crypt != manifest.Encrypt:
		key = nil
	case key == nil:
		return f, nil, fmt.Errorf("%s: the backup is encrypted with the key %.23s, but the storage has no encryption key", name, r.Unprotected.Fingerprint)
	}
	return f, key, nil
}

// Blob returns a small file, such as qemu-server.conf. The error is fs.ErrNotExist if there
// is none.
func (r *Reader) Blob(ctx context.Context, name string) ([]byte, error) {
	f, key, err := r.find(name, ".blob")
	if err != nil {
		return nil, err
	}
	data, err := r.source.File(ctx, f.Name)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	if Digest(sha256.Sum256(data)).String() != f.Sum {
		return nil, fmt.Errorf("%s: %w: its checksum does not match the manifest", name, blob.ErrDamaged)
	}
	content, err := key.Decode(data)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	return content, nil
}

// RecoverKey returns the key of a snapshot that was opened without it.
func (r *Reader) RecoverKey(ctx context.Context, master *rsa.PrivateKey) (*blob.Key, error) {
	if _, listed := r.File(sealedKey + ".blob"); !listed {
		return nil, errors.New("the backup was made without a master key, so it can only be decrypted with its own encryption key")
	}
	data, err := r.source.File(ctx, sealedKey+".blob")
	if err == nil {
		data, err = r.key.Decode(data)
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", sealedKey, err)
	}
	return blob.RecoverKey(data, master)
}

// A File is a large one: a disk, or a stream. It may be read at many places at a time.
type File struct {
	reader *Reader
	ctx    context.Context
	name   string
	key    *blob.Key
	index  *index.Index
	zero   Digest     // of a chunk of a disk without anything
	ahead  *readAhead // nil unless it is read in order
}

// Open opens a large file, such as drive-scsi0.img or root.pxar. The context is that of all
// that is read from it.
func (r *Reader) Open(ctx context.Context, name string) (*File, error) {
	f, key, err := r.find(name, ".fidx", ".didx")
	if err != nil {
		return nil, err
	}
	i, err := ReadIndex(ctx, r.source, f)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	return &File{r, ctx, name, key, i, key.Digest(zeros[:]), nil}, nil
}

// ReadIndex returns an index of a snapshot, if it is what the manifest says.
func ReadIndex(ctx context.Context, from Source, f manifest.File) (*index.Index, error) {
	i, err := from.Index(ctx, f.Name)
	if err != nil {
		return nil, err
	}
	if i.Size() != f.Size {
		return nil, fmt.Errorf("%w: it has %d bytes, but the manifest lists %d", index.ErrDamaged, i.Size(), f.Size)
	}
	return i, i.Check(f.Sum)
}

// Size returns the bytes of the file.
func (f *File) Size() int64 { return f.index.Size() }

// ReadAt reads a part. A chunk that is missing or damaged is an error that names its place;
// what is around it can be read.
func (f *File) ReadAt(p []byte, offset int64) (n int, err error) {
	if offset < 0 {
		return 0, fmt.Errorf("%s: offset %d", f.name, offset)
	}
	for n < len(p) && offset < f.Size() {
		c, err := f.index.At(offset)
		if err != nil {
			return n, fmt.Errorf("%s: %w", f.name, err)
		}
		content, err := f.chunk(c)
		if err != nil {
			return n, err
		}
		part := copy(p[n:], content[offset-c.Start:])
		n, offset = n+part, offset+int64(part)
	}
	if n < len(p) {
		return n, io.EOF
	}
	return n, nil
}

// chunk returns the content of a chunk, which is not to be changed.
func (f *File) chunk(c index.Chunk) ([]byte, error) {
	if c.Digest == f.zero && c.Size() == len(zeros) {
		return zeros[:], nil
	}
	load := f.load
	if f.ahead != nil {
		load = f.loadAndPrefetch
	}
	return f.reader.cache.Get(c.Digest, func() ([]byte, error) { return load(c) })
}

// load reads and proves a chunk.
func (f *File) load(c index.Chunk) ([]byte, error) {
	encoded, err := f.reader.source.Chunk(f.ctx, c.Digest)
	var content []byte
	if err == nil {
		content, err = f.key.Decode(encoded)
	}
	switch {
	case err != nil:
	case len(content) != c.Size():
		err = fmt.Errorf("%w: it has %d bytes", blob.ErrDamaged, len(content))
	case f.key.Digest(content) != c.Digest:
		err = fmt.Errorf("%w: its content does not match its digest", blob.ErrDamaged)
	}
	if err != nil {
		return nil, fmt.Errorf("%s/%s: %s: %d bytes at %d: chunk %s: %w", f.reader.Type, f.reader.ID, f.name, c.Size(), c.Start, c.Digest, err)
	}
	return content, nil
}

// Lost reports whether an error of reading a File is that of a chunk which is damaged or missing,
// and not that of a server which is away.
func Lost(err error) bool { return errors.Is(err, blob.ErrDamaged) || errors.Is(err, fs.ErrNotExist) }
