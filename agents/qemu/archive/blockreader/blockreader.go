// Package blockreader reads a disk that QEMU exports over NBD, with many requests in flight. It uses
// structured replies, so holes are not transferred, and it queries allocation and dirty bitmaps.
package blockreader

import (
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"

	"etcpve/agents/kit/nbd"
)

// Numbers of structured replies.
const (
	replyMagic = 0x668e33ef

	replyDone = 1 // flag of the last part of an answer

	partData   = 1
	partHole   = 2
	partStatus = 5
	partError  = 1 << 15
)

const maxPart = 64 << 20 // bytes of a part of an answer

// A Disk is one that is read. Its methods may be called by several goroutines at a time.
type Disk struct {
	Size int64

	ctx    context.Context
	socket string
	name   string
	idle   chan *conn
}

// Open connects to a disk by its name on a socket. At most so many reads are on their way at
// once. Everything ends with ctx, or with Close.
func Open(ctx context.Context, socket, name string, atOnce int) (*Disk, error) {
	d := &Disk{ctx: ctx, socket: socket, name: name, idle: make(chan *conn, atOnce)}
	first, err := d.dial("")
	if err != nil {
		return nil, err
	}
	d.Size = first.size
	d.idle <- first
	for range atOnce - 1 {
		d.idle <- nil // is made when it is needed
	}
	return d, nil
}

// Close ends all connections. Nothing is on its way any more.
func (d *Disk) Close() error {
	for range cap(d.idle) {
		if c := <-d.idle; c != nil {
			c.end()
		}
	}
	return nil
}

// ReadAt reads a part of the disk, which has to lie inside of it.
func (d *Disk) ReadAt(p []byte, offset int64) (n int, err error) {
	c := <-d.idle
	defer func() { d.idle <- c }()
	if c == nil {
		if c, err = d.dial(""); err != nil {
			c = nil
			return 0, err
		}
	}
	if err := c.read(p, offset); err != nil {
		c.end()
		c = nil
		return 0, fmt.Errorf("%s: read %d bytes at %d: %w", d.name, len(p), offset, errors.Join(err, d.ctx.Err()))
	}
	return len(p), nil
}

// Areas tells what a context says of the whole disk, in order.
func (d *Disk) Areas(about string, tell func(offset, size int64, flags uint32)) error {
	c, err := d.dial(about)
	if err != nil {
		return err
	}
	defer c.end()
	for offset := int64(0); offset < d.Size; {
		areas, err := c.status(offset, min(d.Size-offset, 1<<30))
		if err != nil {
			return fmt.Errorf("%s: %s at %d: %w", d.name, about, offset, err)
		}
		for ; len(areas) >= 8 && offset < d.Size; areas = areas[8:] {
			size := min(int64(binary.BigEndian.Uint32(areas)), d.Size-offset)
			if size == 0 {
				return fmt.Errorf("%s: %s at offset %d: QEMU's disk server (NBD) returned no data", d.name, about, offset)
			}
			tell(offset, size, binary.BigEndian.Uint32(areas[4:]))
			offset += size
		}
	}
	return nil
}

// A conn is one connection, with one request at a time.
type conn struct {
	net.Conn
	in   *bufio.Reader
	size int64
	stop func() bool
}

// dial connects, with a context or without.
func (d *Disk) dial(about string) (*conn, error) {
	raw, err := (&net.Dialer{}).DialContext(d.ctx, "unix", d.socket)
	if err != nil {
		return nil, err
	}
	c := &conn{Conn: raw, in: bufio.NewReaderSize(raw, 256<<10)}
	c.stop = context.AfterFunc(d.ctx, func() { raw.Close() })
	if c.size, err = nbd.Connect(c.in, raw, nbd.Options{Export: d.name, Structured: true, MetaContext: about}); err != nil {
		c.end()
		return nil, fmt.Errorf("disk %s: %w", d.name, err)
	}
	return c, nil
}

func (c *conn) end() {
	_ = c.request(nbd.CmdDisconnect, 0, 0) // the other side sees it anyway
	c.stop()
	c.Close()
}

func (c *conn) request(command uint16, offset, size int64) error {
	_, err := c.Write(nbd.Request{Command: command, Offset: offset, Length: size}.Header())
	return err
}

// parts takes the parts of an answer. Take reads the data of one, of a size.
func (c *conn) parts(take func(kind uint16, size int) error) error {
	for {
		var head [20]byte
		if _, err := io.ReadFull(c.in, head[:4]); err != nil {
			return err
		}
		if binary.BigEndian.Uint32(head[:]) != replyMagic {
			return nbd.ErrUnexpectedReply
		}
		if _, err := io.ReadFull(c.in, head[4:]); err != nil {
			return err
		}
		flags, kind, size := binary.BigEndian.Uint16(head[4:]), binary.BigEndian.Uint16(head[6:]), binary.BigEndian.Uint32(head[16:])
		if size > maxPart {
			return errors.New("cannot read the disk: the NBD server's reply is too long")
		}
		if kind&partError != 0 {
			text := make([]byte, size)
			if _, err := io.ReadFull(c.in, text); err != nil {
				return err
			}
			return fmt.Errorf("the NBD server reports %q", text[min(6, len(text)):])
		}
		if err := take(kind, int(size)); err != nil {
			return err
		}
		if flags&replyDone != 0 {
			return nil
		}
	}
}

// read fills p from an offset.
func (c *conn) read(p []byte, offset int64) error {
	if err := c.request(nbd.CmdRead, offset, int64(len(p))); err != nil {
		return err
	}
	return c.parts(func(kind uint16, size int) error {
		if kind != partData && kind != partHole {
			_, err := c.in.Discard(size)
			return err
		}
		var at [12]byte
		head := at[:8]
		if kind == partHole {
			head = at[:]
		}
		if size < len(head) {
			return errors.New("cannot read the disk: the NBD server's reply is too short")
		}
		if _, err := io.ReadFull(c.in, head); err != nil {
			return err
		}
		from, length := int64(binary.BigEndian.Uint64(at[:]))-offset, int64(size-8)
		if kind == partHole {
			length = int64(binary.BigEndian.Uint32(at[8:]))
		}
		if from < 0 || from > int64(len(p))-length {
			return errors.New("cannot read the disk: the NBD server's reply is for another offset")
		}
		part := p[from : from+length]
		if kind == partHole {
			clear(part)
			return nil
		}
		_, err := io.ReadFull(c.in, part)
		return err
	})
}

// status returns the areas from an offset on: sizes and flags of 32 bits each.
func (c *conn) status(offset, size int64) (areas []byte, err error) {
	if err := c.request(nbd.CmdBlockStatus, offset, size); err != nil {
		return nil, err
	}
	err = c.parts(func(kind uint16, size int) error {
		data := make([]byte, size)
		if _, err := io.ReadFull(c.in, data); err != nil {
			return err
		}
		if kind == partStatus && size >= 4 {
			areas = data[4:]
		}
		return nil
	})
	if err == nil && len(areas) < 8 {
		err = errors.New("cannot read the disk: the NBD server returned no data")
	}
	return areas, err
}
