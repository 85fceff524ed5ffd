package blocks

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"io"

	"etcpve/agents/kit/guests/replica"
)

// A stream of changes is a series of records: one byte for the kind, then offset and length as
// big-endian 64-bit numbers, then the data if there is any.
const (
	dataRecord = 'D'
	zeroRecord = 'Z'
	headLength = 17
)

// An Encoder is a Sink that writes a stream of changes. Blocks of zeros take no space in it.
type Encoder struct {
	to *bufio.Writer
}

// NewEncoder begins a stream, which Flush completes.
func NewEncoder(to io.Writer) *Encoder { return &Encoder{bufio.NewWriterSize(to, 256<<10)} }

func (e *Encoder) head(kind byte, offset, length int64) error {
	head := binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64([]byte{kind}, uint64(offset)), uint64(length))
	_, err := e.to.Write(head)
	return err
}

// WriteAt adds a piece of data.
func (e *Encoder) WriteAt(data []byte, offset int64) (done int, err error) {
	for done < len(data) && err == nil {
		block := data[done:min(done+size, len(data))]
		if at := offset + int64(done); isZero(block) {
			err = e.ZeroAt(at, int64(len(block)))
		} else if err = e.head(dataRecord, at, int64(len(block))); err == nil {
			_, err = e.to.Write(block)
		}
		done += len(block)
	}
	return done, err
}

// ZeroAt adds a range of zeros.
func (e *Encoder) ZeroAt(offset, length int64) error { return e.head(zeroRecord, offset, length) }

// Flush writes what is buffered.
func (e *Encoder) Flush() error { return e.to.Flush() }

// Decode plays a stream of changes to a volume of a length.
func Decode(to replica.Sink, from io.Reader, length int64) error {
	in, head, data := bufio.NewReaderSize(from, 256<<10), make([]byte, headLength), make([]byte, size)
	for {
		if _, err := io.ReadFull(in, head); err == io.EOF {
			return nil
		} else if err != nil {
			return err
		}
		offset, n := int64(binary.BigEndian.Uint64(head[1:])), int64(binary.BigEndian.Uint64(head[9:]))
		var err error
		switch {
		case offset < 0 || n <= 0 || offset > length-n:
			err = fmt.Errorf("%d bytes at offset %d are outside of a volume of %d bytes", n, offset, length)
		case head[0] == zeroRecord:
			err = to.ZeroAt(offset, n)
		case head[0] != dataRecord || n > size:
			err = errors.New("the stream of changed blocks is damaged")
		default:
			if _, err = io.ReadFull(in, data[:n]); err == io.EOF {
				err = io.ErrUnexpectedEOF
			} else if err == nil {
				_, err = to.WriteAt(data[:n], offset)
			}
		}
		if err != nil {
			return err
		}
	}
}

// Extents is a Sink that passes on only where data is written.
type Extents func(offset, length int64) error

// WriteAt tells of the range.
func (tell Extents) WriteAt(data []byte, offset int64) (int, error) {
	return len(data), tell(offset, int64(len(data)))
}

// ZeroAt does nothing.
func (Extents) ZeroAt(int64, int64) error { return nil }

// WithoutZeros is a Sink for a volume that holds only zeros: it passes on the other blocks.
type WithoutZeros struct{ To replica.Sink }

// WriteAt passes on the blocks of a piece that are not zeros.
func (w WithoutZeros) WriteAt(data []byte, offset int64) (done int, err error) {
	for done < len(data) && err == nil {
		block := data[done:min(done+size, len(data))]
		if !isZero(block) {
			_, err = w.To.WriteAt(block, offset+int64(done))
		}
		done += len(block)
	}
	return done, err
}

// ZeroAt does nothing.
func (WithoutZeros) ZeroAt(int64, int64) error { return nil }
