package datastore

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"iter"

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
		if sum, _ := b.Last(ctx, name); since != nil && *since == sum && before.Size() == size {
			clone, err := before.Clone()
			if err != nil {
				return nil, fmt.Errorf("%s: %w", name, err)
			}
			i.index, i.based, reuse = clone, true, &sum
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
	if size := i.index.Bounds(n).Size(); len(content) != size {
		return fmt.Errorf("%s: chunk %d has %d bytes, expected %d", i.name, n, len(content), size)
	}
	return i.store(ctx, n, content, i.backup.digests(content)[0])
}

func (i *Image) store(ctx context.Context, n int, content []byte, digest Digest) (err error) {
	start := i.index.Bounds(n).Start
	defer func() {
		if err != nil {
			err = fmt.Errorf("%s: at %d: %w", i.name, start, err)
		}
	}()
	var before index.Chunk
	if i.before != nil && n < i.before.Len() {
		if before, err = i.before.Chunk(n); err != nil {
			return err
		}
	}
	unchanged := digest == before.Digest
	if err := i.backup.store(ctx, i.to, content, digest, unchanged); err != nil || i.based && unchanged {
		return err
	}
	if err := i.index.Set(n, digest); err != nil {
		return err
	}
	return i.add(ctx, Entry{start, len(content), digest})
}

// Hole stores zeros as the nth chunk.
func (i *Image) Hole(ctx context.Context, n int) error {
	return i.Write(ctx, n, zeros[:i.index.Bounds(n).Size()])
}

// Copy writes chunks of a disk, read and packed by several goroutines.
func (i *Image) Copy(ctx context.Context, from io.ReaderAt, chunks iter.Seq[int], workers int) error {
	p, err := i.Pipeline(ctx, workers)
	if err != nil {
		return err
	}
	for n := range chunks {
		if err = p.Add(n, from, i.index.Bounds(n).Start); err != nil {
			break
		}
	}
	return cmp.Or(p.Close(), err)
}

// Close ends the disk. The checksum is what the next backup may begin with.
func (i *Image) Close(ctx context.Context) (Digest, error) {
	err := i.index.Each(func(c index.Chunk) error {
		if c.Digest == (Digest{}) {
			return fmt.Errorf("the backup is incomplete: chunk %d of the disk image was not written", c.N)
		}
		return nil
	})
	if err != nil {
		return Digest{}, fmt.Errorf("%s: %w", i.name, err)
	}
	return i.backup.close(ctx, i.name, i.index, &i.entries)
}

// close ends an index, and lists it.
func (b *Backup) close(ctx context.Context, name string, i *index.Index, e *entries) (Digest, error) {
	sum, err := i.Sum()
	if err = cmp.Or(err, e.flush(ctx)); err == nil {
		err = e.to.Close(ctx, i.Size(), sum)
	}
	if err != nil {
		return sum, fmt.Errorf("%s: %w", name, err)
	}
	b.add(manifest.File{Name: name, Crypt: b.mode(), Size: i.Size(), Sum: sum.String()})
	return sum, nil
}
