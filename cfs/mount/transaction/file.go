package transaction

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"slices"
	"syscall"

	"etcpve/cfs/format/text"
	"etcpve/cfs/layout"
	"etcpve/cfs/mount/content"
	"etcpve/cfs/tree"
)

// A File is a changed file of a transaction. It can still be used after it has lost its name.
type File struct {
	of       *Transaction
	data     []byte
	isShared bool // others hold data too: copy before writing
	isLinked bool // it has a name, and counts for the limits
	mtime    int64
	version  uint64
	from     string // the file of the tree that was renamed to it
	isCut    bool   // a write has failed since it was last emptied
}

func (f *File) info() Info { return Info{Size: len(f.data), Mtime: f.mtime, Version: f.version} }

// share returns the content, which is never nil and does not change afterwards.
func (f *File) share() []byte {
	if f.isShared = true; f.data == nil {
		return []byte{}
	}
	return f.data
}

func (f *File) set(data []byte) error {
	if f.isLinked {
		if err := f.of.grow(len(data) - len(f.data)); err != nil {
			return err
		}
	}
	f.of.edits++
	f.isCut = f.isCut && len(data) > 0
	f.data, f.isShared, f.mtime, f.version = data, false, f.of.store.Now().Unix(), f.of.edits
	return nil
}

func (f *File) unlink() {
	_ = f.of.grow(-len(f.data)) // shrinking does not fail
	f.isLinked = false
}

// Stat describes the file.
func (f *File) Stat() Info {
	f.of.mu.Lock()
	defer f.of.mu.Unlock()
	return f.info()
}

// Content returns the content, which the caller must not change.
func (f *File) Content() []byte {
	f.of.mu.Lock()
	defer f.of.mu.Unlock()
	return f.share()
}

// Write writes at an offset, or with appends at the end. A write that exceeds a limit stops the
// commit: a script that ignores the error must not replace a file by its first part.
func (f *File) Write(offset uint64, chunk []byte, appends bool) error {
	err := f.update(func(data []byte) ([]byte, error) {
		if appends {
			offset = uint64(len(data))
		}
		if f.isShared {
			data = bytes.Clone(data)
		}
		return content.Splice(data, offset, chunk)
	})
	if errors.Is(err, syscall.ENOSPC) || errors.Is(err, tree.ErrTooBig) {
		f.of.mu.Lock()
		defer f.of.mu.Unlock()
		f.isCut = true
	}
	return err
}

// cutFiles returns the files that lack a part of what was written to them.
func (t *Transaction) cutFiles() (problems []text.Error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, path := range slices.Sorted(maps.Keys(t.changes)) {
		if _, name := layout.Split(path); t.changes[path].file != nil && t.changes[path].file.isCut && !layout.IsTemporary(name) {
			problems = append(problems, text.Error{File: path, Message: fmt.Sprintf(
				"the file is incomplete, because a write exceeded the limit of %d MiB for a file, %d MiB for a transaction or %d MiB for all; write it again or reset it",
				layout.MaxFile>>20, MaxBytes>>20, MaxTotalBytes>>20)})
		}
	}
	return problems
}

// Resize cuts the file or extends it with zeros.
func (f *File) Resize(size uint64) error {
	return f.update(func(data []byte) ([]byte, error) { return content.Resize(data, size) })
}

// SetTime sets the time that the transaction shows. The commit gives the file its own time.
func (f *File) SetTime(mtime int64) {
	f.of.mu.Lock()
	defer f.of.mu.Unlock()
	f.mtime = mtime
}

func (f *File) update(change func([]byte) ([]byte, error)) error {
	f.of.mu.Lock()
	defer f.of.mu.Unlock()
	switch f.of.state {
	case committing:
		return syscall.EBUSY
	case ended:
		return syscall.ESTALE
	}
	data, err := change(f.data)
	if err != nil {
		return err
	}
	return f.set(data)
}
