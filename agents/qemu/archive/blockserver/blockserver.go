// Package blockserver serves disks over NBD for QEMU to read or write, with named exports and simple
// replies. It passes zero writes on only when asked to, and stores nothing itself.
package blockserver

import (
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"sync"
)

// Numbers of the protocol.
const (
	serverMagic = "NBDMAGICIHAVEOPT"
	optionMagic = "IHAVEOPT"
	answerMagic = 0x3e889045565a9

	fixedStyle = 1 // flags of server and client
	noZeroes   = 2

	optExport = 1
	optAbort  = 2
	optInfo   = 6
	optGo     = 7

	repAck     = 1
	repInfo    = 3
	repUnknown = 1<<31 | 6
	repUnsup   = 1<<31 | 1
	infoExport = 0

	requestMagic = 0x25609513
	replyMagic   = 0x67446698

	cmdRead, cmdWrite, cmdEnd, cmdFlush, cmdTrim, cmdZeroes = 0, 1, 2, 3, 4, 6

	// They have flags. One that is written takes flush, trim and zeros; one that is read
	// is read-only, and the same on all connections.
	written = 1 | 4 | 32 | 64
	read    = 1 | 2 | 256

	errInvalid = 22
	errIO      = 5
)

// Limits of what a client may ask for.
const (
	maxOption = 4 << 10  // bytes
	maxPiece  = 32 << 20 // bytes, read or written at once
	maxReads  = 16       // on the way at once, as many as QEMU has
)

// A Disk is what a client may write to, or read.
type Disk struct {
	Size  int64
	Write func(data []byte, offset int64) error // data is used again afterwards
	Zero  func(offset int64, size int) error    // hears of zeros that are written; may be nil

	// Mirrored makes it the target of a synchronous mirror. Write and Zero are then called by several
	// goroutines at a time, and discards count as zeros. An error of theirs ends the connection without
	// an answer, because QEMU acknowledges a write whose mirroring has failed.
	Mirrored bool

	// Content makes it a disk that is read, by several goroutines at a time.
	Content io.ReaderAt
}

// A Server has disks by their names.
type Server struct {
	Disks map[string]Disk

	mu  sync.Mutex
	err error
}

// Err is the first error of a disk, which a client is told without its text.
func (s *Server) Err() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.err
}

// Serve takes connections on a socket until ctx ends, and returns when all have ended.
// The socket is there when ready is called.
func (s *Server) Serve(ctx context.Context, path string, ready func()) error {
	l, err := net.Listen("unix", path)
	if err != nil {
		return err
	}
	if err := os.Chmod(path, 0o600); err != nil {
		return errors.Join(err, l.Close())
	}
	defer context.AfterFunc(ctx, func() { l.Close() })()
	ready()
	var running sync.WaitGroup
	defer running.Wait()
	for {
		c, err := l.Accept()
		if ctx.Err() != nil {
			return nil
		}
		if err != nil {
			return err
		}
		running.Go(func() {
			defer c.Close()
			defer context.AfterFunc(ctx, func() { c.Close() })()
			_ = (&client{Server: s, out: c, in: bufio.NewReaderSize(c, 1<<16)}).serve() // the other side knows
		})
	}
}

// A client is one connection.
type client struct {
	*Server
	in *bufio.Reader

	mu  sync.Mutex // for out, while something is read
	out net.Conn
}

func (c *client) serve() error {
	greeting := binary.BigEndian.AppendUint16([]byte(serverMagic), fixedStyle|noZeroes)
	if _, err := c.out.Write(greeting); err != nil {
		return err
	}
	var flags [4]byte
	if _, err := io.ReadFull(c.in, flags[:]); err != nil {
		return err
	}
	for {
		disk, err := c.option(binary.BigEndian.Uint32(flags[:])&noZeroes != 0)
		if err != nil {
			return err
		}
		if disk != nil {
			return c.transmit(*disk)
		}
	}
}

// option answers one option, and returns the disk that it chooses.
func (c *client) option(short bool) (*Disk, error) {
	var head [16]byte
	if _, err := io.ReadFull(c.in, head[:]); err != nil {
		return nil, err
	}
	option, size := binary.BigEndian.Uint32(head[8:]), binary.BigEndian.Uint32(head[12:])
	if string(head[:8]) != optionMagic || size > maxOption {
		return nil, errors.New("the client uses an unsupported NBD protocol version")
	}
	data := make([]byte, size)
	if _, err := io.ReadFull(c.in, data); err != nil {
		return nil, err
	}
	switch option {
	case optExport:
		disk, ok := c.Disks[string(data)]
		if !ok {
			return nil, fmt.Errorf("there is no disk named '%s'", data)
		}
		answer := export(disk)
		if !short {
			answer = append(answer, make([]byte, 124)...)
		}
		_, err := c.out.Write(answer)
		return &disk, err
	case optInfo, optGo:
		disk, ok := c.Disks[named(data)]
		if !ok {
			return nil, c.answer(option, repUnknown, nil)
		}
		err := c.answer(option, repInfo, append([]byte{0, infoExport}, export(disk)...))
		if err == nil {
			err = c.answer(option, repAck, nil)
		}
		if option == optInfo {
			return nil, err
		}
		return &disk, err
	case optAbort:
		return nil, errors.Join(c.answer(option, repAck, nil), io.EOF)
	}
	return nil, c.answer(option, repUnsup, nil)
}

// named returns the name in an option that has it behind its length.
func named(data []byte) string {
	if len(data) < 4 || uint64(binary.BigEndian.Uint32(data)) > uint64(len(data)-4) {
		return ""
	}
	return string(data[4 : 4+binary.BigEndian.Uint32(data)])
}

func export(d Disk) []byte {
	abilities := uint16(written)
	if d.Content != nil {
		abilities = read
	}
	return binary.BigEndian.AppendUint16(binary.BigEndian.AppendUint64(nil, uint64(d.Size)), abilities)
}

func (c *client) answer(option, kind uint32, data []byte) error {
	answer := binary.BigEndian.AppendUint64(nil, answerMagic)
	for _, n := range []uint32{option, kind, uint32(len(data))} {
		answer = binary.BigEndian.AppendUint32(answer, n)
	}
	_, err := c.out.Write(append(answer, data...))
	return err
}

// A request is one in the phase of transmission.
type request struct {
	command uint16
	cookie  [8]byte
	offset  int64
	size    int
}

// next waits for a request.
func (c *client) next() (r request, err error) {
	var head [28]byte
	if _, err := io.ReadFull(c.in, head[:]); err != nil {
		return r, err
	}
	r = request{binary.BigEndian.Uint16(head[6:]), [8]byte(head[8:]), int64(binary.BigEndian.Uint64(head[16:])), int(binary.BigEndian.Uint32(head[24:]))}
	if binary.BigEndian.Uint32(head[:]) != requestMagic || r.command == cmdWrite && r.size > maxPiece {
		return r, errors.New("the client uses an unsupported NBD protocol version")
	}
	return r, nil
}

// transmit does what a client asks of a disk until it ends.
func (c *client) transmit(d Disk) error {
	var reading sync.WaitGroup
	defer reading.Wait()
	room := make(chan struct{}, maxReads)
	var data []byte
	for {
		r, err := c.next()
		if err != nil {
			return err
		}
		code := uint32(0)
		switch {
		case r.command == cmdEnd:
			return nil
		case r.command == cmdRead && d.Content != nil:
			room <- struct{}{}
			reading.Go(func() {
				defer func() { <-room }()
				_ = c.read(d, r) // the next request tells
			})
			continue
		case d.Mirrored && (r.command == cmdWrite || r.command == cmdZeroes || r.command == cmdTrim):
			room <- struct{}{}
			write, err := c.mirroredWrite(d, r)
			if err != nil {
				return err
			}
			reading.Go(func() {
				defer func() { <-room }()
				if write() != nil || c.reply(r, 0, nil) != nil {
					c.out.Close()
				}
			})
			continue
		case r.command == cmdWrite:
			if cap(data) < r.size {
				data = make([]byte, r.size)
			}
			if _, err := io.ReadFull(c.in, data[:r.size]); err != nil {
				return err
			}
			code = c.write(d, data[:r.size], r.offset)
		case r.command == cmdZeroes && d.Zero != nil:
			if err := d.Zero(r.offset, r.size); err != nil {
				c.fail(err)
				code = errIO
			}
		case r.command == cmdFlush, d.Write != nil && (r.command == cmdTrim || r.command == cmdZeroes):
		default:
			code = errInvalid
		}
		if err := c.reply(r, code, nil); err != nil {
			return err
		}
	}
}

// mirroredWrite reads the rest of a request, and returns the function that carries it out.
func (c *client) mirroredWrite(d Disk, r request) (func() error, error) {
	if r.command != cmdWrite {
		return func() error { return d.Zero(r.offset, r.size) }, nil
	}
	data := make([]byte, r.size)
	_, err := io.ReadFull(c.in, data)
	return func() error { return d.Write(data, r.offset) }, err
}

func (c *client) write(d Disk, data []byte, offset int64) (code uint32) {
	if d.Write == nil {
		return errInvalid
	}
	if err := d.Write(data, offset); err != nil {
		c.fail(err)
		return errIO
	}
	return 0
}

// read answers a request for content.
func (c *client) read(d Disk, r request) error {
	if r.offset < 0 || r.size > maxPiece || r.offset > d.Size-int64(r.size) {
		return c.reply(r, errInvalid, nil)
	}
	data := make([]byte, r.size)
	if n, err := d.Content.ReadAt(data, r.offset); n < len(data) {
		c.fail(fmt.Errorf("read %d bytes at %d: %w", r.size, r.offset, err))
		return c.reply(r, errIO, nil)
	}
	return c.reply(r, 0, data)
}

func (c *client) reply(r request, code uint32, data []byte) error {
	head := binary.BigEndian.AppendUint32(nil, replyMagic)
	head = binary.BigEndian.AppendUint32(head, code)
	c.mu.Lock()
	defer c.mu.Unlock()
	_, err := (&net.Buffers{append(head, r.cookie[:]...), data}).WriteTo(c.out)
	return err
}

func (s *Server) fail(err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.err == nil {
		s.err = err
	}
}
