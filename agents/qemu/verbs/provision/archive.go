package provision

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"time"

	"etcpve/agents/kit/compressed"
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

// openArchive opens the archive a task is about, unless it was replaced after the task was authorized.
func (j Work) openArchive(ctx context.Context) (*archive, error) {
	a, err := j.readArchive(ctx)
	if err != nil {
		return nil, err
	}
	if err := j.CheckAuthorized(a.Configs[archivedConfig], a.Configs[archivedFirewall]); err != nil {
		return nil, errors.Join(err, a.close())
	}
	return a, nil
}

// readArchive begins to read a volume or a path.
func (j Work) readArchive(ctx context.Context) (*archive, error) {
	if a, err := j.openSnapshot(ctx); a != nil || err != nil {
		return a, err
	}
	path, err := j.archivePath()
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(ctx)
	f, err := host.Open(ctx, path)
	if err != nil {
		cancel()
		return nil, err
	}
	from, stop, err := compressed.OpenLarge(ctx, &throttled{Reader: f, ctx: ctx, perSecond: j.Limit(ctx, "restore", j.Text("storage")) << 10, began: time.Now()})
	if err != nil {
		cancel()
		return nil, errors.Join(fmt.Errorf("archive '%s': %w", path, err), f.Close())
	}
	end := func() error {
		cancel() // what is behind an archive that was read whole is not needed
		stop()
		return f.Close()
	}
	a, err := vma.Open(from)
	if err != nil {
		return nil, errors.Join(fmt.Errorf("archive '%s': %w", path, err), end())
	}
	return &archive{Configs: a.Configs, Devices: a.Devices, Extract: a.Extract, close: end}, nil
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
