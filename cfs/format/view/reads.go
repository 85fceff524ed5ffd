package view

import (
	"maps"
	"slices"
	"sync"

	"etcpve/cfs/layout"
)

// Reads lists the paths that were read through a view, whether they existed or not.
type Reads struct {
	mu          sync.Mutex
	files, dirs map[string]bool
}

// Recording returns the same tree, and the list of all that is read through the
// returned view and through views derived from it by With.
func (v *View) Recording() (*View, *Reads) {
	recording := *v
	recording.reads = &Reads{files: map[string]bool{}, dirs: map[string]bool{}}
	return &recording, recording.reads
}

// Files returns the sorted paths that were read or tested for existence.
func (r *Reads) Files() []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Sorted(maps.Keys(r.files))
}

// Dirs returns the sorted directories that were listed.
func (r *Reads) Dirs() []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Sorted(maps.Keys(r.dirs))
}

// Affected reports whether a change at path can change the result of these reads.
func (r *Reads) Affected(path string) bool {
	dir, _ := layout.Split(path)
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.files[path] || r.dirs[path] || r.dirs[dir]
}

func (r *Reads) addFile(path string) {
	if r != nil {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.files[path] = true
	}
}

func (r *Reads) addDir(path string) {
	if r != nil {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.dirs[path] = true
	}
}
