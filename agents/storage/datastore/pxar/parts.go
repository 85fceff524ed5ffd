package pxar

import (
	"archive/tar"
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"

	"golang.org/x/sys/unix"

	"etcpve/agents/storage/datastore/index"
)

// fresh stands for the place of a payload that follows in the stream of PackParts.
const fresh = ^uint64(0)

// Kinds of the items that a payload archive has beside payloads.
const (
	itemStart = 0x834c68c2194a4ed2
	itemTail  = 0x6c72b78b984c81b5
)

// A Before is the last split archive of a directory. Files that have the same size and time in
// there are not read again: their payloads are taken over, in the chunks that they are in.
type Before struct {
	files  *Reader
	next   *tar.Header
	chunks *index.Index
	last   int  // the chunk that was taken over last
	open   bool // nothing came behind it
}

// NewBefore takes an archive without payloads, and the index of those.
func NewBefore(files io.Reader, payloads *index.Index) *Before {
	return &Before{files: NewReader(files, nil), chunks: payloads, last: -1}
}

// earlier reports whether a path comes before another in archives.
func earlier(a, b string) bool {
	for i := range min(len(a), len(b)) {
		if a[i] != b[i] {
			return a[i] == '/' || b[i] != '/' && a[i] < b[i]
		}
	}
	return len(a) < len(b)
}

// same finds the payload of a file that has not changed.
func (b *Before) same(name string, st *unix.Stat_t) (at uint64, ok bool) {
	for b.next == nil || earlier(b.next.Name, name) {
		h, err := b.files.Next()
		if err != nil { // at its end, or damaged: the rest is read anew
			b.next = &tar.Header{Name: "\xff"}
			break
		}
		if b.next = h; h.Name == "." {
			b.next = nil
		}
	}
	h := b.next
	if h.Name != name || h.Typeflag != tar.TypeReg || h.Size != st.Size || h.ModTime.UnixNano() != unix.TimespecToNsec(st.Mtim) {
		return 0, false
	}
	first, last, err := b.chunks.Span(b.files.place, headSize+h.Size)
	if err != nil || first.N < b.last || first.N == b.last && !b.open {
		return 0, false // the rest of a chunk is read, rather than had twice
	}
	b.last = last.N
	return uint64(b.files.place), true
}

// Payload returns how many bytes an archive has of its files' contents.
func Payload(archive *Reader) (sum int64, err error) {
	for {
		h, err := archive.Next()
		if errors.Is(err, io.EOF) {
			return sum, nil
		}
		if err != nil {
			return sum, err
		}
		sum += h.Size
	}
}

// PackParts writes what Split makes a split archive of. Before may be nil.
func PackParts(ctx context.Context, dir *os.File, o Options, before *Before, to io.Writer) error {
	p := newPacker(ctx, to)
	p.parts, p.before = true, before
	p.numbers(itemVersion, 2)
	return p.pack(dir, o)
}

// part writes where the payload of a file is, and the payload itself if it is a new one. That
// is no part of the archive: positions do not count it.
func (p *packer) part(f io.Reader, name string, st *unix.Stat_t) error {
	at, same := fresh, false
	if p.before != nil {
		at, same = p.before.same(name, st)
		p.before.open = same
	}
	if same {
		p.numbers(itemPayloadRef, at, uint64(st.Size))
		return nil
	}
	p.numbers(itemPayloadRef, fresh, uint64(st.Size))
	here := p.at
	err := p.content(f, st.Size)
	p.at = here
	return err
}

// Payloads are the other part of a split archive.
type Payloads interface {
	io.Writer

	// Place returns where the next byte will be.
	Place() int64

	// Again has a part of the last archive's payloads, and returns where it is now.
	Again(at, size int64) (int64, error)
}

// Split makes a split archive of what PackParts writes.
func Split(from io.Reader, meta io.Writer, payloads Payloads) error {
	in, out := bufio.NewReaderSize(from, 1<<16), bufio.NewWriter(meta)
	if _, err := payloads.Write(appendItem(nil, itemStart)); err != nil {
		return err
	}
	for {
		head, err := in.Peek(headSize)
		if errors.Is(err, io.EOF) && len(head) == 0 {
			break
		}
		if err != nil {
			return whole(err)
		}
		kind, size := binary.LittleEndian.Uint64(head), int64(binary.LittleEndian.Uint64(head[8:]))
		if kind != itemPayloadRef {
			if _, err := io.CopyN(out, in, size); err != nil {
				return whole(err)
			}
			continue
		}
		ref := make([]byte, headSize+16)
		if _, err := io.ReadFull(in, ref); err != nil {
			return whole(err)
		}
		at, err := payload(in, binary.LittleEndian.Uint64(ref[headSize:]), int64(binary.LittleEndian.Uint64(ref[headSize+8:])), payloads)
		if err != nil {
			return err
		}
		binary.LittleEndian.PutUint64(ref[headSize:], uint64(at))
		if _, err := out.Write(ref); err != nil {
			return err
		}
	}
	_, err := payloads.Write(appendItem(nil, itemTail))
	return errors.Join(err, out.Flush())
}

// payload has one payload stored, or taken over, and returns where.
func payload(in io.Reader, place uint64, size int64, payloads Payloads) (at int64, err error) {
	if place != fresh {
		return payloads.Again(int64(place), headSize+size)
	}
	at = payloads.Place()
	head := binary.LittleEndian.AppendUint64(binary.LittleEndian.AppendUint64(nil, itemPayload), uint64(headSize+size))
	if _, err = payloads.Write(head); err == nil {
		_, err = io.CopyN(payloads, in, size)
	}
	if err != nil {
		return 0, fmt.Errorf("file content of %d bytes: %w", size, whole(err))
	}
	return at, nil
}
