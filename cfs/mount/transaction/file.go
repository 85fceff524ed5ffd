package transaction

import (
	"bytes"
	"syscall"

	"etcpve/cfs/mount/content"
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

// Write writes at an offset, or with appends at the end.
func (f *File) Write(offset uint64, chunk []byte, appends bool) error {
	return f.update(func(data []byte) ([]byte, error) {
		if appends {
			offset = uint64(len(data))
		}
		if f.isShared {
			data = bytes.Clone(data)
		}
		return content.Splice(data, offset, chunk)
	})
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
