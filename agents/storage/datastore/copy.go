package datastore

import (
	"cmp"
	"context"

	"etcpve/agents/storage/datastore/index"
)

// Copy gives the whole file to put, in order and a chunk at a time, while the next are read
// and unpacked. Content is nil for zeros, and not to be changed. Lost gets the error of each chunk
// that is Lost: if it returns nil, zeros stand in for the chunk.
func (f *File) Copy(ctx context.Context, put func(offset int64, content []byte, size int) error, lost func(error) error) error {
	type loaded struct {
		chunk   index.Chunk
		content []byte
		err     error
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	ahead := make(chan chan loaded, Workers())
	var failed error // to read the index; set before ahead is closed
	go func() {
		defer close(ahead)
		failed = f.index.Each(func(c index.Chunk) error {
			one := make(chan loaded, 1)
			select {
			case ahead <- one:
			case <-ctx.Done():
				return ctx.Err()
			}
			if c.Digest == f.zero && c.Size() == len(zeros) {
				one <- loaded{chunk: c}
				return nil
			}
			go func() {
				content, err := f.load(c)
				one <- loaded{c, content, err}
			}()
			return nil
		})
	}()
	for one := range ahead {
		l := <-one
		if Lost(l.err) {
			l.err = lost(l.err)
		}
		if l.err == nil {
			l.err = put(l.chunk.Start, l.content, l.chunk.Size())
		}
		if l.err != nil {
			return l.err
		}
	}
	return cmp.Or(failed, ctx.Err())
}
