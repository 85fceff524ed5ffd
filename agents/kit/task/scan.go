package task

import (
	"errors"
	"os"
	"path/filepath"
	"sync"

	"etcpve/cfs/format/tasks"
	"etcpve/cfs/layout"
	"etcpve/cfs/layout/pvefs"
)

// finished caches the files of ended tasks, by directory and name. They do not change any
// more, and a busy node has thousands of them.
var finished struct {
	sync.Mutex
	files map[string]map[string]File
}

// scan returns the requests and tasks in a directory, ordered by name. It reads the file of an
// ended task only once. The callers share the parameters and must not change them.
func scan(tree pvefs.Tree, dir string) ([]File, error) {
	entries, err := tree.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	finished.Lock()
	known := finished.files[tree.Path(dir)]
	finished.Unlock()
	all, ended := make([]File, 0, len(entries)), make(map[string]File, len(known))
	for _, e := range entries {
		f, ok := known[e.Name()]
		if !ok {
			if e.IsDir() || layout.IsTemporary(e.Name()) || tasks.IsIgnored(e.Name()) {
				continue
			}
			text, err := tree.ReadFile(filepath.Join(dir, e.Name()))
			if errors.Is(err, os.ErrNotExist) {
				continue // renamed or removed meanwhile
			}
			if err != nil {
				return nil, err
			}
			f = parseFile(e.Name(), string(text))
		}
		if all = append(all, f); f.UPID.Type != "" && !f.IsUnfinished() {
			ended[f.Name] = f
		}
	}
	finished.Lock()
	defer finished.Unlock()
	if finished.files == nil {
		finished.files = map[string]map[string]File{}
	}
	finished.files[tree.Path(dir)] = ended
	return all, nil
}
