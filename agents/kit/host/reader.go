package host

import (
	"context"
	"io"
)

// ReaderUntil returns a reader that fails once ctx has ended, so that a long copy can be stopped.
func ReaderUntil(ctx context.Context, from io.Reader) io.Reader { return readerUntil{ctx, from} }

type readerUntil struct {
	ctx  context.Context
	from io.Reader
}

func (r readerUntil) Read(p []byte) (int, error) {
	if err := r.ctx.Err(); err != nil {
		return 0, err
	}
	return r.from.Read(p)
}
