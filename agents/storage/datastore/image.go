package datastore

import (
	"context"
	"fmt"
	"io"
	"iter"

	"golang.org/x/sync/errgroup"

	"etcpve/agents/storage/datastore/index"
	"etcpve/agents/storage/datastore/manifest"
)

// An Image is a disk that is being written, in chunks of index.ChunkSize, each once and
// in any order, by several goroutines if they like.
type Image struct {
	backup *Backup
	name   string // with its ending
	index  *index.Index
	before *index.Index // the last snapshot's, or nil
	based  bool         // on that one: what is not written stays
	entries
}

// Image begins a disk, such as drive-scsi0.img. With since, only the chunks that differ
// from those of the index with that checksum are going to be written, if it is the last
// snapshot's: Based says so.
func (b *Backup) Image(ctx context.Context, name string, size int64, since *Digest) (*Image, error) {
	i := &Image{backup: b, name: name + ".fidx", index: index.NewFixed(size)}
	var reuse *Digest
	if before := b.before(ctx, i.name); before != nil && before.Fixed() && before.ChunkSize() == index.ChunkSize {
		i.before = before
		if sum := before.Sum(); since != nil && *since == sum && before.Size() == size {
			i.based, reuse = true, &sum
			for n := range before.Len() {
				i.index.Set(n, before.Chunk(n).Digest)
			}
		}
	}
	to, err := b.session.Index(ctx, i.name, size, reuse)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	i.to = to
	return i, nil
}

// Based reports whether only what changed is to be written.
func (i *Image) Based() bool { return i.based }

// Len returns the number of chunks.
func (i *Image) Len() int { return i.index.Len() }

// Write stores the nth chunk.
func (i *Image) Write(ctx context.Context, n int, content []byte) error {
	place := i.index.Chunk(n)
	if len(content) != place.Size() {
		return fmt.Errorf("%s: chunk %d has %d bytes, not %d", i.name, n, len(content), place.Size())
	}
	var before Digest
	if i.before != nil && n < i.before.Len() {
		before = i.before.Chunk(n).Digest
	}
	digest, err := i.backup.store(ctx, i.to, content, before)
	if err == nil && !(i.based && digest == before) {
		i.index.Set(n, digest)
		err = i.add(ctx, Entry{place.Start, place.Size(), digest})
	}
	if err != nil {
		return fmt.Errorf("%s: at %d: %w", i.name, place.Start, err)
	}
	return nil
}

// Hole stores zeros as the nth chunk.
func (i *Image) Hole(ctx context.Context, n int) error {
	return i.Write(ctx, n, zeros[:i.index.Chunk(n).Size()])
}

// Copy writes chunks of a disk, read and packed by several goroutines.
func (i *Image) Copy(ctx context.Context, from io.ReaderAt, chunks iter.Seq[int], workers int) error {
	group, ctx := errgroup.WithContext(ctx)
	todo := make(chan int)
	group.Go(func() error {
		defer close(todo)
		for n := range chunks {
			select {
			case todo <- n:
			case <-ctx.Done():
				return ctx.Err()
			}
		}
		return nil
	})
	for range workers {
		group.Go(func() error {
			content := make([]byte, index.ChunkSize)
			for n := range todo {
				place := i.index.Chunk(n)
				part := content[:place.Size()]
				if got, err := from.ReadAt(part, place.Start); got < len(part) {
					return fmt.Errorf("%s: read at %d: %w", i.name, place.Start, err)
				}
				if err := i.Write(ctx, n, part); err != nil {
					return err
				}
			}
			return nil
		})
	}
	return group.Wait()
}

// Close ends the disk. The checksum is what the next backup may begin with.
func (i *Image) Close(ctx context.Context) (Digest, error) {
	for n := range i.index.Len() {
		if i.index.Chunk(n).Digest == (Digest{}) {
			return Digest{}, fmt.Errorf("%s: chunk %d was not written", i.name, n)
		}
	}
	return i.backup.close(ctx, i.name, i.index, &i.entries)
}

// close ends an index, and lists it.
func (b *Backup) close(ctx context.Context, name string, i *index.Index, e *entries) (Digest, error) {
	sum := i.Sum()
	err := e.flush(ctx)
	if err == nil {
		err = e.to.Close(ctx, i.Size(), sum)
	}
	if err != nil {
		return sum, fmt.Errorf("%s: %w", name, err)
	}
	b.add(manifest.File{Name: name, Crypt: b.mode(), Size: i.Size(), Sum: sum.String()})
	return sum, nil
}
