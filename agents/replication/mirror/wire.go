package mirror

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"time"

	"etcpve/agents/kit/guests/replica"
)

// The source sends records: a byte each for the kind and the disk, offset and length as big-endian
// 64-bit numbers, and then any data. The target confirms with the number of records that it has stored,
// also in 64 bits; after a 0 follows the text of an error.
const (
	dataRecord = 'D'
	zeroRecord = 'Z'
	pingRecord = 'P'

	headLength = 18
	maxData    = 256 << 10 // bytes of a record
	maxBatch   = 64        // records that are flushed together
)

type record struct {
	kind, disk     uint8
	offset, length int64
	data           []byte
}

func (r record) writeTo(to replica.Sink) error {
	if r.kind == zeroRecord {
		return to.ZeroAt(r.offset, r.length)
	}
	_, err := to.WriteAt(r.data, r.offset)
	return err
}

// encode returns the number of records that it has made. The writer keeps any error for its Flush.
func (r record) encode(to *bufio.Writer) (count uint64) {
	data, offset, length := r.data, r.offset, r.length
	for count == 0 || len(data) > 0 {
		piece := data[:min(len(data), maxData)]
		if r.kind == dataRecord {
			length = int64(len(piece))
		}
		_, _ = to.Write(binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64([]byte{r.kind, r.disk}, uint64(offset)), uint64(length)))
		_, _ = to.Write(piece)
		data, offset, count = data[len(piece):], offset+length, count+1
	}
	return count
}

func readRecord(from io.Reader, disks []Disk) (r record, err error) {
	var head [headLength]byte
	if _, err := io.ReadFull(from, head[:]); err != nil {
		return r, err
	}
	r = record{kind: head[0], disk: head[1], offset: int64(binary.BigEndian.Uint64(head[2:])), length: int64(binary.BigEndian.Uint64(head[10:]))}
	switch {
	case r.kind == pingRecord:
	case int(r.disk) >= len(disks) || r.offset < 0 || r.length < 0 || r.offset > disks[r.disk].Size-r.length:
		err = fmt.Errorf("%d bytes at offset %d are outside of disk %d", r.length, r.offset, r.disk)
	case r.kind == dataRecord && r.length <= maxData:
		r.data = make([]byte, r.length)
		_, err = io.ReadFull(from, r.data)
	case r.kind != zeroRecord:
		err = errors.New("the stream of mirrored writes is damaged")
	}
	return r, err
}

func readConfirmation(from io.Reader) (uint64, error) {
	var number [8]byte
	if _, err := io.ReadFull(from, number[:]); err != nil {
		return 0, fmt.Errorf("the connection was lost: %w", err)
	}
	if stored := binary.BigEndian.Uint64(number[:]); stored > 0 {
		return stored, nil
	}
	text, _ := io.ReadAll(io.LimitReader(from, 4096)) // the connection ends with it
	return 0, errors.New(string(text))
}

// A Volume is one of the copy that is open for writing.
type Volume interface {
	replica.Sink
	// Flush makes the writes durable.
	Flush() error
}

// A Disk is a volume with its size in bytes.
type Disk struct {
	Volume
	Size int64

	// Check fails if the volume can no longer be trusted. It is called before each batch of records, also
	// while the guest writes nothing, and may be nil.
	Check func() error
}

// Receive stores the writes that a Tap forwards until the connection ends or falls silent, and closes
// it. Writes that arrive together share one flush. The error is that of a volume.
func Receive(conn net.Conn, disks []Disk) error {
	records := make(chan record, maxBatch)
	go func() {
		defer close(records)
		for in := bufio.NewReaderSize(conn, 128<<10); conn.SetReadDeadline(time.Now().Add(2*Timeout)) == nil; {
			r, err := readRecord(in, disks)
			if err != nil {
				return // the source sees the connection end
			}
			records <- r
		}
	}()
	defer func() {
		conn.Close()
		for range records { // until the reader has ended
		}
	}()
	stored := uint64(0)
	for first := range records {
		batch := []record{first}
		for len(records) > 0 && len(batch) < maxBatch {
			batch = append(batch, <-records)
		}
		_ = conn.SetWriteDeadline(time.Now().Add(2 * Timeout)) // the write reports a closed connection
		if err := store(batch, disks); err != nil {
			_, _ = conn.Write(append(make([]byte, 8), err.Error()...))
			return err
		}
		stored += uint64(len(batch))
		if _, err := conn.Write(binary.BigEndian.AppendUint64(nil, stored)); err != nil {
			break
		}
	}
	return nil
}

func store(batch []record, disks []Disk) error {
	for _, d := range disks {
		if d.Check == nil {
			continue
		}
		if err := d.Check(); err != nil {
			return err
		}
	}
	var written []uint8
	for _, r := range batch {
		if r.kind == pingRecord {
			continue
		}
		if err := r.writeTo(disks[r.disk]); err != nil {
			return err
		}
		if !slices.Contains(written, r.disk) {
			written = append(written, r.disk)
		}
	}
	for _, disk := range written {
		if err := disks[disk].Flush(); err != nil {
			return err
		}
	}
	return nil
}
