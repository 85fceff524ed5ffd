package reconcile

import (
	"maps"
	"slices"
	"strings"
	"sync"

	"etcpve/cfs/format/view"
	"etcpve/cfs/layout"
)

// inputs records which paths the last Desired of each key has read.
type inputs struct {
	mu      sync.Mutex                 // guards what follows
	reading map[string]*view.Reads     // of the keys whose Desired runs now
	paths   map[string][]string        // by key; that of a listed directory ends with a slash
	readers map[string]map[string]bool // the keys of each such path

	due      map[string]bool // keys that wait for a run, and may then read other paths
	complete bool            // the loop runs, and each key is due or has its paths
}

func newInputs() *inputs {
	return &inputs{reading: map[string]*view.Reads{}, paths: map[string][]string{}, readers: map[string]map[string]bool{}, due: map[string]bool{}}
}

func (in *inputs) setComplete(complete bool) {
	in.mu.Lock()
	defer in.mu.Unlock()
	in.complete = complete
}

// expect notes that keys are about to run.
func (in *inputs) expect(keys []string) {
	in.mu.Lock()
	defer in.mu.Unlock()
	for _, key := range keys {
		in.due[key] = true
	}
}

// readersOf returns the keys that may read some files, if that is known. A key may come twice.
func (in *inputs) readersOf(files map[string][]byte) (keys []string, known bool) {
	in.mu.Lock()
	known = in.complete && len(files) > 0
	keys = slices.AppendSeq(slices.Collect(maps.Keys(in.due)), maps.Keys(in.reading))
	in.mu.Unlock()
	for path := range files {
		keys = append(keys, in.affected(path)...)
	}
	return keys, known
}

// begin makes reads count as they happen, so that no change is missed before end is called.
func (in *inputs) begin(key string, reads *view.Reads) {
	in.mu.Lock()
	defer in.mu.Unlock()
	in.reading[key] = reads
	delete(in.due, key)
}

// end replaces the paths of a key.
func (in *inputs) end(key string, paths []string) {
	in.mu.Lock()
	defer in.mu.Unlock()
	delete(in.reading, key)
	for _, path := range in.paths[key] {
		if delete(in.readers[path], key); len(in.readers[path]) == 0 {
			delete(in.readers, path)
		}
	}
	if in.paths[key] = paths; len(paths) == 0 {
		delete(in.paths, key)
	}
	for _, path := range paths {
		if in.readers[path] == nil {
			in.readers[path] = map[string]bool{}
		}
		in.readers[path][key] = true
	}
}

// affected returns the keys that a change at path concerns. A key may come twice.
func (in *inputs) affected(path string) (keys []string) {
	dir, _ := layout.Split(path)
	in.mu.Lock()
	defer in.mu.Unlock()
	for _, read := range []string{path, path + "/", dir + "/"} {
		for key := range in.readers[read] {
			keys = append(keys, key)
		}
	}
	for key, reads := range in.reading {
		if reads.Affected(path) {
			keys = append(keys, key)
		}
	}
	return keys
}

// watchedPaths returns the paths among a key's reads that have to be remembered, and their
// directories. Virtual files raise no events, and a Watch needs no help with the key's own file.
func watchedPaths(key string, reads *view.Reads, watches []Watch) (paths, dirs []string) {
	all := reads.Files()
	for _, dir := range reads.Dirs() {
		all = append(all, dir+"/")
	}
	for _, path := range all {
		if !strings.HasPrefix(path, ".") && !slices.Contains(keysNamedBy(watches, path), key) {
			dir, _ := layout.Split(path)
			paths, dirs = append(paths, path), append(dirs, dir)
		}
	}
	slices.Sort(dirs)
	return paths, slices.Compact(dirs)
}
