// Package spill stores tables that grow with a disk's size in a fixed amount of memory, with a
// write-back page cache over an unnamed file. A table that fits in the cache causes no I/O.
package spill

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"sync"
)

// Dir is where files are made. Unlike /tmp, it is not in memory.
const Dir = "/var/tmp"

const (
	pageSize     = 4 << 10
	defaultCache = 1 << 20
)

// A Buffer is an endless array of bytes, zero until written. The zero value is ready for use by
// several goroutines. Its file goes when it is closed or, like its memory, garbage collected.
type Buffer struct {
	Cache int64 // bytes of memory, 0 for 1 MiB

	mu    sync.Mutex      // guards what follows
	slots map[int64]*page // by a page's offset modulo the size of the cache
	file  *os.File
}

type page struct {
	offset int64 // negative while it holds nothing
	dirty  bool
	data   []byte
}

// ReadAt fills p.
func (b *Buffer) ReadAt(p []byte, offset int64) (int, error) { return b.transfer(p, offset, false) }

// WriteAt stores p.
func (b *Buffer) WriteAt(p []byte, offset int64) (int, error) { return b.transfer(p, offset, true) }

// Word returns the nth word of 64 bits.
func (b *Buffer) Word(n int64) (uint64, error) {
	var word [8]byte
	_, err := b.ReadAt(word[:], 8*n)
	return binary.NativeEndian.Uint64(word[:]), err
}

// SetWord stores the nth word of 64 bits.
func (b *Buffer) SetWord(n int64, value uint64) error {
	var word [8]byte
	_, err := b.WriteAt(binary.NativeEndian.AppendUint64(word[:0], value), 8*n)
	return err
}

// Close frees the file at once. The buffer must not be used afterwards.
func (b *Buffer) Close() error {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.file == nil {
		return nil
	}
	return b.file.Close()
}

func (b *Buffer) transfer(p []byte, offset int64, write bool) (n int, err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for n < len(p) {
		at := offset + int64(n)
		cached, err := b.page(at - at%pageSize)
		if err != nil {
			// The cause is not wrapped: callers must not take it for one about their own files.
			return n, fmt.Errorf("cannot store a temporary index in %s: %v", Dir, err)
		}
		if part := cached.data[at%pageSize:]; write {
			n += copy(part, p[n:])
			cached.dirty = true
		} else {
			n += copy(p[n:], part)
		}
	}
	return n, nil
}

// page brings the page at an offset into its slot.
func (b *Buffer) page(offset int64) (*page, error) {
	slot := offset % cmp.Or(b.Cache, defaultCache)
	p := b.slots[slot]
	if p == nil { // nothing that belongs into this slot was ever written
		if b.slots == nil {
			b.slots = map[int64]*page{}
		}
		p = &page{offset: offset, data: make([]byte, pageSize)}
		b.slots[slot] = p
	}
	if p.offset == offset {
		return p, nil
	}
	if err := b.evict(p); err != nil {
		return nil, err
	}
	if b.file != nil {
		if _, err := b.file.ReadAt(p.data, offset); err != nil && !errors.Is(err, io.EOF) {
			return nil, err
		}
	}
	p.offset = offset
	return p, nil
}

// evict empties a page, after writing it back if it has changed.
func (b *Buffer) evict(p *page) (err error) {
	if p.dirty {
		if b.file == nil {
			if b.file, err = File(Dir); err != nil {
				return err
			}
		}
		if _, err := b.file.WriteAt(p.data, p.offset); err != nil {
			return err
		}
	}
	p.offset, p.dirty = -1, false
	clear(p.data)
	return nil
}
