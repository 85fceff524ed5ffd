package blocks

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"

	"etcpve/agents/kit/guests/replica"
)

// This file lets a run skip what an interrupted one has sent. The target lists its journal as a series
// of receipts: offset and length as big-endian 64-bit numbers, and a hash.
const (
	unit          = 4 << 10 // bytes for each hash; dirty bitmaps are no finer
	receiptLength = 16 + HashLength
)

// Receipts is a Sink that writes a receipt for each change. Only whole units of data get a hash.
type Receipts struct{ To io.Writer }

func (r Receipts) write(offset, length int64, sum [HashLength]byte) error {
	head := binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(nil, uint64(offset)), uint64(length))
	_, err := r.To.Write(append(head, sum[:]...))
	return err
}

// WriteAt lists the units of a piece.
func (r Receipts) WriteAt(data []byte, offset int64) (int, error) {
	return len(data), eachUnit(data, offset, func(part []byte, at int64, sum [HashLength]byte) error { return r.write(at, int64(len(part)), sum) })
}

// ZeroAt lists a range of zeros.
func (r Receipts) ZeroAt(offset, length int64) error {
	return r.write(offset, length, [HashLength]byte{})
}

// eachUnit splits a piece at the borders of units. A part that is less than a unit has the zero hash.
func eachUnit(data []byte, offset int64, do func(part []byte, at int64, sum [HashLength]byte) error) error {
	for len(data) > 0 {
		part := data[:min(int64(len(data)), unit-offset%unit)]
		var sum [HashLength]byte
		if len(part) == unit {
			sum = hashOf(part)
		}
		if err := do(part, offset, sum); err != nil {
			return err
		}
		data, offset = data[len(part):], offset+int64(len(part))
	}
	return nil
}

// Received knows which units of a volume the journal on the target has, in a sparse file of hashes.
type Received struct{ Hashes *os.File }

// Load reads the receipts of a volume of a length, and tells of the range of each.
func (r Received) Load(from io.Reader, length int64, tell func(offset, length int64) error) error {
	in, receipt := bufio.NewReader(from), make([]byte, receiptLength)
	for {
		if _, err := io.ReadFull(in, receipt); err == io.EOF {
			return nil
		} else if err != nil {
			return err
		}
		offset, n, sum := int64(binary.BigEndian.Uint64(receipt)), int64(binary.BigEndian.Uint64(receipt[8:])), receipt[16:]
		if offset < 0 || n <= 0 || offset > length-n {
			return fmt.Errorf("a receipt for %d bytes at offset %d is outside of a volume of %d bytes", n, offset, length)
		}
		first, end := offset/unit*HashLength, (offset+n+unit-1)/unit*HashLength
		var err error
		if isZero(sum) { // it replaces what an earlier change has put there
			err = (&File{File: r.Hashes}).ZeroAt(first, end-first)
		} else {
			_, err = r.Hashes.WriteAt(sum, first)
		}
		if err = errors.Join(err, tell(offset, n)); err != nil {
			return err
		}
	}
}

// Skip returns a Sink that passes on what the journal lacks. It serves for one pass over the volume.
func (r Received) Skip(to replica.Sink) replica.Sink { return skipper{to, r.Hashes} }

type skipper struct {
	replica.Sink
	hashes *os.File
}

func (s skipper) WriteAt(data []byte, offset int64) (int, error) {
	start := offset // of what is neither skipped nor passed on yet
	passUpTo := func(end int64) (err error) {
		if end > start {
			_, err = s.Sink.WriteAt(data[start-offset:end-offset], start)
		}
		return err
	}
	err := eachUnit(data, offset, func(_ []byte, at int64, sum [HashLength]byte) error {
		var received [HashLength]byte
		if _, err := s.hashes.ReadAt(received[:], at/unit*HashLength); err != nil && err != io.EOF {
			return err
		}
		if isZero(sum[:]) || sum != received {
			return nil
		}
		err := passUpTo(at)
		start = at + unit
		return err
	})
	if err != nil {
		return 0, err
	}
	return len(data), passUpTo(offset + int64(len(data)))
}
