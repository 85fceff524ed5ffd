// Package blockwriter writes to a volume of any format through qemu-nbd, with several NBD writes in
// flight. It does not create or resize volumes.
package blockwriter

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"etcpve/agents/kit/confine"
	"etcpve/agents/kit/host"
	"etcpve/agents/kit/nbd"
)

const (
	atOnce    = 8                // writes on the way; one alone leaves disk and program waiting for each other
	most      = 1 << 20          // bytes of a write; pieces that follow each other become one
	startWait = time.Minute      // qemu-nbd may take to open a volume
	endWait   = 10 * time.Second // and to end when its client has gone
)

// A Writer is one volume that is open. It is for one goroutine.
type Writer struct {
	conn  net.Conn
	in    *bufio.Reader
	ended chan error // of qemu-nbd
	stop  func()
	id    uint64
	onWay map[uint64]sent // requests without an answer
	piece []byte          // is written next
	at    int64           // where piece begins
}

// A sent request waits for its answer.
type sent struct {
	what       string
	start, end int64 // in bytes
}

// Open opens a volume, as --image-opts of QEMU's tools has it, and no file but the given
// ones. Close has to be called. When ctx ends, nothing more is written.
func Open(ctx context.Context, run host.System, opts string, files confine.Files) (*Writer, error) {
	// Only its maker may enter it. Nobody needs it once there is a connection, and
	// a program that is killed while it writes leaves nothing.
	dir, err := os.MkdirTemp("", "blockwriter")
	if err != nil {
		return nil, err
	}
	server, stop := context.WithCancel(ctx)
	w := &Writer{ended: make(chan error, 1), stop: stop, onWay: map[uint64]sent{}}
	socket := filepath.Join(dir, "nbd")
	argv := []string{"qemu-nbd", "--socket", socket, "--shared=1", "--cache=none", "--aio=threads", "--discard=unmap", "--image-opts", opts}
	go func() {
		_, err := run.Run(server, host.Command{Argv: argv, Confine: files.With(confine.Files{Write: []string{dir}})})
		w.ended <- err
	}()
	err = w.connect(ctx, socket)
	if err == nil {
		_, err = nbd.Connect(w.in, w.conn, nbd.Options{})
	}
	err = errors.Join(err, os.RemoveAll(dir))
	if err != nil {
		return nil, fmt.Errorf("qemu-nbd: %w", errors.Join(w.abandon(), err))
	}
	context.AfterFunc(server, func() { w.conn.Close() })
	return w, nil
}

// connect waits for the socket.
func (w *Writer) connect(ctx context.Context, socket string) (err error) {
	ctx, cancel := context.WithTimeout(ctx, startWait)
	defer cancel()
	for {
		if w.conn, err = (&net.Dialer{}).DialContext(ctx, "unix", socket); err == nil {
			w.in = bufio.NewReader(w.conn)
			return w.widen()
		}
		select {
		case err := <-w.ended:
			w.ended <- err // for abandon
			return errors.New("qemu-nbd, which writes the disk image, has exited unexpectedly")
		case <-time.After(10 * time.Millisecond):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// widen gives the socket room for what is on the way, so that nobody has to wake up for
// each part of a write.
func (w *Writer) widen() error {
	raw, err := w.conn.(*net.UnixConn).SyscallConn()
	if err != nil {
		return err
	}
	return raw.Control(func(fd uintptr) {
		_ = unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_SNDBUFFORCE, atOnce*most) // root may; without it, it is slow
	})
}

// WriteAt writes a piece, which has to lie inside of the volume. That it could not may
// be the error of a later call, the last of which is Close. Pieces that overlap keep their order.
func (w *Writer) WriteAt(data []byte, offset int64) (int, error) {
	if offset != w.at+int64(len(w.piece)) || len(w.piece)+len(data) > most {
		if err := w.push(); err != nil {
			return 0, fmt.Errorf("qemu-nbd: %w", err)
		}
		w.at = offset
	}
	w.piece = append(w.piece, data...)
	return len(data), nil
}

// ZeroAt makes a range read as zeros, and frees its space if the format can.
func (w *Writer) ZeroAt(offset, length int64) error {
	err := w.push()
	for end := offset + length; offset < end && err == nil; offset += 1 << 30 {
		if err = w.settle(atOnce - 1); err == nil {
			err = w.send(nbd.CmdWriteZeroes, offset, min(end-offset, 1<<30), nil, fmt.Sprintf("zero the range at %d", offset))
		}
	}
	if err != nil {
		return fmt.Errorf("qemu-nbd: %w", err)
	}
	return nil
}

// push sends the piece that is to be written next.
func (w *Writer) push() error {
	if len(w.piece) == 0 {
		return nil
	}
	piece := w.piece
	w.piece = w.piece[:0]
	if err := w.settle(atOnce - 1); err != nil {
		return err
	}
	return w.request(nbd.CmdWrite, w.at, piece, fmt.Sprintf("write %d bytes at %d", len(piece), w.at))
}

// Flush makes what was written before anything that is written later.
func (w *Writer) Flush() error {
	if err := w.flush(); err != nil {
		return fmt.Errorf("qemu-nbd: %w", err)
	}
	return nil
}

func (w *Writer) flush() error {
	err := w.push()
	if err == nil {
		err = w.settle(0)
	}
	if err == nil {
		err = w.request(nbd.CmdFlush, 0, nil, "flush")
	}
	if err == nil {
		err = w.settle(0)
	}
	return err
}

// request sends one.
func (w *Writer) request(command uint16, offset int64, data []byte, what string) error {
	return w.send(command, offset, int64(len(data)), data, what)
}

func (w *Writer) send(command uint16, offset, length int64, data []byte, what string) error {
	for _, other := range w.onWay { // the server carries out requests in any order
		if other.start < offset+length && offset < other.end {
			if err := w.settle(0); err != nil {
				return err
			}
		}
	}
	w.id++
	head := nbd.Request{Command: command, Cookie: w.id, Offset: offset, Length: length}.Header()
	if _, err := (&net.Buffers{head, data}).WriteTo(w.conn); err != nil {
		return fmt.Errorf("%s: %w", what, err)
	}
	if command != nbd.CmdDisconnect {
		w.onWay[w.id] = sent{what, offset, offset + length}
	}
	return nil
}

// settle reads answers until no more requests than given are without one.
func (w *Writer) settle(most int) error {
	for len(w.onWay) > most {
		reply, err := nbd.ReadReply(w.in)
		if err != nil {
			return err
		}
		request, known := w.onWay[reply.Cookie]
		if !known {
			return nbd.ErrUnexpectedReply
		}
		delete(w.onWay, reply.Cookie)
		if reply.Errno != 0 {
			return fmt.Errorf("%s: %w", request.what, syscall.Errno(reply.Errno))
		}
	}
	return nil
}

// Close makes what was written last, and lets go of the volume.
func (w *Writer) Close() error {
	err := w.flush()
	if err == nil {
		err = w.request(nbd.CmdDisconnect, 0, nil, "end") // after which qemu-nbd ends by itself
	}
	if err != nil {
		return fmt.Errorf("qemu-nbd: %w", errors.Join(w.abandon(), err))
	}
	err = <-w.ended
	w.stop()
	return err
}

// abandon ends qemu-nbd and returns what it says, which it does if it was the one to
// hang up: it listens before it opens the volume.
func (w *Writer) abandon() error {
	defer w.stop()
	if w.conn != nil {
		w.conn.Close()
	}
	select {
	case err := <-w.ended:
		return err
	case <-time.After(endWait):
	}
	w.stop()
	<-w.ended
	return nil
}
