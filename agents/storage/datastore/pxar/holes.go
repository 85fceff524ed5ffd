package pxar

import "io"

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
