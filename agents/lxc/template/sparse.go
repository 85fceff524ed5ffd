package template

import (
	"archive/tar"
	"bytes"
	"cmp"
	"context"
	"errors"
	"io"
	"os"
	"strconv"
	"strings"
)

// An extent is a part of a file that the archive has data for.
type extent struct{ offset, length int64 }

// maxExtents bounds the memory for the sparse map of one file to 512 MiB.
const maxExtents = 1 << 25

// readExtents reads the sparse map of a member in any of GNU tar's formats. A plain file is one extent.
func (r *tarReader) readExtents(h *tar.Header, header []byte) (err error) {
	records := h.PAXRecords
	size := cmp.Or(records["GNU.sparse.realsize"], records["GNU.sparse.size"])
	switch {
	case h.Typeflag == tar.TypeGNUSparse:
		r.size, err = h.Size, r.readGNUMap(header[386:483])
	case size == "":
		r.size, r.extents = r.stored, []extent{{0, r.stored}}
	case records["GNU.sparse.major"] == "1":
		r.size, err = decimal(size), r.readMapInData()
	default:
		r.size = decimal(size)
		for numbers := strings.Split(records["GNU.sparse.map"], ","); len(numbers) > 1; numbers = numbers[2:] {
			r.extents = append(r.extents, extent{decimal(numbers[0]), decimal(numbers[1])})
		}
	}
	h.Name = cmp.Or(records["GNU.sparse.name"], h.Name)
	if err != nil {
		return unexpected(err)
	}
	var end, sum int64
	for _, e := range r.extents {
		if e.offset < end || e.length < 0 || e.offset > r.size || e.length > r.size-e.offset {
			return errNoTar
		}
		end, sum = e.offset+e.length, sum+e.length
	}
	if sum != r.stored || r.size < 0 {
		return errNoTar
	}
	return nil
}

// decimal returns a number, -1 if the text is none.
func decimal(text string) int64 {
	n, err := strconv.ParseInt(text, 10, 64)
	if err != nil {
		return -1
	}
	return n
}

// readGNUMap reads the old format: entries of 24 bytes, then a byte that announces another block of them.
func (r *tarReader) readGNUMap(entries []byte) error {
	for len(r.extents) <= maxExtents {
		for ; len(entries) > 24; entries = entries[24:] {
			if entries[0] != 0 {
				r.extents = append(r.extents, extent{number(entries[:12]), number(entries[12:24])})
			}
		}
		if entries[0] == 0 {
			return nil
		}
		entries = make([]byte, block)
		if _, err := io.ReadFull(r.in, entries); err != nil {
			return err
		}
	}
	return errNoTar
}

// readMapInData reads format 1.0: lines of numbers in front of the data, padded to a block.
func (r *tarReader) readMapInData() (err error) {
	var used int64
	next := func() int64 {
		line, e := r.in.ReadSlice('\n')
		used, err = used+int64(len(line)), cmp.Or(err, e)
		return decimal(strings.TrimSuffix(string(line), "\n"))
	}
	count := next()
	if err == nil && (count < 0 || count > maxExtents) {
		return errNoTar
	}
	for ; count > 0 && err == nil && used < r.stored; count-- {
		r.extents = append(r.extents, extent{next(), next()})
	}
	if err == nil {
		_, err = r.in.Discard(int(padding(used)))
	}
	r.stored -= used + padding(used)
	return err
}

// holeAhead returns how many bytes of the current file lie before its next data.
func (r *tarReader) holeAhead() int64 {
	for len(r.extents) > 0 && r.at >= r.extents[0].offset+r.extents[0].length {
		r.extents = r.extents[1:]
	}
	if len(r.extents) == 0 {
		return r.size - r.at
	}
	return max(r.extents[0].offset-r.at, 0)
}

// SkipHole moves past a hole at the current position and returns its length.
func (r *tarReader) SkipHole() (int64, error) {
	length := r.holeAhead()
	r.at += length
	return length, nil
}

// Read reads the current file. A hole that was not skipped reads as zeros.
func (r *tarReader) Read(p []byte) (n int, err error) {
	if length := r.holeAhead(); length > 0 {
		n = int(min(int64(len(p)), length))
		clear(p[:n])
		r.at += int64(n)
		return n, nil
	}
	if len(r.extents) == 0 {
		return 0, io.EOF
	}
	e := r.extents[0]
	n, err = io.ReadFull(r.in, p[:min(int64(len(p)), e.offset+e.length-r.at)])
	r.at, r.stored = r.at+int64(n), r.stored-int64(n)
	return n, unexpected(err)
}

// page is the smallest run of zeros that becomes a hole.
const page = 4096 // bytes

var zeros [page]byte

// isZero reports whether up to a page of bytes are all zero.
func isZero(p []byte) bool { return bytes.Equal(p, zeros[:len(p)]) }

// writeContent copies the current file of an archive into a new file, with holes for zeros.
func (t *Target) writeContent(ctx context.Context, to *os.File, from Files) error {
	if t.buffer == nil {
		t.buffer = make([]byte, 64*page)
	}
	holes, knowsHoles := from.(interface{ SkipHole() (int64, error) })
	var at, written int64
	for ctx.Err() == nil {
		if knowsHoles {
			length, err := holes.SkipHole()
			if err != nil {
				return err
			}
			at += length
		}
		n, readErr := from.Read(t.buffer)
		end, err := writePages(to, t.buffer[:n], at)
		if err == nil && t.pacer != nil {
			_, err = t.pacer.Write(t.buffer[:n])
		}
		at, written = at+int64(n), max(written, end)
		switch {
		case err != nil:
			return err
		case readErr == nil:
		case !errors.Is(readErr, io.EOF):
			return readErr
		case written < at:
			return to.Truncate(at)
		default:
			return nil
		}
	}
	return ctx.Err()
}

// writePages writes the pages of p that are not all zero, and returns where its last write ended.
func writePages(to *os.File, p []byte, at int64) (end int64, err error) {
	start := 0 // of the data that is not written yet
	flush := func(upTo int) {
		if upTo > start && err == nil {
			_, err = to.WriteAt(p[start:upTo], at+int64(start))
			end = at + int64(upTo)
		}
	}
	for i := 0; i < len(p); {
		next := min(i+page-int((at+int64(i))%page), len(p))
		if isZero(p[i:next]) {
			flush(i)
			start = next
		}
		i = next
	}
	flush(len(p))
	return end, err
}
