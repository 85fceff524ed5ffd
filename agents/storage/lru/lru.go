// Package lru caches the most recently used blocks. Concurrent readers of a block share one load,
// and errors are not cached.
package lru

import (
	"slices"
	"sync"
)

// A cache holds up to capacity blocks, and fewer if they have more than maxBytes together.
const (
	capacity = 8
	maxBytes = 32 << 20
)

// A Cache holds blocks by a key. The zero value is empty and ready for use.
type Cache[K comparable] struct {
	mu     sync.Mutex  // guards blocks
	blocks []*block[K] // the one used last is at the end
}

type block[K comparable] struct {
	key  K
	load func() ([]byte, error)
	size int // 0 until it is loaded
}

// Get returns a block, which the caller must not change. It calls load if the block is not cached.
func (c *Cache[K]) Get(key K, load func() ([]byte, error)) ([]byte, error) {
	c.mu.Lock()
	var found *block[K]
	if at := slices.IndexFunc(c.blocks, func(b *block[K]) bool { return b.key == key }); at >= 0 {
		found = c.blocks[at]
		c.blocks = slices.Delete(c.blocks, at, at+1)
	} else {
		found = &block[K]{key: key, load: sync.OnceValues(load)}
		c.blocks = slices.Delete(c.blocks, 0, max(len(c.blocks)+1-capacity, 0))
	}
	c.blocks = append(c.blocks, found)
	c.mu.Unlock()

	content, err := found.load()
	c.mu.Lock()
	defer c.mu.Unlock()
	if err != nil {
		c.blocks = slices.DeleteFunc(c.blocks, func(b *block[K]) bool { return b == found })
	} else if found.size == 0 {
		found.size = len(content)
		c.dropExcess()
	}
	return content, err
}

// dropExcess drops the oldest blocks until the others fit into maxBytes. The newest always stays.
func (c *Cache[K]) dropExcess() {
	sum := 0
	for at, b := range slices.Backward(c.blocks) {
		if sum += b.size; sum > maxBytes && at < len(c.blocks)-1 {
			c.blocks = slices.Delete(c.blocks, 0, at+1)
			return
		}
	}
}
