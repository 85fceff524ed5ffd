package txfs

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"syscall"

	"etcpve/cfs/layout/txdir"
	"etcpve/cfs/mount/content"
	"etcpve/cfs/mount/transaction"

	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"
)

// A control is a file that is no part of the tree. Only root may open one, because .diff shows secrets.
type control struct {
	mode uint32
	open func(by transaction.Caller, flags uint32) (*handle, error)
	size func() int // nil if the content is too expensive to make for stat
}

func readOnly(render func(by transaction.Caller) ([]byte, error)) (control, bool) {
	return control{mode: 0o400, open: func(by transaction.Caller, _ uint32) (*handle, error) { return snapshot(render(by)) }}, true
}

// rendered returns a file that has its true size, by which patch decides how much it reads.
func rendered(render func() []byte) (control, bool) {
	c, _ := readOnly(func(transaction.Caller) ([]byte, error) { return render(), nil })
	c.size = func() int { return len(render()) }
	return c, true
}

// controlAt returns the control file at a place, if there is one.
func (f *FS) controlAt(p txPath) (control, bool) {
	t := p.tx
	if t == nil {
		return f.topControl(p)
	}
	switch p.path {
	case txdir.Diff:
		return rendered(t.Diff)
	case txdir.Changes:
		return rendered(t.Changes)
	case txdir.Errors:
		return rendered(t.Errors)
	case txdir.Warnings:
		return rendered(t.Warnings)
	case txdir.Message, txdir.Author, txdir.Timeout, txdir.Method:
		return control{mode: 0o600, open: func(_ transaction.Caller, flags uint32) (*handle, error) { return openSetting(t, p.path, flags) }}, true
	case txdir.Plan:
		return readOnly(func(by transaction.Caller) ([]byte, error) { return f.plans.ask(by.Cancel, t.Name) })
	}
	if p.readOnly { // a policy check must not start another
		return control{}, false
	}
	switch p.path {
	case txdir.Check:
		return readOnly(func(by transaction.Caller) ([]byte, error) { return t.Check(f.cfg.Context, by), nil })
	case txdir.Reset:
		return control{mode: 0o200, open: func(transaction.Caller, uint32) (*handle, error) {
			return &handle{write: func(_ *fuse.WriteIn, data []byte) error { return t.Reset(data) }}, nil
		}}, true
	case txdir.Commit:
		return control{mode: 0o600, open: func(transaction.Caller, uint32) (*handle, error) { return f.openCommit(t), nil }}, true
	}
	if serial, ok := strings.CutPrefix(p.path, txdir.Answer("")); ok {
		return control{mode: 0o200, open: func(transaction.Caller, uint32) (*handle, error) { return f.plans.openAnswer(serial), nil }}, true
	}
	return control{}, false
}

// topControl returns a file of .tx itself.
func (f *FS) topControl(p txPath) (control, bool) {
	switch name, isPending := strings.CutSuffix(p.path, txdir.PendingEnding); {
	case p.readOnly:
	case isPending && f.cfg.Store.IsPending(name):
		return readOnly(func(transaction.Caller) ([]byte, error) { return f.cfg.Store.Describe(name) })
	case p.path == txdir.Requests:
		return control{mode: 0o400, open: func(transaction.Caller, uint32) (*handle, error) { return f.plans.openRequests(), nil }}, true
	case p.path == txdir.Errors:
		return rendered(func() []byte {
			if err := f.cfg.Store.Obstacle(); err != nil {
				return fmt.Appendln(nil, err)
			}
			return nil
		})
	}
	return control{}, false
}

// A buffer is the content of an open control file.
type buffer struct {
	mu   sync.Mutex // guards data, whose bytes never change
	data []byte
}

func (b *buffer) get() []byte {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.data
}

func (b *buffer) write(offset uint64, chunk []byte) ([]byte, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	data, err := content.Splice(slices.Clone(b.data), offset, chunk)
	if err == nil {
		b.data = data
	}
	return data, err
}

// openSetting opens a file whose every write is checked, because shells ignore the result of close.
func openSetting(t *transaction.Transaction, name string, flags uint32) (*handle, error) {
	if flags&unix.O_TRUNC != 0 {
		if err := t.Set(name, nil); err != nil {
			return nil, err
		}
	}
	b := &buffer{data: t.Setting(name)}
	return &handle{read: reader(b.get), write: func(in *fuse.WriteIn, chunk []byte) error {
		offset := in.Offset
		if flags&unix.O_APPEND != 0 {
			offset = uint64(len(b.get()))
		}
		value, err := b.write(offset, chunk)
		if err != nil {
			return err
		}
		return t.Set(name, value)
	}}, nil
}

// openCommit opens the file that commits when it is written, and then holds the index in the log.
// Unlike a rename, this does not keep others out of .tx meanwhile.
func (f *FS) openCommit(t *transaction.Transaction) *handle {
	b := &buffer{}
	return &handle{read: reader(b.get), write: func(in *fuse.WriteIn, _ []byte) error {
		index, err := t.Commit(f.cfg.Context, f.cfg.Caller(&in.InHeader))
		if errors.Is(err, syscall.EAGAIN) { // after which runtimes wait and write again
			return syscall.ESTALE
		}
		if err == nil {
			_, err = b.write(0, fmt.Appendln(nil, index))
		}
		return err
	}}
}
