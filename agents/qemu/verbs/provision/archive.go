package provision

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"sync/atomic"
	"time"

	"etcpve/agents/kit/compressed"
	"etcpve/agents/kit/host"
	"etcpve/agents/kit/wait"
	"etcpve/agents/qemu/archive/vma"
	"etcpve/agents/storage"
	"etcpve/agents/storage/series"
	"etcpve/cfs/format/guest"
)

// An archive is a backup of a VM that is being read.
type archive struct {
	Configs map[string]string // qemu-server.conf and others
	Devices []*vma.Device
	Extract func(put func(d *vma.Device, offset int64, data []byte, length int) error) error
	close   func() error
	isOurs  bool // etcpve is known to have written it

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
	a.Configs = withLayoutNote(a.Configs, a.isOurs)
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
	paced := &throttled{Reader: f, ctx: ctx, began: time.Now()}
	paced.perSecond.Store(j.restoreLimit(ctx, "")) // until the archive's header names its storages
	from, stop, err := compressed.OpenLarge(ctx, paced)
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
	paced.perSecond.Store(j.restoreLimit(ctx, a.Configs[archivedConfig]))
	return &archive{Configs: a.Configs, Devices: a.Devices, Extract: a.Extract, close: end, isOurs: isOurArchive(path, a)}, nil
}

// isOurArchive reports whether etcpve wrote an archive. The file with its series may not have been copied with it.
func isOurArchive(path string, a *vma.Archive) bool {
	return !a.HasStandardUUID() || series.OfArchive(path) != ""
}

// restoreLimit is the bandwidth limit, in bytes per second, for the storages that the disks of a
// backup's configuration go to. It is 0 for none.
func (j Work) restoreLimit(ctx context.Context, text string) int64 {
	var storages []string
	for _, d := range guest.BackupDrives(text) {
		storages = append(storages, j.restoreStorage(d))
	}
	if storages == nil {
		storages = []string{j.Text("storage")}
	}
	return j.Limit(ctx, "restore", storages...) << 10
}

func (j Work) archivePath() (string, error) {
	id := j.Text("archive")
	if err := j.Catalog.CheckResponds(context.Background(), id); errors.Is(err, storage.ErrOffline) { // it has its own limit
		return "", err
	}
	if filepath.IsAbs(id) {
		return id, nil
	}
	at, err := j.Catalog.Locate(id)
	switch {
	case err != nil:
		return "", fmt.Errorf("archive: %w", err)
	case at.Volume.Content != storage.Backup:
		return "", fmt.Errorf("archive: volume '%s' is not a backup", id)
	}
	return j.Catalog.Path(id)
}

// A throttled reader keeps to a number of bytes a second, 0 for any number.
type throttled struct {
	io.Reader
	ctx       context.Context
	perSecond atomic.Int64 // the decompressor reads from a goroutine of its own
	began     time.Time
	read      int64
}

func (r *throttled) Read(p []byte) (int, error) {
	if perSecond := r.perSecond.Load(); perSecond > 0 {
		due := r.began.Add(time.Duration(float64(r.read) / float64(perSecond) * float64(time.Second)))
		wait.Pause(r.ctx, time.Until(due))
	}
	if err := r.ctx.Err(); err != nil {
		return 0, err
	}
	n, err := r.Reader.Read(p)
	r.read += int64(n)
	return n, err
}
