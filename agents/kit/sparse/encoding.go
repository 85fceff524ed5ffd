package sparse

import (
	"bufio"
	"encoding/binary"
	"errors"
	"io"
)

// An encoded stream is a series of records. Each begins with a big-endian int32: a positive one
// is followed by so many bytes, and a negative one stands for so many zeros. Zero ends the stream,
// so that one which was cut off is never taken for complete.
const maxRecord = 1 << 30

// ErrTooLong says that a stream holds more than its reader's limit.
var ErrTooLong = errors.New("the sender has sent more disk data than it announced")

// An Encoder replaces the runs of zeros in what is written to it by their lengths.
type Encoder struct {
	to      *bufio.Writer
	pending int64 // zeros that are not encoded yet
}

// NewEncoder begins a stream. Close ends it.
func NewEncoder(to io.Writer) *Encoder { return &Encoder{to: bufio.NewWriterSize(to, 256<<10)} }

func (e *Encoder) header(length int64) error {
	_, err := e.to.Write(binary.BigEndian.AppendUint32(e.to.AvailableBuffer(), uint32(int32(length))))
	return err
}

// WriteZeros adds a run of zeros. A long one is passed on in parts, which shows whether the
// receiver is still there.
func (e *Encoder) WriteZeros(n int64) error {
	for e.pending += n; e.pending >= maxRecord; e.pending -= maxRecord {
		if err := errors.Join(e.header(-maxRecord), e.to.Flush()); err != nil {
			return err
		}
	}
	return nil
}

// begin writes the pending zeros, and the header of the record that follows them.
func (e *Encoder) begin(length int64) error {
	if e.pending > 0 {
		if err := e.header(-e.pending); err != nil {
			return err
		}
		e.pending = 0
	}
	return e.header(length)
}

func (e *Encoder) Write(p []byte) (done int, err error) {
	for done < len(p) {
		n, zero := firstRun(p[done:min(len(p), done+maxRecord)], 0)
		if zero {
			err = e.WriteZeros(int64(n))
		} else if err = e.begin(int64(n)); err == nil {
			_, err = e.to.Write(p[done : done+n])
		}
		if err != nil {
			return done, err
		}
		done += n
	}
	return done, nil
}

// Close ends the stream. It does not close the writer below.
func (e *Encoder) Close() error {
	if err := e.begin(0); err != nil {
		return err
	}
	return e.to.Flush()
}

// A Decoder reads what an Encoder has written.
type Decoder struct {
	from io.Reader
	room int64 // bytes that may still come
	left int64 // bytes of the present record
	zero bool  // it stands for zeros
	end  error
}

// NewDecoder reads a stream that decodes to at most limit bytes.
func NewDecoder(from io.Reader, limit int64) *Decoder {
	return &Decoder{from: bufio.NewReader(from), room: limit}
}

// next begins the next record if the present one is used up.
func (d *Decoder) next() error {
	if d.left > 0 || d.end != nil {
		return d.end
	}
	var length int32
	if err := binary.Read(d.from, binary.BigEndian, &length); err != nil {
		return d.fail(err)
	}
	d.left, d.zero = max(int64(length), -int64(length)), length < 0
	if d.room -= d.left; d.room < 0 {
		return d.fail(ErrTooLong)
	}
	if length == 0 { // the stream below has to end in order too
		if _, d.end = io.ReadFull(d.from, make([]byte, 1)); d.end == nil {
			d.end = ErrTooLong
		}
	}
	return d.end
}

func (d *Decoder) fail(err error) error {
	if d.end = err; errors.Is(err, io.EOF) {
		d.end = io.ErrUnexpectedEOF
	}
	return d.end
}

func (d *Decoder) Read(p []byte) (n int, err error) {
	if err := d.next(); err != nil {
		return 0, err
	}
	p = p[:min(int64(len(p)), d.left)]
	if d.zero {
		clear(p)
		n = len(p)
	} else if n, err = io.ReadFull(d.from, p); err != nil {
		err = d.fail(err)
	}
	d.left -= int64(n)
	return n, err
}

// WriteTo passes the rest of the stream on, and its zeros by WriteZeros.
func (d *Decoder) WriteTo(to io.Writer) (total int64, err error) {
	buffer := make([]byte, 256<<10)
	for d.next() == nil {
		if d.zero {
			err, total, d.left = WriteZeros(to, d.left), total+d.left, 0
		} else if n, e := d.Read(buffer); e == nil {
			_, err = to.Write(buffer[:n])
			total += int64(n)
		}
		if err != nil {
			return total, err
		}
	}
	if d.end == io.EOF {
		return total, nil
	}
	return total, d.end
}

// Send calls write with an Encoder if the receiver has agreed to the encoding, and else with the
// writer itself.
func Send(to io.Writer, encoded bool, write func(io.Writer) error) error {
	if !encoded {
		return write(to)
	}
	e := NewEncoder(to)
	if err := write(e); err != nil {
		return err
	}
	return e.Close()
}
