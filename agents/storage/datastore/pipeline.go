package datastore

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"etcpve/agents/storage/datastore/index"
	"etcpve/agents/storage/datastore/multisha"
)

// A Pipeline reads, hashes and stores the chunks of an image at the same time. Chunks are hashed
// in groups of multisha.Lanes. One goroutine calls Add, and then Close.
type Pipeline struct {
	image   *Image
	ctx     context.Context // ends with the first error
	running *errgroup.Group
	memory  []byte        // of all buffers
	free    chan []byte   // buffers
	storing chan struct{} // has a place for each worker
	next    *chunkGroup   // is being gathered
	release func()        // the spare processors
}

type chunkGroup struct {
	numbers  []int
	contents [][]byte
	reading  errgroup.Group
}

// Pipeline returns a pipeline that stores a number of chunks at a time.
func (i *Image) Pipeline(ctx context.Context, workers int) (*Pipeline, error) {
	buffers := multisha.Lanes() + workers + 1 // one is read while a group waits for workers
	// On the heap, the garbage collector would let as much garbage gather beside the buffers.
	memory, err := unix.Mmap(-1, 0, buffers*index.ChunkSize, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_PRIVATE|unix.MAP_ANONYMOUS)
	if err != nil {
		return nil, fmt.Errorf("%s: buffers: %w", i.name, err)
	}
	_ = unix.Madvise(memory, unix.MADV_HUGEPAGE) // a hint, which saves page faults
	p := &Pipeline{image: i, memory: memory, free: make(chan []byte, buffers), storing: make(chan struct{}, workers), next: new(chunkGroup)}
	p.release = spareProcessors()
	p.running, p.ctx = errgroup.WithContext(ctx)
	p.running.Go(func() error {
		_ = unix.Madvise(memory, unix.MADV_POPULATE_WRITE) // while the first chunks come; else page faults do it
		return nil
	})
	for buffer := range slices.Chunk(memory, index.ChunkSize) {
		p.free <- buffer
	}
	return p, nil
}

// Add has the nth chunk read from an offset, and stored. It waits for a free buffer only.
func (p *Pipeline) Add(n int, from io.ReaderAt, offset int64) error {
	place := p.image.index.Bounds(n)
	var content []byte
	select {
	case buffer := <-p.free:
		content = buffer[:place.Size()]
	case <-p.ctx.Done():
		return context.Cause(p.ctx)
	}
	g := p.next
	g.numbers, g.contents = append(g.numbers, n), append(g.contents, content)
	g.reading.Go(func() error {
		if got, err := from.ReadAt(content, offset); got < len(content) {
			return fmt.Errorf("%s: read at %d: %w", p.image.name, place.Start, err)
		}
		return nil
	})
	if len(g.numbers) == multisha.Lanes() {
		p.flush()
	}
	return nil
}

// flush has the gathered chunks hashed and stored once they are read.
func (p *Pipeline) flush() {
	g := p.next
	p.next = new(chunkGroup)
	p.running.Go(func() error {
		if err := cmp.Or(g.reading.Wait(), p.ctx.Err()); err != nil {
			return err
		}
		for k, digest := range p.image.backup.digests(g.contents...) {
			p.storing <- struct{}{}
			p.running.Go(func() error {
				defer func() { <-p.storing; p.free <- g.contents[k] }()
				return p.image.store(p.ctx, g.numbers[k], g.contents[k], digest)
			})
		}
		return nil
	})
}

// Close waits for all chunks, and returns the first error.
func (p *Pipeline) Close() error {
	defer p.release()
	p.flush()
	return cmp.Or(p.running.Wait(), unix.Munmap(p.memory))
}
