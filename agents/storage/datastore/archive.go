package datastore

import (
	"context"
	"fmt"

	"etcpve/agents/storage/datastore/chunker"
	"etcpve/agents/storage/datastore/index"
)

// An Archive is a stream that is being written, cut by its content. One goroutine writes
// it; chunks are packed and sent by others meanwhile.
type Archive struct {
	backup     *Backup
	ctx        context.Context
	name       string // with its ending
	index      *index.Index
	before     *index.Index // the last snapshot's, or nil
	size       int64        // of what was written
	taken      int          // the chunk of that one that was taken over last, -1 if something came behind it
	cutter     *chunker.Chunker
	buffer     []byte  // the chunk that has no end yet
	hole       int     // zeros that the chunk begins with, while it has nothing else and the buffer is empty
	holeDigest *Digest // of a longest chunk of zeros, once one was sent
	queue      []chan packed
	err        error // ends everything
	entries
}

type packed struct {
	size   int
	digest Digest
	err    error
}

// Archive begins a stream, such as root.pxar. It belongs to the snapshot once it was
// closed without an error. The context is that of all its writes.
func (b *Backup) Archive(ctx context.Context, name string) (*Archive, error) {
	a := &Archive{backup: b, ctx: ctx, name: name + ".didx", index: index.NewDynamic(), taken: -1, cutter: chunker.New(chunker.Average)}
	if a.before = b.before(ctx, a.name); a.before != nil {
		if err := b.known.AddAll(a.before); err != nil {
			return nil, fmt.Errorf("%s: %w", name, err)
		}
	}
	to, err := b.session.Index(ctx, a.name, 0, nil)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	a.to = to
	return a, nil
}

// Write takes the next bytes of the stream.
func (a *Archive) Write(p []byte) (int, error) {
	if a.err != nil {
		return 0, a.err
	}
	a.size, a.taken = a.size+int64(len(p)), -1
	if len(a.buffer) == 0 && allZero(p) {
		a.err = a.extendHole(len(p))
		return len(p), a.err
	}
	a.endHole()
	a.buffer = append(a.buffer, p...)
	for end := a.cutter.End(a.buffer); end > 0; end = a.cutter.End(a.buffer) {
		rest := a.buffer[end:]
		if a.err = a.send(a.buffer[:end]); a.err != nil {
			return 0, a.err
		}
		if allZero(rest) {
			a.buffer, a.err = nil, a.extendHole(len(rest))
			return len(p), a.err
		}
		a.buffer = append(make([]byte, 0, max(chunker.Average, len(rest))), rest...)
	}
	return len(p), nil
}

// send has a chunk packed while the next is gathered. Chunks are listed in their order.
func (a *Archive) send(content []byte) error {
	done, err := a.enqueue()
	if err != nil {
		return err
	}
	go func() {
		digest := a.backup.digests(content)[0]
		err := a.backup.store(a.ctx, a.to, content, digest, false)
		done <- packed{len(content), digest, err}
	}()
	return nil
}

// maxPending bounds the bytes of a stream that are in memory, as its chunks may have 16 MiB each.
const maxPending = 32 << 20

// enqueue makes room in the queue for the next chunk.
func (a *Archive) enqueue() (chan<- packed, error) {
	for len(a.queue) >= Workers() || len(a.queue) > 0 && a.size-a.index.Size() > maxPending {
		if err := a.list(); err != nil {
			return nil, err
		}
	}
	done := make(chan packed, 1)
	a.queue = append(a.queue, done)
	return done, nil
}

// list waits for the first chunk in the queue.
func (a *Archive) list() error {
	p := <-a.queue[0]
	a.queue = a.queue[1:]
	if p.err != nil {
		return fmt.Errorf("%s: at %d: %w", a.name, a.index.Size(), p.err)
	}
	start := a.index.Size()
	if err := a.index.Append(p.size, p.digest); err != nil {
		return err
	}
	return a.add(a.ctx, Entry{start, p.size, p.digest})
}

// Close ends the stream, and returns its first error.
func (a *Archive) Close() error {
	if a.endHole(); a.err == nil && len(a.buffer) > 0 {
		a.err = a.send(a.buffer)
		a.buffer = nil
	}
	for len(a.queue) > 0 {
		if err := a.list(); a.err == nil {
			a.err = err
		}
	}
	if a.err != nil {
		return a.err
	}
	_, a.err = a.backup.close(a.ctx, a.name, a.index, &a.entries)
	return a.err
}
