package blocks

import (
	"etcpve/agents/kit/guests/replica"
)

// A ChangeSet is a Sink that remembers which blocks of a volume have changed, in one bit for each.
type ChangeSet []uint64

// NewChangeSet returns an empty set for a volume of a length.
func NewChangeSet(length int64) ChangeSet { return make(ChangeSet, length/size/64+1) }

// WriteAt adds the blocks of a piece.
func (c ChangeSet) WriteAt(data []byte, offset int64) (int, error) {
	return len(data), c.ZeroAt(offset, int64(len(data)))
}

// ZeroAt adds the blocks of a range.
func (c ChangeSet) ZeroAt(offset, length int64) error {
	for block := offset / size; block*size < offset+length; block++ {
		c[block/64] |= 1 << (block % 64)
	}
	return nil
}

// CountOthers returns a Sink for the output of a Filter. It passes all blocks on, and adds the bytes of
// those that are not in the set to a sum.
func (c ChangeSet) CountOthers(to replica.Sink, sum *int64) replica.Sink { return counter{to, c, sum} }

type counter struct {
	replica.Sink
	changed ChangeSet
	sum     *int64
}

func (c counter) WriteAt(data []byte, offset int64) (int, error) {
	if block := offset / size; c.changed[block/64]&(1<<(block%64)) == 0 {
		*c.sum += int64(len(data))
	}
	return c.Sink.WriteAt(data, offset)
}
