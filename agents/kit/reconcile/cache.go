package reconcile

import (
	"errors"
	"io/fs"
	"sync"
)

// A fileCache keeps the contents of files until the watcher reports a change.
type fileCache struct {
	fs.FS

	mu    sync.Mutex // guards what follows
	files map[string]cachedFile
	drops uint64 // a read during which this rises is not kept
}

type cachedFile struct {
	content []byte
	err     error // nil or fs.ErrNotExist
}

// ReadFile returns a content that the caller must not change.
func (c *fileCache) ReadFile(name string) ([]byte, error) {
	c.mu.Lock()
	f, known := c.files[name]
	drops := c.drops
	c.mu.Unlock()
	if known {
		return f.content, f.err
	}
	content, err := fs.ReadFile(c.FS, name)
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.drops == drops && name[0] != '.' && (err == nil || errors.Is(err, fs.ErrNotExist)) { // virtual files raise no events
		c.files[name] = cachedFile{content, err}
	}
	return content, err
}

// A cachePeeker reads what a cache has, and all else past it: a plan may read files that are not watched.
type cachePeeker struct{ *fileCache }

// ReadFile returns a content that the caller must not change.
func (c cachePeeker) ReadFile(name string) ([]byte, error) {
	c.mu.Lock()
	f, known := c.files[name]
	c.mu.Unlock()
	if known {
		return f.content, f.err
	}
	return fs.ReadFile(c.FS, name)
}

// drop forgets a file, or all of them if path is "". A nil cache has none.
func (c *fileCache) drop(path string) {
	if c == nil {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.drops++
	if delete(c.files, path); path == "" {
		clear(c.files)
	}
}
