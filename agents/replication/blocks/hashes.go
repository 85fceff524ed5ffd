package blocks

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"io"
	"os"

	"etcpve/agents/kit/guests/replica"
)

// HashLength is the length of a block's hash in bytes: the first half of its SHA-256, or zeros for a
// block of zeros.
const HashLength = 16

func hashOf(block []byte) (sum [HashLength]byte) {
	if !isZero(block) {
		whole := sha256.Sum256(block)
		copy(sum[:], whole[:])
	}
	return sum
}

// A Hasher is a Sink that writes the hash of each block. It needs whole blocks in ascending order.
type Hasher struct{ To io.Writer }

// WriteAt hashes a piece.
func (h Hasher) WriteAt(data []byte, _ int64) (done int, err error) {
	for ; done < len(data) && err == nil; done += size {
		sum := hashOf(data[done:min(done+size, len(data))])
		_, err = h.To.Write(sum[:])
	}
	return len(data), err
}

// ZeroAt hashes a hole.
func (h Hasher) ZeroAt(_, length int64) (err error) {
	for left := (length + size - 1) / size * HashLength; left > 0 && err == nil; left -= piece {
		_, err = h.To.Write(zeros[:min(left, piece)])
	}
	return err
}

// A Filter is a Sink that passes on only the blocks that differ from a copy.
type Filter struct {
	// Hashes has those of the copy's blocks, and is kept up to date with what is passed on. Blocks
	// beyond its end count as zeros.
	Hashes *os.File
	Length int64 // of the volume
	To     replica.Sink
}

// unknown matches no block.
var unknown = [HashLength]byte{0: 1}

// update stores a block's hash and reports whether it differs.
func (f Filter) update(block int64, sum [HashLength]byte) (bool, error) {
	var old [HashLength]byte
	if _, err := f.Hashes.ReadAt(old[:], block*HashLength); err != nil && err != io.EOF {
		return false, fmt.Errorf("read block hashes: %w", err)
	}
	if old == sum && sum != unknown {
		return false, nil
	}
	_, err := f.Hashes.WriteAt(sum[:], block*HashLength)
	return true, err
}

// Forget makes the blocks of a range count as different, whatever they hold.
func (f Filter) Forget(offset, length int64) error {
	for block := offset / size; block*size < offset+length; block++ {
		if _, err := f.Hashes.WriteAt(unknown[:], block*HashLength); err != nil {
			return err
		}
	}
	return nil
}

// part returns how much of a range lies in its first block, and whether that is the whole block.
func (f Filter) part(offset, length int64) (n int64, whole bool) {
	n = min(length, size-offset%size)
	return n, offset%size == 0 && (n == size || offset+n == f.Length)
}

// WriteAt passes on the blocks of a piece that differ.
func (f Filter) WriteAt(data []byte, offset int64) (int, error) {
	for rest := data; len(rest) > 0; {
		n, whole := f.part(offset, int64(len(rest)))
		sum := unknown
		if whole {
			sum = hashOf(rest[:n])
		}
		differs, err := f.update(offset/size, sum)
		if differs && err == nil {
			_, err = f.To.WriteAt(rest[:n], offset)
		}
		if err != nil {
			return 0, err
		}
		rest, offset = rest[n:], offset+n
	}
	return len(data), nil
}

// span is how many blocks of a hole are compared at once.
const span = 1024

// ZeroAt passes on the blocks of a hole that the copy does not have as zeros.
func (f Filter) ZeroAt(offset, length int64) error {
	for checked := offset; length > 0; {
		if offset >= checked && offset%size == 0 && length >= span*size {
			sums := make([]byte, span*HashLength)
			if _, err := f.Hashes.ReadAt(sums, offset/size*HashLength); (err == nil || err == io.EOF) && bytes.Equal(sums, zeros[:len(sums)]) {
				offset, length = offset+span*size, length-span*size
				continue
			}
			checked = offset + span*size
		}
		n, _ := f.part(offset, length)
		if _, err := f.WriteAt(zeros[:n], offset); err != nil {
			return err
		}
		offset, length = offset+n, length-n
	}
	return nil
}
