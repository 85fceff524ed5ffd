package index

import (
	"bytes"
	"encoding/binary"
	"errors"
	"hash/maphash"
	"sync"

	"etcpve/agents/kit/spill"
	"etcpve/agents/storage/datastore/blob"
)

// Known is a set of chunks with their sizes, in bounded memory however many there are. The zero
// value is empty and ready for use by several goroutines.
type Known struct {
	mu    sync.Mutex // guards what follows
	table hashTable
	count int64
}

// A hashTable has linear probing. The high bits of a hash choose the slot, so a table of twice
// the size is filled from front to back. Probes do not wrap around, as the buffer has no end.
type hashTable struct {
	slots *spill.Buffer
	bits  int
	end   int64 // of the last slot in use
}

// A slot is a digest and a size, which is 0 if the slot is free.
type slot [slotSize]byte

const (
	slotSize   = digest + 4
	knownCache = 5 << 20 // bytes, for about 100,000 chunks
)

// seed keeps a client from choosing digests that collide.
var seed = maphash.MakeSeed()

func (s *slot) size() int { return int(binary.LittleEndian.Uint32(s[digest:])) }

// Size returns the size of a chunk, 0 if it is not known.
func (k *Known) Size(d blob.Digest) (int, error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.count == 0 {
		return 0, nil
	}
	_, found, err := k.table.find(d[:])
	return found.size(), err
}

// Add makes a chunk known, and reports whether it is new.
func (k *Known) Add(d blob.Digest, size int) (added bool, err error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.count >= 3<<k.table.bits/4 {
		if err := k.table.grow(); err != nil {
			return false, err
		}
	}
	var s slot
	binary.LittleEndian.PutUint32(s[copy(s[:], d[:]):], uint32(size))
	if added, err = k.table.put(s); added {
		k.count++
	}
	return added, err
}

// Len returns the number of chunks.
func (k *Known) Len() int64 {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.count
}

// AddAll makes the chunks of an index known.
func (k *Known) AddAll(i *Index) error {
	return i.Each(func(c Chunk) error {
		_, err := k.Add(c.Digest, c.Size())
		return err
	})
}

// find returns the slot that has a digest, or the free one where it belongs.
func (t *hashTable) find(d []byte) (offset int64, s slot, err error) {
	for offset = int64(maphash.Bytes(seed, d)>>(64-t.bits)) * slotSize; ; offset += slotSize {
		if _, err := t.slots.ReadAt(s[:], offset); err != nil || s.size() == 0 || bytes.Equal(s[:digest], d) {
			return offset, s, err
		}
	}
}

func (t *hashTable) put(s slot) (added bool, err error) {
	offset, found, err := t.find(s[:digest])
	if err != nil || found == s {
		return false, err
	}
	t.end = max(t.end, offset+slotSize)
	_, err = t.slots.WriteAt(s[:], offset)
	return found.size() == 0, err
}

func (t *hashTable) grow() error {
	old, larger := t.slots, hashTable{slots: &spill.Buffer{Cache: knownCache}, bits: max(t.bits+1, 8)}
	var s slot
	for offset := int64(0); offset < t.end; offset += slotSize {
		_, err := old.ReadAt(s[:], offset)
		if err == nil && s.size() != 0 {
			_, err = larger.put(s)
		}
		if err != nil {
			return errors.Join(err, larger.slots.Close())
		}
	}
	if *t = larger; old == nil {
		return nil
	}
	return old.Close()
}
