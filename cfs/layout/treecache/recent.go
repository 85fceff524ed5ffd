package treecache

import (
	"sync"
	"time"
)

// A generation of a Recent ends after this time, or when it has this many bytes.
const (
	generationTime = 5 * time.Minute
	generationSize = 16 << 20
)

// A Recent is a map that forgets what was not used for a whole generation. That bounds its memory, and says
// nothing about whether a value is valid. The zero value is empty, and it is safe for concurrent use.
type Recent[K comparable, V any] struct {
	mu         sync.Mutex // guards what follows
	young, old map[K]sized[V]
	size       int // of young
	began      time.Time
}

type sized[V any] struct {
	value V
	size  int
}

// Get returns the value of a key.
func (r *Recent[K, V]) Get(key K) (V, bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.age()
	item, ok := r.young[key]
	if !ok {
		if item, ok = r.old[key]; ok {
			r.put(key, item)
		}
	}
	return item.value, ok
}

// Put sets the value of a key, which takes about size bytes.
func (r *Recent[K, V]) Put(key K, value V, size int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.age()
	r.put(key, sized[V]{value, size})
}

func (r *Recent[K, V]) put(key K, item sized[V]) {
	if r.young == nil {
		r.young = map[K]sized[V]{}
	}
	r.size += item.size - r.young[key].size
	r.young[key] = item
	delete(r.old, key)
}

func (r *Recent[K, V]) age() {
	if r.size > generationSize || time.Since(r.began) > generationTime {
		r.young, r.old, r.size, r.began = nil, r.young, 0, time.Now()
	}
}
