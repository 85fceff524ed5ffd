// Package seekable writes and reads the seekable format of zstd: independent frames, followed
// by a table of their sizes in a skippable frame. Every zstd decompresses such a file; with the
// table, any part of it can be read without what comes before.
//
// It owns the table and the concurrent compression of frames. It never knows what is in them.
package seekable

import (
	"bufio"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"sort"

	"github.com/klauspost/compress/zstd"

	"etcpve/agents/kit/spill"
	"etcpve/agents/storage/lru"
)

const (
	tableMagic  = 0x184d2a5e
	footerMagic = 0x8f92eab1
	headerSize  = 8 // of the table: magic and length
	entrySize   = 8 // compressed and plain size of a frame
	footerSize  = 9 // number of frames, flags, magic

	maxFrame = 4 << 20 // plain bytes
)

// ErrNoTable says that a file is not in the form that a Writer gives it.
var ErrNoTable = errors.New("the zstd file was compressed without a seek table, so it can only be read from start to end")

// ErrDamaged says that a frame cannot be decompressed.
var ErrDamaged = errors.New("damaged")

// A Reader reads the plain content of a file, from several goroutines at a time.
type Reader struct {
	file    io.ReaderAt
	starts  *spill.Buffer // the position of each frame and of the end, two words each
	frames  int
	size    int64
	decoder *zstd.Decoder
	cache   lru.Cache[position]
}

type position struct{ compressed, plain int64 }

// NewReader reads the table of a file of a size.
func NewReader(file io.ReaderAt, size int64) (*Reader, error) {
	var footer [footerSize]byte
	if size < headerSize+footerSize {
		return nil, ErrNoTable
	}
	if n, err := file.ReadAt(footer[:], size-footerSize); n < footerSize {
		return nil, err
	}
	frames := int64(binary.LittleEndian.Uint32(footer[:]))
	table := size - footerSize - frames*entrySize
	if binary.LittleEndian.Uint32(footer[5:]) != footerMagic || footer[4] != 0 || table < headerSize {
		return nil, ErrNoTable
	}
	entries := bufio.NewReader(io.NewSectionReader(file, table, frames*entrySize))
	var end position
	var entry [entrySize]byte
	starts := new(spill.Buffer)
	for n := range frames {
		if _, err := io.ReadFull(entries, entry[:]); err != nil {
			return nil, err
		}
		compressed, plain := int64(binary.LittleEndian.Uint32(entry[:])), int64(binary.LittleEndian.Uint32(entry[4:]))
		if plain == 0 || plain > maxFrame || compressed > 2*maxFrame {
			return nil, ErrNoTable
		}
		end = position{end.compressed + compressed, end.plain + plain}
		if err := cmp.Or(starts.SetWord(2*n+2, uint64(end.compressed)), starts.SetWord(2*n+3, uint64(end.plain))); err != nil {
			return nil, err
		}
	}
	if end.compressed != table-headerSize {
		return nil, ErrNoTable
	}
	decoder, err := zstd.NewReader(nil, zstd.WithDecoderMaxMemory(2*maxFrame))
	return &Reader{file: file, starts: starts, frames: int(frames), size: end.plain, decoder: decoder}, err
}

// Size returns the length of the plain content.
func (r *Reader) Size() int64 { return r.size }

// ReadAt reads a part of the plain content.
func (r *Reader) ReadAt(p []byte, offset int64) (n int, err error) {
	for n < len(p) {
		at := offset + int64(n)
		if at < 0 || at >= r.Size() {
			return n, io.EOF
		}
		start, end, err := r.find(at)
		if err != nil {
			return n, err
		}
		content, err := r.cache.Get(start, func() ([]byte, error) { return r.frame(start, end) })
		if err != nil {
			return n, fmt.Errorf("zstd frame at %d: %w", start.compressed, err)
		}
		n += copy(p[n:], content[at-start.plain:])
	}
	return n, nil
}

// find returns the bounds of the frame that has a byte of the plain content.
func (r *Reader) find(offset int64) (start, end position, err error) {
	word := func(n int) int64 {
		value, e := r.starts.Word(int64(n))
		err = cmp.Or(err, e)
		return int64(value)
	}
	n := 2 * sort.Search(r.frames, func(n int) bool { return word(2*n+3) > offset })
	start, end = position{word(n), word(n + 1)}, position{word(n + 2), word(n + 3)}
	return start, end, err
}

func (r *Reader) frame(start, end position) ([]byte, error) {
	compressed := make([]byte, end.compressed-start.compressed)
	if n, err := r.file.ReadAt(compressed, start.compressed); n < len(compressed) {
		return nil, err
	}
	content, err := r.decoder.DecodeAll(compressed, nil)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrDamaged, err)
	}
	if size := end.plain - start.plain; int64(len(content)) != size {
		return nil, fmt.Errorf("%w: it has %d bytes, expected %d", ErrDamaged, len(content), size)
	}
	return content, nil
}
