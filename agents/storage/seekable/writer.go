package seekable

import (
	"bytes"
	"encoding/binary"
	"io"
	"runtime"
	"slices"
	"sync"

	"etcpve/agents/kit/spill"
	"etcpve/agents/storage/libzstd"
)

// A Writer compresses a stream. Each Write begins a new frame, so the caller decides which parts
// can be read cheaply by themselves. It is for one goroutine, which ends with Close.
type Writer struct {
	to      io.Writer
	encoder *libzstd.Encoder
	ring    []frame // being compressed; the oldest is at next
	next    int
	table   spill.Buffer
	frames  int64 // in the table
	err     error
}

// A frame has buffers that are used again.
type frame struct {
	plain, compressed []byte
	err               error // of the compression
	busy              sync.WaitGroup
}

// NewWriter returns a Writer that compresses on a number of threads.
func NewWriter(to io.Writer, threads int) *Writer {
	threads = min(threads, runtime.GOMAXPROCS(0))
	// Twice as many frames as it takes to keep the threads busy: every other one may be a small header.
	return &Writer{to: to, encoder: libzstd.NewEncoder(threads, true), ring: make([]frame, 2*(threads+1))}
}

// Write adds frames. An error of the target may be returned by a later call.
func (w *Writer) Write(p []byte) (int, error) {
	for part := range slices.Chunk(p, maxFrame) {
		f := w.retire()
		if w.err != nil {
			return 0, w.err
		}
		f.plain = append(f.plain, part...)
		f.busy.Go(func() { f.compressed, f.err = w.encoder.AppendFrame(f.compressed[:0], f.plain) })
	}
	return len(p), nil
}

// retire writes the oldest frame, and returns it empty.
func (w *Writer) retire() *frame {
	f := &w.ring[w.next]
	w.next = (w.next + 1) % len(w.ring)
	f.busy.Wait()
	if len(f.plain) > 0 && w.err == nil {
		w.err = w.write(f)
	}
	f.plain = f.plain[:0]
	return f
}

func (w *Writer) write(f *frame) error {
	if f.err != nil {
		return f.err
	}
	if _, err := w.to.Write(f.compressed); err != nil {
		return err
	}
	_, err := w.table.WriteAt(appendWords(nil, uint32(len(f.compressed)), uint32(len(f.plain))), w.frames*entrySize)
	w.frames++
	return err
}

// Close writes the last frames and the table. It does not close the target.
func (w *Writer) Close() error {
	defer w.table.Close()
	for range len(w.ring) {
		w.retire()
	}
	if w.err != nil {
		return w.err
	}
	header := appendWords(nil, tableMagic, uint32(w.frames*entrySize+footerSize))
	footer := appendWords(append(appendWords(nil, uint32(w.frames)), 0), footerMagic)
	_, err := io.Copy(w.to, io.MultiReader(bytes.NewReader(header), io.NewSectionReader(&w.table, 0, w.frames*entrySize), bytes.NewReader(footer)))
	return err
}

func appendWords(to []byte, words ...uint32) []byte {
	for _, word := range words {
		to = binary.LittleEndian.AppendUint32(to, word)
	}
	return to
}
