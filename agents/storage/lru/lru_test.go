package lru

import "testing"

func TestCacheIsBoundedByBlocksAndBytes(t *testing.T) {
	content := make([]byte, 2*maxBytes)
	for size, want := range map[int]int{1: capacity, 4 << 20: capacity, 5 << 20: 6, 16 << 20: 2, 2 * maxBytes: 1} {
		var c Cache[int]
		isCached := func(key int) bool {
			cached := true
			got, err := c.Get(key, func() ([]byte, error) { cached = false; return content[:size], nil })
			if err != nil || len(got) != size {
				t.Fatalf("Get returned %d bytes and %v, want %d bytes", len(got), err, size)
			}
			return cached
		}
		const newest = 2 * capacity
		for key := range newest + 1 {
			isCached(key)
		}
		kept := 0
		for isCached(newest - kept) {
			kept++
		}
		if kept != want {
			t.Errorf("the cache kept %d blocks of %d bytes, want %d", kept, size, want)
		}
	}
}
