package blocks

import (
	"context"
	"io"

	"etcpve/agents/kit/guests/replica"
)

type undo func(offset, length int64) error

func (save undo) WriteAt(data []byte, offset int64) (int, error) {
	return len(data), save(offset, int64(len(data)))
}

func (save undo) ZeroAt(offset, length int64) error { return save(offset, length) }

// Undo returns a Sink that changes nothing. For each change, it passes on the blocks that a volume of
// a length has in that place now.
func Undo(ctx context.Context, to replica.Sink, volume io.ReaderAt, length int64) replica.Sink {
	var start, end int64 // of the blocks that were passed on last
	return undo(func(offset, n int64) error {
		if start <= offset && offset+n <= end {
			return nil
		}
		start, end = offset/size*size, (offset+n+size-1)/size*size
		return CopyExtents(ctx, to, volume, length, func(tell func(offset, n int64) error) error { return tell(offset, n) }, nil)
	})
}

// Clipped is a Sink that drops what lies beyond a length.
type Clipped struct {
	To     replica.Sink
	Length int64
}

// WriteAt passes on the part of a piece that fits.
func (c Clipped) WriteAt(data []byte, offset int64) (_ int, err error) {
	if offset < c.Length {
		_, err = c.To.WriteAt(data[:min(int64(len(data)), c.Length-offset)], offset)
	}
	return len(data), err
}

// ZeroAt passes on the part of a range that fits.
func (c Clipped) ZeroAt(offset, length int64) error {
	if offset >= c.Length {
		return nil
	}
	return c.To.ZeroAt(offset, min(length, c.Length-offset))
}
