package backend

import (
	"context"
	"fmt"
	"sync"
	"time"

	"etcpve/agents/storage/datastore"
	"etcpve/agents/storage/datastore/blob"
	"etcpve/agents/storage/datastore/index"
)

// A Builder collects the entries of a new index, and checks that they fit together.
type Builder struct {
	name  string
	grows bool // an image of unknown size

	mu    sync.Mutex // guards index
	index *index.Index
}

// NewBuilder begins an index of a session. The arguments are those of Session.Index.
func NewBuilder(ctx context.Context, w datastore.Session, name string, size int64, reuse *datastore.Digest) (*Builder, error) {
	if err := CheckIndexName(name); err != nil {
		return nil, err
	}
	b := &Builder{name: name, index: index.NewDynamic()}
	switch {
	case datastore.ValidFile(name, ".didx"):
		return b, nil
	case size == datastore.UnknownSize && reuse == nil:
		b.grows, size = true, 0
	case size < 0:
		return nil, fmt.Errorf("%s: the backup client announced the invalid size of %d bytes", name, size)
	}
	b.index = index.NewFixed(size)
	if reuse == nil {
		return b, nil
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
	b.index, err = before.Clone()
	return b, err
}

// Add fills in chunks.
func (b *Builder) Add(_ context.Context, entries []datastore.Entry) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, e := range entries {
		if !b.index.Fixed() {
			if e.Offset != b.index.Size() || e.Size <= 0 || e.Size > blob.MaxSize {
				return fmt.Errorf("%s: cannot add %d bytes at offset %d, the index ends at offset %d", b.name, e.Size, e.Offset, b.index.Size())
			}
			if err := b.index.Append(e.Size, e.Digest); err != nil {
				return err
			}
			continue
		}
		if b.grows && e.Offset%b.index.ChunkSize() == 0 {
			b.index.Grow(e.Offset + int64(e.Size))
		}
		n := int(e.Offset / b.index.ChunkSize())
		if e.Offset < 0 || n >= b.index.Len() || b.index.Bounds(n).Start != e.Offset || b.index.Bounds(n).Size() != e.Size {
			return fmt.Errorf("%s: there is no chunk of %d bytes at offset %d", b.name, e.Size, e.Offset)
		}
		if err := b.index.Set(n, e.Digest); err != nil {
			return err
		}
	}
	return nil
}

// Seal returns the finished index, if it has the size and the checksum that the writer expects.
func (b *Builder) Seal(size int64, checksum datastore.Digest) (*index.Index, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	sum, err := b.index.Seal(time.Now())
	if err != nil {
		return nil, err
	}
	if size != b.index.Size() || checksum != sum {
		return nil, fmt.Errorf("%s: received %d bytes with the checksum %s, but the client announced %d bytes with %s", b.name, b.index.Size(), sum, size, checksum)
	}
	return b.index, nil
}
