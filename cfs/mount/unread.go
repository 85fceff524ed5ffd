package mount

import (
	"sync"
	"time"
)

// unreadLifetime is how long a file's size is kept. A stat by path cannot be told from fstat, and a program
// that holds a file open without reading it must not see an old size forever.
const unreadLifetime = 5 * time.Second

// An unreadFile is an open file.
type unreadFile struct {
	Node   uint64 // the kernel's node ID
	Thread uint32 // that has opened it
	Size   uint64 // bytes
	Opened time.Time
}

// unreadFiles are the files that were opened for reading and have not been read yet, by their handles,
// which rise with each open. The zero value is empty.
//
// An open file keeps its content across a save, but shares its inode with the new content. A program that
// reads as many bytes as fstat reports, as Ceph does with ceph.conf, needs the size of what it has opened.
// The kernel does not say which open file fstat is about, so the file is recognized by the thread that asks.
type unreadFiles struct {
	mu    sync.Mutex
	files map[uint64]unreadFile
}

// Add records a file that has been opened.
func (t *unreadFiles) Add(handle uint64, f unreadFile) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.files == nil {
		t.files = map[uint64]unreadFile{}
	}
	t.files[handle] = f
}

// Remove forgets a file that has been read or closed.
func (t *unreadFiles) Remove(handle uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.files, handle)
}

// SizeFor returns the size that a thread is to see of a node: that of the file which it has opened last,
// or else the current one. The kernel may cache the answer only if it holds for all threads.
func (t *unreadFiles) SizeFor(thread uint32, node, current uint64, now time.Time) (size uint64, holdsForAll bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	size, holdsForAll = current, true
	var last uint64
	for handle, f := range t.files {
		if now.Sub(f.Opened) > unreadLifetime {
			delete(t.files, handle)
		} else if f.Node == node {
			holdsForAll = holdsForAll && f.Size == current
			if f.Thread == thread && handle > last {
				size, last = f.Size, handle
			}
		}
	}
	return size, holdsForAll
}
