package virtual

import (
	"sync"

	"etcpve/cfs/format/tasks"
	"etcpve/cfs/layout"
	"etcpve/cfs/tree"
)

// keptClaims is how many renamed requests are remembered at least.
const keptClaims = 4096

// Claimed is .claimed: a file for each task request that was claimed recently, on any node,
// which holds the UPID. It saves the requester from searching the directory of tasks.
type Claimed struct {
	mu           sync.Mutex // guards what follows
	newer, older map[string]string
}

// Add notes the requests that commits have renamed.
func (c *Claimed) Add(changes []tree.Change) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, change := range changes {
		if change.Kind != tree.Renamed || !layout.IsTask(change.From) {
			continue
		}
		if c.newer == nil || len(c.newer) == keptClaims {
			c.newer, c.older = map[string]string{}, c.newer
		}
		_, request := layout.Split(change.From)
		_, c.newer[tasks.Original(request)] = layout.Split(change.Path)
	}
}

// Stat describes the directory, or the file of a request.
func (c *Claimed) Stat(request string) (Info, error) {
	if request == "" {
		return Info{Mode: 0o500, Dir: true}, nil
	}
	content, err := c.Read(request, 0)
	return Info{Mode: 0o400, Size: len(content)}, err
}

// List is empty: the files are opened by name.
func (c *Claimed) List(string) ([]Item, error) { return nil, nil }

// Read returns the name that a request was renamed to.
func (c *Claimed) Read(request string, _ uint32) ([]byte, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, names := range []map[string]string{c.newer, c.older} {
		if name, ok := names[request]; ok {
			return []byte(name + "\n"), nil
		}
	}
	return nil, ErrNotExist
}
