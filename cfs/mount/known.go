package mount

import "sync"

// knownDirs counts the kernel's lookups of directories, by inode. The zero value knows none.
//
// The kernel caches or watches names only in directories that it has looked up and not forgotten, so
// changes elsewhere need no notification. In a large cluster that covers most of the other nodes'
// writes.
type knownDirs struct {
	mu      sync.Mutex // guards lookups
	lookups map[uint64]lookupCount
}

// lookupCount is of one directory.
type lookupCount struct {
	n      uint64 // answers that the kernel has not given back
	relied bool   // it may rely on one of them
}

// Enter notes that the kernel is being told of a directory. If it must ask again
// before it goes in there, as after a change that was only rung, that is not to
// know it.
func (d *knownDirs) Enter(inode uint64, mustAsk bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.lookups == nil {
		d.lookups = map[uint64]lookupCount{}
	}
	c := d.lookups[inode]
	d.lookups[inode] = lookupCount{c.n + 1, c.relied || !mustAsk}
}

// Forget notes that the kernel has forgotten as many lookups of an inode, which
// need not be a directory's.
func (d *knownDirs) Forget(inode, lookups uint64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if c, ok := d.lookups[inode]; !ok {
		return
	} else if c.n > lookups {
		d.lookups[inode] = lookupCount{c.n - lookups, c.relied}
		return
	}
	delete(d.lookups, inode)
}

// Has reports whether the kernel may know a directory.
func (d *knownDirs) Has(inode uint64) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.lookups[inode].relied
}
