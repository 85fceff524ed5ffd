package virtual

import "etcpve/cfs/layout/treecache"

// TreeCache is the directory of the file on which clients fill their caches. The mount answers them.
type TreeCache struct{}

// Stat describes the directory or the file.
func (TreeCache) Stat(path string) (Info, error) {
	switch {
	case path == "":
		return Info{Mode: 0o500, Dir: true}, nil
	case treecache.Dir+"/"+path == treecache.File:
		return Info{Mode: 0o400}, nil
	}
	return Info{}, ErrNotExist
}

// List is empty: the file is opened by name.
func (TreeCache) List(string) ([]Item, error) { return nil, nil }

// Read returns no content.
func (TreeCache) Read(string, uint32) ([]byte, error) { return nil, nil }
