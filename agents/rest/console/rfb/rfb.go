// Package rfb shows a screen to a client of VNC, by the protocol of RFC 6143.
//
// It owns the handshake and the encodings Raw and Zlib, in true colour. It never listens
// or encrypts, and has no pointer and no clipboard.
package rfb

import (
	"context"
	"crypto/des"
	"crypto/rand"
	"crypto/subtle"
	"encoding/binary"
	"errors"
	"fmt"
	"image"
	"io"
	"math/bits"
	"slices"

	"golang.org/x/sync/errgroup"

	"etcpve/agents/rest/console/screen"
)

const (
	version = "RFB 003.008\n"
	vncAuth = 2 // the security type with a password
)

// Types of a client's messages.
const (
	setPixelFormat, setEncodings, updateRequest = 0, 2, 3
	keyEvent, pointerEvent, cutText             = 4, 5, 6
)

// A wire is a connection that keeps its first error.
type wire struct {
	conn io.ReadWriter
	err  error
}

func (w *wire) read(values ...any) {
	for _, v := range values {
		if w.err == nil {
			w.err = binary.Read(w.conn, binary.BigEndian, v)
		}
	}
}

func (w *wire) skip(bytes int64) {
	if w.err == nil {
		_, w.err = io.CopyN(io.Discard, w.conn, bytes)
	}
}

func (w *wire) write(values ...any) {
	for _, v := range values {
		if w.err == nil {
			w.err = binary.Write(w.conn, binary.BigEndian, v)
		}
	}
}

// Serve shows a screen until the client leaves or ctx ends.
func Serve(ctx context.Context, conn io.ReadWriteCloser, s *screen.Screen, title, password string) error {
	both, ctx := errgroup.WithContext(ctx)
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	requests := make(chan request, 1)
	both.Go(func() error {
		w := &wire{conn: conn}
		if err := authenticate(w, password); err != nil {
			return err
		}
		w.skip(1) // whether others may look too
		size := s.Picture().Rect.Max
		w.write(uint16(size.X), uint16(size.Y), native, uint32(len(title)), []byte(title))
		return listen(ctx, w, s, requests)
	})
	both.Go(func() error { return show(ctx, &wire{conn: conn}, s, requests) })
	return both.Wait()
}

func authenticate(w *wire, password string) error {
	key, challenge, response, theirs := make([]byte, des.BlockSize), make([]byte, 16), make([]byte, 16), make([]byte, len(version))
	copy(key, password)
	for i := range key {
		key[i] = bits.Reverse8(key[i]) // as all clients do, although the RFC does not say so
	}
	cipher, err := des.NewCipher(key)
	if err != nil {
		return err
	}
	w.write([]byte(version))
	w.read(theirs)
	if string(theirs) < "RFB 003.007\n" {
		w.write(uint32(vncAuth))
	} else {
		w.write([]byte{1, vncAuth})
		w.skip(1) // the choice among one
	}
	_, _ = rand.Read(challenge) // never fails
	w.write(challenge)
	w.read(response)
	cipher.Encrypt(challenge[:8], challenge[:8])
	cipher.Encrypt(challenge[8:], challenge[8:])
	if w.err == nil && subtle.ConstantTimeCompare(challenge, response) != 1 {
		const reason = "authentication failed"
		w.write(uint32(1), uint32(len(reason)), []byte(reason))
		return errors.New(reason)
	}
	w.write(uint32(0))
	return w.err
}

// A request asks for an update.
type request struct {
	format      pixelFormat
	zlib, whole bool
	replaced    context.Context // ends when a newer request has come
}

// listen reads the client's messages. Only its newest request waits for an answer.
func listen(ctx context.Context, w *wire, s *screen.Screen, requests chan request) error {
	next, replace := request{format: native}, func() {}
	for w.err == nil {
		var kind, flag uint8
		var count uint16
		var number uint32
		switch w.read(&kind); kind {
		case setPixelFormat:
			w.skip(3)
			if w.read(&next.format); w.err == nil {
				w.err = next.format.check()
			}
		case setEncodings:
			w.read(&flag, &count)
			encodings := make([]int32, count)
			w.read(encodings)
			next.zlib = slices.Contains(encodings, zlibEncoding)
		case updateRequest:
			w.read(&flag)
			w.skip(8) // an area, of which more may be sent
			replace()
			replace = next.post(ctx, flag == 0, requests)
		case keyEvent:
			if w.read(&flag, &count, &number); w.err == nil {
				w.err = s.Key(screen.Keysym(number), flag != 0)
			}
		case pointerEvent:
			w.skip(5)
		case cutText:
			w.read(&flag, &count, &number)
			w.skip(int64(number))
		default:
			return fmt.Errorf("the VNC client has sent a message of the unsupported type %d", kind)
		}
	}
	return w.err
}

// post puts a request in the place of one that waits.
func (r request) post(ctx context.Context, whole bool, requests chan request) (replace func()) {
	select {
	case older := <-requests:
		whole = whole || older.whole
	default:
	}
	r.whole = whole
	r.replaced, replace = context.WithCancel(ctx)
	requests <- r
	return replace
}

// show answers requests: for the whole picture at once, for changes when there are some.
func show(ctx context.Context, w *wire, s *screen.Screen, requests <-chan request) error {
	e := newEncoder()
	s.Next(ctx)
	for first := true; w.err == nil; first = false {
		select {
		case <-ctx.Done():
			return nil
		case r := <-requests:
			parts := []*image.RGBA{s.Picture()}
			if !r.whole && !first {
				parts = s.Next(r.replaced)
			}
			if len(parts) > 0 {
				w.write(e.update(r, parts))
			}
		}
	}
	return w.err
}
