package provision

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"sync"
	"time"

	"etcpve/agents/kit/wait"
	"etcpve/agents/qemu/archive/blockserver"
	"etcpve/agents/qemu/archive/vma"
	"etcpve/agents/storage/datastore/blob"
	"etcpve/agents/storage/seekable"
)

// A source is a backup whose disks can be read at any place.
type source struct {
	configs map[string]string // qemu-server.conf and others
	disks   map[string]blockserver.Disk
	close   func() error
	isOurs  bool // etcpve is known to have written it
}

// openSource opens the backup that a task is about, unless it was replaced after the task was authorized.
func (j Work) openSource(ctx context.Context) (*source, error) {
	s, err := j.indexSource(ctx)
	if err != nil {
		return nil, err
	}
	if err := j.CheckAuthorized(s.configs[archivedConfig], s.configs[archivedFirewall]); err != nil {
		return nil, errors.Join(err, s.close())
	}
	s.configs = withLayoutNote(s.configs, s.isOurs)
	return s, nil
}

// indexSource finds the configuration and the disks in the backup.
func (j Work) indexSource(ctx context.Context) (*source, error) {
	s := &source{disks: map[string]blockserver.Disk{}}
	isOff := func() bool {
		running, err := j.Running(ctx, j.VMID)
		return err == nil && !running
	}
	add := func(name string, size int64, content io.ReaderAt) {
		s.disks[name] = blockserver.Disk{Size: size, Content: patient{content, ctx, j.Log.Warnf, isOff}}
	}
	a, err := j.openSnapshot(ctx)
	if err != nil {
		return nil, err
	}
	if a != nil {
		s.configs, s.close, s.isOurs = a.Configs, a.close, a.isOurs
		for _, d := range a.Devices {
			add(d.Name, d.Size, a.anywhere[d])
		}
		return s, nil
	}
	path, err := j.archivePath()
	if err != nil {
		return nil, err
	}
	if info, err := os.Stat(path); err == nil && info.Mode()&os.ModeNamedPipe != 0 {
		return nil, errors.New("live-restore: not possible from a pipe, which can only be read sequentially: restore without live-restore")
	}
	f := &named{path: path}
	found, disks, err := f.index()
	if err != nil {
		return nil, errors.Join(fmt.Errorf("archive '%s': %w", path, err), f.Close())
	}
	s.configs, s.close, s.isOurs = found.Configs, f.Close, isOurArchive(path, found)
	for _, d := range disks {
		add(d.Name, d.Size, d)
	}
	return s, nil
}

// Waits for a backup that cannot be read: the guest stands still meanwhile.
const (
	lostPoll = 2 * time.Second
	lostWait = 10 * time.Minute
)

// A patient reader tries again what cannot be read: a server may be away for a while.
type patient struct {
	io.ReaderAt
	ctx context.Context
	say func(format string, args ...any)

	isOff func() bool // the VM is, so that waiting for a missing file would save no running guest
}

func (p patient) ReadAt(data []byte, offset int64) (n int, err error) {
	for began := time.Now(); ; {
		n, err = p.ReaderAt.ReadAt(data, offset)
		hopeless := errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, blob.ErrDamaged) || errors.Is(err, seekable.ErrDamaged)
		hopeless = hopeless || errors.Is(err, os.ErrNotExist) && p.isOff()
		if n == len(data) || hopeless || p.ctx.Err() != nil || time.Since(began) > lostWait {
			return n, err
		}
		p.say("the backup cannot be read, and the guest may have to wait for it: %s", err)
		wait.Pause(p.ctx, lostPoll)
	}
}

// A named file is opened again after a failure: on a server that was away, it is another.
type named struct {
	path string

	mu   sync.Mutex // guards file
	file *os.File   // nil after a failure
}

// index finds the disks of an archive.
func (f *named) index() (*vma.Archive, []*vma.Disk, error) {
	file, err := f.open()
	if err != nil {
		return nil, nil, err
	}
	info, err := file.Stat()
	if err != nil {
		return nil, nil, err
	}
	a, disks, err := vma.Index(f, info.Size())
	if errors.Is(err, vma.ErrSequential) {
		err = fmt.Errorf("live-restore: %w: restore without live-restore, or create backups with compress=zstd or in a datastore", err)
	}
	return a, disks, err
}

func (f *named) open() (*os.File, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.file != nil {
		return f.file, nil
	}
	file, err := os.Open(f.path)
	if err == nil {
		f.file = file
	}
	return file, err
}

// ReadAt reads a part.
func (f *named) ReadAt(p []byte, offset int64) (n int, err error) {
	file, err := f.open()
	if err != nil {
		return 0, err
	}
	n, err = file.ReadAt(p, offset)
	if err != nil && !errors.Is(err, io.EOF) {
		f.Close() // others may read it still, and try again too
	}
	return n, err
}

// Close ends it.
func (f *named) Close() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.file == nil {
		return nil
	}
	file := f.file
	f.file = nil
	return file.Close()
}
