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

// Store writes the VM that a task is about into a snapshot of a datastore. It reads only what was
// written since the last backup there, if that is known.
func Store(ctx context.Context, j job.Job, o job.Backup, to *datastore.Backup) error {
	w := start(j, o)
	prepare := func(d *disk) {
		d.Marked = true
		if last, ok := to.Last(ctx, d.device+".img"); ok {
			d.Since = last.String()
		}
	}
	return w.do(ctx, prepare, func(ctx context.Context, c *guest.Config) error {
		config, err := w.archived(c)
		if err != nil {
			return err
		}
		firewall, err := w.firewall(ctx)
		if err == nil && firewall != nil {
			err = to.Blob(ctx, "fw.conf", firewall)
		}
		if err == nil {
			err = to.Blob(ctx, "qemu-server.conf", []byte(config))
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
	if err := w.serve(ctx); err != nil {
		return err
	}
	p := newProgress(w.Log, w.total(), func() int64 { return to.Count().Sent })
	if err := w.eachDisk(ctx, p, func(i int) error { return w.image(ctx, to, &w.disks[i], p) }); err != nil {
		return err
	}
	w.summary(to.Count(), p.total, time.Since(p.began))
	return nil
}

// exports returns the socket on which the separate process or the VM's QEMU exports its disks.
func (w *work) exports(own bool) string {
	if own {
		return w.other.Exports
	}
	return cmdline.RunFile(w.vm.RunDir, w.VMID, "dump")
}

// serve has the unread disks exported, each by the process that has it open.
func (w *work) serve(ctx context.Context) error {
	for _, own := range []bool{false, true} {
		socket := w.exports(own)
		shown := map[string]fleece.Disk{}
		for _, d := range w.disks {
			if d.own == own && !d.pushed && !d.isRead && !d.isUnchanged {
				shown[d.shown] = d.Disk
			}
		}
		if len(shown) == 0 {
			continue
		}
		if err := os.Remove(socket); err != nil && !errors.Is(err, os.ErrNotExist) {
			return err
		}
		from := w.moment
		if own {
			from.Talk = w.other.Talk
		}
		if err := from.Serve(ctx, socket, shown); err != nil {
			return err
		}
	}
	return nil
}

// image copies a disk: what has changed, if that is known.
func (w *work) image(ctx context.Context, to *datastore.Backup, d *disk, p *progress) error {
	saved := w.savedChanges(ctx, *d)
	isKnown := d.Known || saved != nil
	var since *datastore.Digest
	if last, ok := to.Last(ctx, d.device+".img"); ok && isKnown && last.String() == d.Since {
		since = &last
	}
	image, err := to.Image(ctx, d.device+".img", d.Size, since)
	if err != nil {
		return err
	}
	if saved != nil && image.Based() {
		d.unread = saved
		w.sayDirty(image, *d, saved.bytes(d.Size))
	}
	if err = w.fill(ctx, image, d, p); errors.Is(err, errStarted) {
		if err = w.handOver(ctx); err == nil {
			err = w.serve(ctx)
		}
		if err == nil {
			err = w.fill(ctx, image, d, p)
		}
	}
	if err != nil {
		return err
	}
	ctx = context.WithoutCancel(ctx)
	sum, err := image.Close(ctx)
	if err == nil && !d.own {
		err = w.moment.Whole(ctx)
	}
	if err != nil {
		return err
	}
	if err := w.remember(ctx, *d, sum.String()); err != nil {
		w.Log.Warnf("%s: the next backup will read the whole disk instead of being incremental: %s", d.Key, err)
	}
	return nil
}

// fill writes the unread chunks of a disk.
func (w *work) fill(ctx context.Context, image *datastore.Image, d *disk, p *progress) error {
	if d.isUnchanged { // if the image has no base after all, closing it fails
		return nil
	}
	workers := min(datastore.Workers(), max(w.how.Workers, 1))
	if d.pushed {
		return w.push(ctx, image, *d, workers, p)
	}
	return w.pull(ctx, image, d, workers, p)
}

// pull reads a disk from its export. After errStarted, each chunk is either stored or still unread.
func (w *work) pull(ctx context.Context, image *datastore.Image, d *disk, workers int, p *progress) error {
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	source, err := blockreader.Open(ctx, w.exports(d.own), d.Key, workers)
	if err != nil {
		return err
	}
	defer source.Close()
	if d.unread == nil {
		if d.unread, err = w.chunks(ctx, source, image, *d); err != nil {
			return err
		}
	}
	unhurried, hurry := context.WithCancelCause(ctx) // a guest waits for the chunks that are under way
	defer hurry(nil)
	from := &meter{from: source, read: d.Size - d.unread.bytes(d.Size), pace: tunnel.Paced(unhurried, io.Discard, w.limit(*d)), tell: p.tell(d.Size)}
	var watching sync.WaitGroup
	if w.isStopped {
		watching.Go(func() { guard(ctx, startPoll, w.watch(ctx, func(int64) error { return nil }), hurry) })
	} else if !d.own {
		watching.Go(func() { guard(ctx, time.Second, w.watch(ctx, func(int64) error { return w.moment.Whole(ctx) }), stop) })
	}
	err = image.Copy(ctx, from, d.unread.drain(unhurried), workers)
	if err == nil && d.unread.bytes(d.Size) > 0 {
		err = context.Cause(unhurried)
	} else if cause := context.Cause(ctx); err != nil && cause != nil {
		err = cause
	}
	stop(nil)
	watching.Wait()
	return err
}

// startPoll is how often the backup of a stopped VM looks whether that has been started.
const startPoll = 100 * time.Millisecond

// guard ends a copy for which the guest has to wait, or that is wrong already.
func guard(ctx context.Context, period time.Duration, check func(int64) error, stop context.CancelCauseFunc) {
	for wait.Sleep(ctx, period) == nil {
		if err := check(0); err != nil && ctx.Err() == nil {
			stop(err)
			return
		}
	}
}

// chunks returns those that are to be read: the dirty ones, or else all that are no holes.
func (w *work) chunks(ctx context.Context, source *blockreader.Disk, image *datastore.Image, d disk) (chunkSet, error) {
	const dirty, zero = 1, 2 // flags of NBD, each in its context
	about, wanted := "base:allocation", func(flags uint32) bool { return flags&zero == 0 }
	if image.Based() {
		about, wanted = fleece.Changed, func(flags uint32) bool { return flags&dirty != 0 }
	}
	chunks := newChunkSet(d.Size)
	err := source.Areas(about, func(offset, size int64, flags uint32) {
		if wanted(flags) {
			chunks.add(offset, size)
		}
	})
	for n := 0; n < image.Len() && err == nil && !image.Based(); n++ {
		if !chunks.has(n) {
			err = image.Hole(ctx, n)
		}
	}
	if err != nil {
		return nil, err
	}
	w.sayDirty(image, d, chunks.bytes(d.Size))
	return chunks, nil
}

// A chunkSet has a bit for each chunk of a disk.
type chunkSet []byte

func newChunkSet(diskSize int64) chunkSet { return make(chunkSet, diskSize/index.ChunkSize/8+1) }

// add adds the chunks that have a part of a range of the disk.
func (c chunkSet) add(offset, size int64) {
	for n := offset / index.ChunkSize; n*index.ChunkSize < offset+size; n++ {
		c[n/8] |= 1 << (n % 8)
	}
}

func (c chunkSet) has(n int) bool { return c[n/8]>>(n%8)&1 != 0 }

// bytes returns how much the chunks hold of a disk with a size.
func (c chunkSet) bytes(diskSize int64) (sum int64) {
	for n := range 8 * len(c) {
		if c.has(n) {
			sum += min(index.ChunkSize, diskSize-int64(n)*index.ChunkSize)
		}
	}
	return sum
}

// drain takes the chunks out in their order, until ctx ends.
func (c chunkSet) drain(ctx context.Context) iter.Seq[int] {
	return func(yield func(int) bool) {
		for n := range 8 * len(c) {
			if !c.has(n) {
				continue
			}
			if ctx.Err() != nil || !yield(n) {
				return
			}
			c[n/8] &^= 1 << (n % 8)
		}
	}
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
	_, _ = m.pace.Write(p[:n]) // it fails only when its context has lifted the limit
	return n, m.tell(m.read)
}

// summary says what was read and what had to be kept.
func (w *work) summary(c datastore.Count, total int64, took time.Duration) {
	part := func(n int64) string {
		return fmt.Sprintf("%s (%d%%)", render.Bytes(float64(n), 1), n*100/max(total, 1))
	}
	reused := total - c.Read + c.Reused
	if c.Zero > 0 {
		w.Log.Printf("backup is sparse: %s total zero data", part(c.Zero))
	}
	if reused > 0 {
		w.Log.Printf("backup was done incrementally, reused %s", part(reused))
	}
	w.Log.Printf("%s, stored %s", transferred(c.Read, took), render.Bytes(float64(c.Sent), 1))
}
