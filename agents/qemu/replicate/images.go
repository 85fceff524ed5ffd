package replicate

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"etcpve/agents/kit/confine"
	"etcpve/agents/kit/guests/replica"
	"etcpve/agents/kit/host"
	"etcpve/agents/qemu/archive/blockreader"
	"etcpve/agents/qemu/archive/blockwriter"
	"etcpve/agents/storage"
)

// Images reads and writes the images of any format through qemu-nbd.
type Images struct{}

// An export is an image that qemu-nbd serves until it is closed.
type export struct {
	*blockreader.Disk
	end func()
}

func (e export) Close() error {
	defer e.end()
	return e.Disk.Close()
}

// Length returns the size in bytes.
func (e export) Length() (int64, error) { return e.Size, nil }

// Data names the ranges that may hold something other than zeros.
func (e export) Data(tell func(offset, length int64) error) error {
	const zero = 2 // flag of NBD
	return e.ranges("base:allocation", func(flags uint32) bool { return flags&zero == 0 }, tell)
}

func (e export) ranges(about string, wanted func(flags uint32) bool, tell func(offset, length int64) error) (failure error) {
	err := e.Areas(about, func(offset, length int64, flags uint32) {
		if failure == nil && wanted(flags) {
			failure = tell(offset, length)
		}
	})
	if failure != nil {
		return failure
	}
	return err
}

// openWait is how long qemu-nbd may take to open an image.
const openWait = time.Minute

// serve opens an image read-only, even if a guest has it open.
func serve(ctx context.Context, b storage.Blockdev, args ...string) (export, error) {
	dir, err := os.MkdirTemp("", "replicate")
	if err != nil {
		return export{}, err
	}
	socket := filepath.Join(dir, "nbd")
	argv := append([]string{"qemu-nbd", "--socket", socket, "--read-only", "--persistent", "--shared=4", "--cache=none"}, args...)
	command := host.Command{Argv: append(argv, "--image-opts", b.ImageOpts()+",force-share=on"), Confine: b.Files().ReadOnly().With(confine.Files{Write: []string{dir}})}
	serving, stop := context.WithCancel(ctx)
	var failure error
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		_, failure = host.System{}.Run(serving, command)
	}()
	e := export{end: func() { stop(); <-ended; os.RemoveAll(dir) }}
	for late := time.After(openWait); ; {
		if e.Disk, err = blockreader.Open(ctx, socket, "", 1); err == nil {
			return e, nil
		}
		select {
		case <-time.After(10 * time.Millisecond):
			continue
		case <-ended:
			err = failure
		case <-late:
		}
		e.end()
		return export{}, fmt.Errorf("cannot open the image: %w", errors.Join(err, ctx.Err()))
	}
}

// Read opens an image for reading, or a snapshot inside it. A running guest never changes such a snapshot.
func (Images) Read(ctx context.Context, b storage.Blockdev) (replica.Reader, error) {
	if b.Internal != "" {
		return serve(ctx, b, "--load-snapshot=snapshot.name="+b.Internal)
	}
	return serve(ctx, b)
}

// Write opens an image for writing.
func (Images) Write(ctx context.Context, b storage.Blockdev) (replica.SinkCloser, error) {
	w, err := blockwriter.Open(ctx, host.System{}, b.ImageOpts(), b.Files())
	if err != nil {
		return nil, err
	}
	return &flushingWriter{Writer: w}, nil
}

// A flushingWriter flushes an image after every replica.FlushEvery bytes.
type flushingWriter struct {
	*blockwriter.Writer
	unflushed int // bytes
}

func (w *flushingWriter) WriteAt(data []byte, offset int64) (int, error) {
	if w.unflushed += len(data); w.unflushed > replica.FlushEvery {
		w.unflushed = len(data)
		if err := w.Flush(); err != nil {
			return 0, err
		}
	}
	return w.Writer.WriteAt(data, offset)
}

// Changes names the ranges that a dirty bitmap in a qcow2 file has marked.
func (Images) Changes(ctx context.Context, file, bitmap string, tell func(offset, length int64) error) error {
	b, err := storage.PathBlockdev(file, "qcow2")
	if err != nil {
		return err
	}
	e, err := serve(ctx, b, "--bitmap", bitmap)
	if err != nil {
		return err
	}
	const dirty = 1 // flag of NBD
	return errors.Join(e.ranges("qemu:dirty-bitmap:"+bitmap, func(flags uint32) bool { return flags&dirty != 0 }, tell), e.Close())
}
