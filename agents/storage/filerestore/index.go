package filerestore

import (
	"cmp"
	"context"
	"fmt"
	"path"
	"slices"
	"sync"
	"time"
)

const (
	remembered = 10 * time.Minute // that somebody may look around in a backup which is read once
	longest    = time.Hour        // that the reading of one may take
)

// An Index opens backups, and has the directories that were listed lately. Reading goes on
// when who has asked does not wait any more: they will ask again.
type Index struct {
	Disks Looker // nil where nobody looks at those of VMs
	API   Lister // for VolumeForCommand; it may be nil

	tars sync.Mutex // held while a tar is read: one at a time
	mu   sync.Mutex // guards all
	all  map[string]*content
}

// A content is that of some directories.
type content struct {
	ended chan struct{} // closed when the rest is known
	dirs  map[string][]Entry
	err   error
}

// A survey reads directories: the one that is wanted, and others that are seen on the way.
type survey func(ctx context.Context) (map[string][]Entry, error)

// list returns what is in a directory, by name, of those that a survey with a key has. It
// returns when ctx ends.
func (x *Index) list(ctx context.Context, key, dir string, read survey) ([]Entry, error) {
	c := x.find(key, read)
	select {
	case <-c.ended:
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	entries, ok := c.dirs[dir]
	if c.err == nil && !ok {
		return nil, fmt.Errorf("'%s' is not a directory in the backup", dir)
	}
	return entries, c.err
}

// find returns what a survey finds, which begins now if it has not yet. One that has failed
// begins again the next time.
func (x *Index) find(key string, read survey) *content {
	x.mu.Lock()
	defer x.mu.Unlock()
	if c := x.all[key]; c != nil {
		return c
	}
	if x.all == nil {
		x.all = map[string]*content{}
	}
	c := &content{ended: make(chan struct{})}
	x.all[key] = c
	go func() {
		ctx, cancel := context.WithTimeout(context.Background(), longest)
		defer cancel()
		c.dirs, c.err = read(ctx)
		for _, entries := range c.dirs {
			slices.SortFunc(entries, func(a, b Entry) int { return cmp.Compare(a.Path, b.Path) })
		}
		forget := func() {
			x.mu.Lock()
			defer x.mu.Unlock()
			delete(x.all, key)
		}
		if c.err != nil {
			forget()
		} else {
			time.AfterFunc(remembered, forget)
		}
		close(c.ended)
	}()
	return c
}

// directories are those that were seen.
type directories map[string][]Entry

// add puts something into its directory.
func (d directories) add(e Entry) {
	if e.Kind == 'd' && d[e.Path] == nil {
		d[e.Path] = []Entry{}
	}
	if e.Path != "/" {
		d[path.Dir(e.Path)] = append(d[path.Dir(e.Path)], e)
	}
}
