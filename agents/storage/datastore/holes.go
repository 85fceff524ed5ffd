package datastore

import "bytes"

// ZerosAt returns how many bytes from an offset on lie in chunks of zeros. Such a chunk is loaded
// once, however often the index repeats it.
func (f *File) ZerosAt(offset int64) int64 {
	first, err := f.index.At(offset)
	if err != nil {
		return 0 // reading reports it
	}
	content, err := f.chunk(first)
	if err != nil || len(content) == 0 || content[0] != 0 || !bytes.Equal(content[1:], content[:len(content)-1]) {
		return 0
	}
	end := first.Start + int64(first.Size())
	for end < f.Size() {
		next, err := f.index.At(end)
		if err != nil || next.Digest != first.Digest || next.Size() != first.Size() {
			break
		}
		end += int64(next.Size())
	}
	return end - offset
}
