package dump

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"

	"etcpve/agents/qemu/archive/blockserver"
	"etcpve/agents/qemu/machine/cmdline"
	"etcpve/agents/storage/datastore"
	"etcpve/agents/storage/datastore/index"
)

// push has QEMU write a disk to the agent. That is for disks with an iothread: QEMU 7.2 aborts
// when a client leaves the NBD export of one.
func (w *work) push(ctx context.Context, image *datastore.Image, d disk, workers int, p *progress) error {
	pipeline, err := image.Pipeline(ctx, workers)
	if err != nil {
		return err
	}
	a := &assembler{ctx: ctx, pipeline: pipeline, image: image, size: d.Size, unread: d.unread, partial: map[int]*partial{}}
	server := &blockserver.Server{Disks: map[string]blockserver.Disk{cmdline.NodeName(d.Key): {
		Size:  d.Size,
		Write: func(data []byte, offset int64) error { return a.put(data, offset, len(data)) },
		Zero:  func(offset int64, size int) error { return a.put(nil, offset, size) },
	}}}
	socket, stop, err := w.listen(ctx, server, d)
	if err != nil {
		return errors.Join(err, pipeline.Close())
	}
	err = w.moment.Push(ctx, d.Disk, image.Based() && d.Known, socket, w.limit(d), w.watch(ctx, p.tell(d.Size)))
	if err := cmp.Or(stop(), pipeline.Close(), server.Err(), err); err != nil {
		return err
	}
	if len(a.partial) > 0 {
		return fmt.Errorf("the backup is incomplete: QEMU has written only parts of %d chunks", len(a.partial))
	}
	w.sayDirty(image, d, a.received)
	return nil
}

// An assembler makes chunks of the pieces of a disk, which come nearly in order on one connection.
type assembler struct {
	ctx      context.Context
	pipeline *datastore.Pipeline
	image    *datastore.Image
	size     int64
	unread   chunkSet // nil for all
	received int64
	partial  map[int]*partial
}

// A partial chunk has no content as long as all of it is zeros.
type partial struct {
	content []byte
	filled  int
}

// put takes a piece; data is nil for zeros.
func (a *assembler) put(data []byte, offset int64, size int) error {
	if offset < 0 || offset > a.size-int64(size) {
		return fmt.Errorf("%d bytes at offset %d are beyond the end of the disk", size, offset)
	}
	a.received += int64(size)
	for size > 0 {
		n, at := int(offset/index.ChunkSize), int(offset%index.ChunkSize)
		length := int(min(index.ChunkSize, a.size-offset+int64(at)))
		part := min(size, length-at)
		c := cmp.Or(a.partial[n], new(partial))
		if a.partial[n] = c; data != nil {
			if c.content == nil {
				c.content = make([]byte, length)
			}
			data = data[copy(c.content[at:], data):]
		}
		if c.filled += part; c.filled == length {
			delete(a.partial, n)
			if err := a.store(n, c.content); err != nil {
				return err
			}
		}
		offset, size = offset+int64(part), size-part
	}
	return nil
}

func (a *assembler) store(n int, content []byte) error {
	if a.unread != nil && !a.unread.has(n) {
		return nil
	}
	if content == nil {
		return a.image.Hole(a.ctx, n)
	}
	return a.pipeline.Add(n, bytes.NewReader(content), 0)
}
