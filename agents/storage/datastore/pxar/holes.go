package pxar

import (
	"errors"
	"io"
	"os"

	"golang.org/x/sys/unix"
)

// SkipHole moves past zeros at the current position of a file, if the archive's source can tell
// them without returning them, and returns their length.
func (r *Reader) SkipHole() (int64, error) {
	if payload, split := r.content.(*io.SectionReader); split {
		length := zerosAhead(payload, 0, payload.Size())
		_, err := payload.Seek(length, io.SeekCurrent)
		return length, err
	}
	archive, ok := r.from.(*io.SectionReader)
	if !ok {
		return 0, nil
	}
	length := zerosAhead(archive, int64(r.in.Buffered()), r.left)
	r.left -= length
	return length, r.skip(length)
}

// smallestHole is the size below which it does not pay to ask for zeros.
const smallestHole = 1 << 20 // bytes

// zerosAhead returns the length of the zeros in a section, at most limit. The caller has read
// buffered bytes beyond its own position.
func zerosAhead(s *io.SectionReader, buffered, limit int64) int64 {
	outer, start, size := s.Outer()
	source, ok := outer.(interface{ ZerosAt(offset int64) int64 })
	at, _ := s.Seek(0, io.SeekCurrent) // never fails
	at -= buffered
	if limit = min(limit, size-at); !ok || limit < smallestHole {
		return 0
	}
	return min(source.ZerosAt(start+at), limit)
}

// A sparseFile reads a file without asking the kernel for its holes, which would fill the page cache
// with zeros.
type sparseFile struct {
	f                *os.File
	size, at         int64
	holeEnd, dataEnd int64 // of the next hole, and of the data behind it
}

func (s *sparseFile) Read(p []byte) (n int, err error) {
	if s.at >= s.size {
		return 0, io.EOF
	}
	if s.at >= s.dataEnd {
		s.findData()
	}
	if s.at < s.holeEnd {
		n = int(min(int64(len(p)), s.holeEnd-s.at))
		clear(p[:n])
	} else {
		n, err = s.f.ReadAt(p[:min(int64(len(p)), s.dataEnd-s.at)], s.at)
	}
	s.at += int64(n)
	return n, err
}

// findData takes the rest of the file for data where the file system cannot tell.
func (s *sparseFile) findData() {
	s.holeEnd, s.dataEnd = s.at, s.size
	start, err := s.f.Seek(s.at, unix.SEEK_DATA)
	if errors.Is(err, unix.ENXIO) {
		s.holeEnd = s.size
	}
	if err != nil {
		return
	}
	s.holeEnd = start
	if end, err := s.f.Seek(start, unix.SEEK_HOLE); err == nil && end > start {
		s.dataEnd = end
	}
}
