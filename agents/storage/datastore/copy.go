package datastore

import (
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
	go func() {
		defer close(ahead)
		for n := range f.index.Len() {
			c, one := f.index.Chunk(n), make(chan loaded, 1)
			select {
			case ahead <- one:
			case <-ctx.Done():
				return
			}
			if c.Digest == f.zero && c.Size() == len(zeros) {
				one <- loaded{chunk: c}
				continue
			}
			go func() {
				content, err := f.load(c)
				one <- loaded{c, content, err}
			}()
		}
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
	return ctx.Err()
}
