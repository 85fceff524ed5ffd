// Package reading caches parsed files until they change, which it detects without opening them.
//
// The cluster file system puts the number of a file's last change into the fraction of its ctime, so
// two saves within one second are distinguished. Unused entries are dropped.
package reading

import (
	"bytes"
	"sync"
	"syscall"

	"etcpve/cfs/layout/pvefs"
)

// Files are files of one form, and what each comes to. They can be read by several at
// the same time.
type Files[T any] struct {
	Parse func(path string, content []byte) T

	mu    sync.Mutex // guards what follows
	known map[fileKey]known[T]
	round uint
}

type fileKey struct{ dir, name string }

// A known file is what was read of it.
type known[T any] struct {
	stamp stamp
	value T
	round uint // in which it was asked for last
}

// A stamp is another one after each change of a file.
type stamp struct {
	dev, ino uint64
	size     int64
	changed  syscall.Timespec
}

func stampOf(tree pvefs.Tree, path string) (stamp, error) {
	info, err := tree.Stat(path)
	if err != nil {
		return stamp{}, err
	}
	s := info.Sys().(*syscall.Stat_t)
	return stamp{s.Dev, s.Ino, s.Size, s.Ctim}, nil
}

// Read returns what a file comes to. The value is shared: nobody may change it.
func (f *Files[T]) Read(tree pvefs.Tree, path string) (value T, err error) {
	now, err := stampOf(tree, path) // before the content, so that a change in between is seen the next time
	if err != nil {
		return value, err
	}
	key := fileKey{tree.Dir(), path}
	f.mu.Lock()
	k, ok := f.known[key]
	if ok && k.stamp == now {
		k.round = f.round
		f.known[key] = k
		f.mu.Unlock()
		return k.value, nil
	}
	f.mu.Unlock()
	content, err := tree.ReadFile(path)
	if err != nil {
		return value, err
	}
	value = f.Parse(path, content)
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.known == nil {
		f.known = map[fileKey]known[T]{}
	}
	f.known[key] = known[T]{now, value, f.round}
	return value, nil
}

// Sweep forgets the files that nobody has read since the last sweep but one. Whoever
// reads many files calls it after each round.
func (f *Files[T]) Sweep() {
	f.mu.Lock()
	defer f.mu.Unlock()
	for path, k := range f.known {
		if k.round+1 < f.round {
			delete(f.known, path)
		}
	}
	f.round++
}

// A Virtual file is one that the file system computes, such as .vmlist. It has no stamp, so it
// is read each time, and parsed only when it differs. It is for one goroutine at a time.
type Virtual[T any] struct {
	buffer  bytes.Buffer
	content []byte
	value   T
}

// Read returns what the file comes to. The value is shared: nobody may change it.
func (v *Virtual[T]) Read(tree pvefs.Tree, path string, parse func([]byte) (T, error)) (value T, err error) {
	f, err := tree.Open(path)
	if err != nil {
		return value, err
	}
	defer f.Close()
	v.buffer.Reset()
	if _, err := v.buffer.ReadFrom(f); err != nil {
		return value, err
	}
	if v.content != nil && bytes.Equal(v.content, v.buffer.Bytes()) {
		return v.value, nil
	}
	content := bytes.Clone(v.buffer.Bytes())
	if value, err = parse(content); err == nil {
		v.content, v.value = content, value
	}
	return value, err
}
