package replicate

import (
	"context"
	"fmt"
	"os"

	"etcpve/agents/kit/guests/replica"
	"etcpve/agents/qemu/live/bitmaps"
	"etcpve/agents/qemu/live/fleece"
)

// worthFiltering is from how many written bytes on it is faster to read a bitmap than to send whole blocks.
const worthFiltering = 256 << 10

// A writtenFilter passes on the parts of blocks that a bitmap has marked. QEMU pushes no less than a whole block.
type writtenFilter struct {
	replica.Sink
	unit int64 // bytes for each bit
	bits []uint64
}

// onlyWritten returns a sink that drops what the guest has not written since a mark. It has to be called
// after the moment that is read, so that the bitmap has all writes before it.
func onlyWritten(ctx context.Context, m fleece.Moment, d fleece.Disk, since string, to replica.Sink) (replica.Sink, error) {
	nodes, err := bitmaps.List(ctx, m.Talk)
	f, written := writtenFilter{Sink: to, unit: bitmaps.Granularity(d.Size)}, nodes[d.Node].Written[since]
	if err != nil || written < worthFiltering || f.unit == replica.BlockSize {
		return to, err
	}
	file, err := m.SaveBitmap(ctx, d, since, f.unit)
	if err != nil {
		return nil, err
	}
	defer os.Remove(file)
	f.bits = make([]uint64, d.Size/f.unit/64+1)
	err = Images{}.Changes(ctx, file, since, func(offset, length int64) error {
		for bit := offset / f.unit; bit*f.unit < min(offset+length, d.Size); bit++ {
			f.bits[bit/64] |= 1 << (bit % 64)
			written -= f.unit
		}
		return nil
	})
	if err == nil && written > 0 {
		err = fmt.Errorf("it lacks %d of the written bytes", written)
	}
	return f, err
}

func (f writtenFilter) isMarked(offset int64) bool {
	bit := offset / f.unit
	return f.bits[bit/64]&(1<<(bit%64)) != 0
}

func (f writtenFilter) WriteAt(data []byte, offset int64) (int, error) {
	for at, end := offset, offset+int64(len(data)); at < end; {
		start, marked := at, f.isMarked(at)
		for at < end && f.isMarked(at) == marked {
			at = min(at-at%f.unit+f.unit, end)
		}
		if marked {
			if _, err := f.Sink.WriteAt(data[start-offset:at-offset], start); err != nil {
				return 0, err
			}
		}
	}
	return len(data), nil
}
