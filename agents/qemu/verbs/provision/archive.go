package provision

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"etcpve/agents/kit/host"
	"etcpve/agents/qemu/archive/vma"
	"etcpve/agents/storage"
)

// An archive is a backup of a VM that is being read.
type archive struct {
	Configs map[string]string // qemu-server.conf and others
	Devices []*vma.Device
	Extract func(put func(d *vma.Device, offset int64, data []byte, length int) error) error
	close   func() error

	anywhere map[*vma.Device]io.ReaderAt // the same disks, where they can be read so
}

// openArchive opens the archive a task is about: a volume or a path.
func (j Work) openArchive(ctx context.Context) (*archive, error) {
	if a, err := j.openSnapshot(ctx); a != nil || err != nil {
		return a, err
	}
	path, err := j.archivePath()
	if err != nil {
		return nil, err
	}
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(ctx)
	from, wait, err := unpack(ctx, &throttled{Reader: f, ctx: ctx, perSecond: j.Limit(ctx, "restore", j.Text("storage")) << 10, began: time.Now()})
	if err == nil {
		var a *vma.Archive
		if a, err = vma.Open(from); err == nil {
			return &archive{Configs: a.Configs, Devices: a.Devices, Extract: a.Extract, close: func() error {
				// What is behind an archive that was read whole is not needed.
				cancel()
				return errors.Join(wait(), f.Close())
			}}, nil
		}
	}
	cancel()
	return nil, errors.Join(fmt.Errorf("archive '%s': %w", path, err), wait(), f.Close())
}

// Archived returns the configuration of the VM that an archive is of.
func (j Work) Archived(ctx context.Context) (string, error) {
	a, err := j.openArchive(ctx)
	if err != nil {
		return "", err
	}
	text, ok := a.Configs[archivedConfig]
	if !ok {
		err = errors.New("the archive has no configuration of a VM")
	}
	return text, errors.Join(err, a.close())
}

func (j Work) archivePath() (string, error) {
	id := j.Text("archive")
	if filepath.IsAbs(id) {
		return id, nil
	}
	at, err := j.Catalog.Locate(id)
	switch {
	case err != nil:
		return "", fmt.Errorf("archive: %w", err)
	case at.Volume.Content != storage.Backup:
		return "", fmt.Errorf("archive: volume '%s' is no backup", id)
	}
	return j.Catalog.Path(id)
}

// unpack decompresses what is compressed; wait returns when nothing reads any more.
func unpack(ctx context.Context, from io.Reader) (out io.Reader, wait func() error, err error) {
	head := bufio.NewReaderSize(from, 1<<16)
	wait = func() error { return nil }
	mark, err := head.Peek(4)
	if errors.Is(err, io.EOF) {
		err = errors.New("there is next to nothing in it")
	}
	if err != nil {
		return nil, wait, err
	}
	argv := vma.Decompressor(mark)
	if argv == nil {
		return head, wait, nil
	}
	program := argv[0]
	if _, err := exec.LookPath(program); err != nil {
		return nil, wait, fmt.Errorf("is compressed, and program '%s' is not there to unpack it: install the package %s", program, program)
	}
	out, stop := host.Pipe(ctx, host.System{}, host.Command{Argv: argv, Input: head})
	return out, func() error { stop(); return nil }, nil
}

// A throttled reader keeps to a number of bytes a second, 0 for any number.
type throttled struct {
	io.Reader
	ctx       context.Context
	perSecond int64
	began     time.Time
	read      int64
}

func (r *throttled) Read(p []byte) (int, error) {
	if r.perSecond > 0 {
		due := r.began.Add(time.Duration(float64(r.read) / float64(r.perSecond) * float64(time.Second)))
		select {
		case <-time.After(time.Until(due)):
		case <-r.ctx.Done():
		}
	}
	if err := r.ctx.Err(); err != nil {
		return 0, err
	}
	n, err := r.Reader.Read(p)
	r.read += int64(n)
	return n, err
}
