package dump

import (
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"os"
	"sync"
	"time"

	"etcpve/agents/guest/job"
	"etcpve/agents/kit/tunnel"
	"etcpve/agents/kit/wait"
	"etcpve/agents/qemu/archive/blockreader"
	"etcpve/agents/qemu/live/fleece"
	"etcpve/agents/qemu/machine/cmdline"
	"etcpve/agents/storage/datastore"
	"etcpve/agents/storage/datastore/index"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/render"
)

// Store writes the VM that a task is about into a snapshot of a datastore. Of a VM that has
// run since its last backup there, only what was written meanwhile is read.
func Store(ctx context.Context, j job.Job, o job.Backup, to *datastore.Backup) error {
	w := start(j, o)
	prepare := func(d *disk) {
		d.Marked = true
		if last, ok := to.Last(ctx, d.device+".img"); ok {
			d.Since = last.String()
		}
	}
	return w.do(ctx, prepare, func(ctx context.Context, c *guest.Config) error {
		firewall, err := w.firewall(ctx)
		if err == nil && firewall != nil {
			err = to.Blob(ctx, "fw.conf", firewall)
		}
		if err == nil {
			err = to.Blob(ctx, "qemu-server.conf", []byte(archived(c, w.disks)))
		}
		if err != nil {
			return err
		}
		w.identify()
		return w.store(ctx, to)
	})
}

// store copies all disks, one after the other.
func (w *work) store(ctx context.Context, to *datastore.Backup) error {
	sockets, err := w.serve(ctx)
	if err != nil {
		return err
	}
	total := int64(0)
	for _, d := range w.disks {
		total += d.Size
	}
	began := time.Now()
	p := newProgress(w.Log, total, func() int64 { return to.Count().Sent })
	for _, d := range w.disks {
		if err := w.image(ctx, to, d, sockets[d.own], p); err != nil {
			return fmt.Errorf("%s: %w", d.Key, err)
		}
		p.done += d.Size
	}
	if total > 0 {
		w.summary(to.Count(), total, time.Since(began))
	}
	return nil
}

// serve has the disks exported, each by the process that has it open.
func (w *work) serve(ctx context.Context) (sockets map[bool]string, err error) {
	sockets = map[bool]string{false: cmdline.RunFile(w.vm.RunDir, w.VMID, "dump"), true: cmdline.RunFile(w.vm.RunDir, w.VMID, "dump-own")}
	for own, socket := range sockets {
		shown := map[string]fleece.Disk{}
		for _, d := range w.disks {
			if d.own == own && !d.pushed {
				shown[d.shown] = d.Disk
			}
		}
		if len(shown) == 0 {
			continue
		}
		if err := os.Remove(socket); err != nil && !errors.Is(err, os.ErrNotExist) {
			return nil, err
		}
		from := w.moment
		if own {
			from.Talk = w.other.Talk
		}
		if err := from.Serve(ctx, socket, shown); err != nil {
			return nil, err
		}
	}
	return sockets, nil
}

// image copies a disk: what has changed, if that is known.
func (w *work) image(ctx context.Context, to *datastore.Backup, d disk, socket string, p *progress) error {
	var since *datastore.Digest
	if last, ok := to.Last(ctx, d.device+".img"); ok && d.Known && last.String() == d.Since {
		since = &last
	}
	image, err := to.Image(ctx, d.device+".img", d.Size, since)
	if err != nil {
		return err
	}
	workers := min(datastore.Workers(), max(w.how.Workers, 1))
	if d.pushed {
		err = w.push(ctx, image, d, workers, p)
	} else {
		err = w.pull(ctx, image, d, socket, workers, p)
	}
	if err != nil {
		return err
	}
	ctx = context.WithoutCancel(ctx)
	sum, err := image.Close(ctx)
	if err != nil || d.own {
		return err
	}
	if err := w.moment.Whole(ctx); err != nil {
		return err
	}
	if err := w.moment.Remember(ctx, d.Disk, sum.String()); err != nil {
		w.Log.Warnf("%s: the next backup will read the whole disk instead of being incremental: %s", d.Key, err)
	}
	return nil
}

// pull reads a disk from its export.
func (w *work) pull(ctx context.Context, image *datastore.Image, d disk, socket string, workers int, p *progress) error {
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	source, err := blockreader.Open(ctx, socket, d.Key, workers)
	if err != nil {
		return err
	}
	defer source.Close()
	from := &meter{from: source, size: d.Size, pace: tunnel.Paced(ctx, io.Discard, w.how.Limit<<10), tell: p.tell(d.Size)}
	chunks, size, err := w.chunks(ctx, source, image, d)
	if err != nil {
		return err
	}
	from.read = d.Size - size // the others are done
	watching := make(chan struct{})
	go func() {
		defer close(watching)
		if !d.own {
			w.guard(ctx, stop)
		}
	}()
	err = image.Copy(ctx, from, chunks, workers)
	if cause := context.Cause(ctx); err != nil && cause != nil {
		err = cause
	}
	stop(nil)
	<-watching
	return err
}

// guard ends a copy for which the guest has to wait, or that is wrong already.
func (w *work) guard(ctx context.Context, stop context.CancelCauseFunc) {
	check := w.watch(ctx, func(int64) error { return w.moment.Whole(ctx) })
	for {
		if wait.Sleep(ctx, time.Second) != nil {
			return
		}
		if err := check(0); err != nil && ctx.Err() == nil {
			stop(err)
		}
	}
}

// chunks returns those that are to be read, and their size: the dirty ones, or else all that are no holes.
func (w *work) chunks(ctx context.Context, source *blockreader.Disk, image *datastore.Image, d disk) (chunks iter.Seq[int], size int64, err error) {
	const dirty, zero = 1, 2 // flags of NBD, each in its context
	about, wanted := "base:allocation", func(flags uint32) bool { return flags&zero == 0 }
	if image.Based() {
		about, wanted = fleece.Changed, func(flags uint32) bool { return flags&dirty != 0 }
	}
	bitmap := make([]byte, image.Len()/8+1)
	read := func(n int) bool { return bitmap[n/8]>>(n%8)&1 != 0 }
	err = source.Areas(about, func(offset, size int64, flags uint32) {
		for n := offset / index.ChunkSize; wanted(flags) && n*index.ChunkSize < offset+size; n++ {
			bitmap[n/8] |= 1 << (n % 8)
		}
	})
	if err != nil {
		return nil, 0, err
	}
	for n := range image.Len() {
		if read(n) {
			size += min(index.ChunkSize, d.Size-int64(n)*index.ChunkSize)
		} else if !image.Based() {
			if err := image.Hole(ctx, n); err != nil {
				return nil, 0, err
			}
		}
	}
	w.sayDirty(image, d, size)
	return func(yield func(int) bool) {
		for n := range image.Len() {
			if read(n) && !yield(n) {
				return
			}
		}
	}, size, nil
}

func (w *work) sayDirty(image *datastore.Image, d disk, changed int64) {
	if image.Based() {
		w.Log.Printf("%s: dirty-bitmap status: OK (%s of %s dirty)", d.Key, render.Bytes(float64(changed), 1), render.Bytes(float64(d.Size), 1))
	} else if !d.own {
		w.Log.Printf("%s: dirty-bitmap status: created new", d.Key)
	}
}

// A meter counts what is read, and keeps to a limit.
type meter struct {
	from io.ReaderAt
	size int64
	tell func(int64) error

	mu   sync.Mutex // guards pace and read
	pace io.Writer
	read int64
}

func (m *meter) ReadAt(p []byte, offset int64) (int, error) {
	n, err := m.from.ReadAt(p, offset)
	if err != nil {
		return n, err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.read += int64(n)
	if _, err := m.pace.Write(p[:n]); err != nil {
		return 0, err
	}
	return n, m.tell(m.read)
}

// summary says what was read and what had to be kept.
func (w *work) summary(c datastore.Count, total int64, took time.Duration) {
	part := func(n int64) string { return fmt.Sprintf("%s (%d%%)", render.Bytes(float64(n), 1), n*100/total) }
	reused := total - c.Read + c.Reused
	if c.Zero > 0 {
		w.Log.Printf("backup is sparse: %s total zero data", part(c.Zero))
	}
	if reused > 0 {
		w.Log.Printf("backup was done incrementally, reused %s", part(reused))
	}
	w.Log.Printf("%s, stored %s", transferred(c.Read, took), render.Bytes(float64(c.Sent), 1))
}
