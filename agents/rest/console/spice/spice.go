// Package spice shows a screen to a client of SPICE, such as remote-viewer.
//
// It owns the channels main, display and inputs, with plain bitmaps and a US keyboard. It
// never encrypts, which the proxy does, and has no pointer and no clipboard.
package spice

import (
	"context"
	"encoding/binary"
	"errors"
	"image"
	"net"
	"sync/atomic"

	"golang.org/x/sync/errgroup"

	"etcpve/agents/rest/console/screen"
)

// Types of channels. Each is a connection.
const mainChannel, displayChannel, inputsChannel = 1, 2, 3

// Types of messages, which each channel and direction numbers for itself.
const (
	mainInit, channelsList, attachChannels = 103, 104, 104
	displayMark, drawCopy, surfaceCreate   = 102, 304, 314
	inputsInit, keyDown, keyUp, keyLocks   = 101, 101, 102, 103
)

// Serve shows a screen to the client whose password is accepted, until it leaves or ctx
// ends. A deadline of the listener ends the wait for that client, and not its session.
func Serve(ctx context.Context, l net.Listener, s *screen.Screen, accept func(password string) bool) error {
	auth, err := newDoor(accept)
	if err != nil {
		return err
	}
	channels := map[uint8]func(context.Context, net.Conn, *screen.Screen) error{mainChannel: serveMain, displayChannel: serveDisplay, inputsChannel: serveInputs}
	var taken [inputsChannel + 1]atomic.Bool
	all, ctx := errgroup.WithContext(ctx)
	defer context.AfterFunc(ctx, func() { l.Close() })()
	for {
		c, err := l.Accept()
		if err != nil {
			break
		}
		all.Go(func() error {
			defer c.Close()
			defer context.AfterFunc(ctx, func() { c.Close() })()
			kind, err := auth.link(c)
			if err != nil || channels[kind] == nil || taken[kind].Swap(true) {
				return nil // a stranger does not end the session
			}
			return channels[kind](ctx, c, s)
		})
	}
	l.Close()
	if err := all.Wait(); taken[mainChannel].Load() {
		return err
	}
	return errors.New("connection timed out")
}

func serveMain(_ context.Context, c net.Conn, _ *screen.Screen) error {
	const clientMouse = 2 // the pointer is not grabbed
	session := struct{ ID, Displays, MouseModes, MouseMode, Agent, AgentTokens, Time, RAM uint32 }{ID: 1, Displays: 1, MouseModes: clientMouse, MouseMode: clientMouse}
	if err := send(c, mainInit, session); err != nil {
		return err
	}
	return receive(c, func(kind uint16, _ []byte) error {
		if kind != attachChannels {
			return nil
		}
		return send(c, channelsList, uint32(2), []byte{displayChannel, 0, inputsChannel, 0})
	})
}

// serveDisplay sends the picture and its changes. The client is asked for no
// acknowledgements, so the little that it says is not read.
func serveDisplay(ctx context.Context, c net.Conn, s *screen.Screen) error {
	const xRGB, primary = 32, 1
	size := s.Picture().Rect.Max
	if err := errors.Join(send(c, surfaceCreate, []uint32{0, uint32(size.X), uint32(size.Y), xRGB, primary}), send(c, displayMark)); err != nil {
		return err
	}
	for ctx.Err() == nil {
		for _, part := range s.Next(ctx) {
			if err := draw(c, part); err != nil {
				return err
			}
		}
	}
	return nil
}

// A copying is the message that puts an image on a surface. Areas are top, left, bottom, right.
type copying struct {
	Surface   uint32
	To        [4]uint32
	Clip      uint8
	Image     uint32 // its offset in the message
	From      [4]uint32
	Operation uint16
	_         [14]byte // no scaling, no mask
}

// A bitmap is the head of an uncompressed image.
type bitmap struct {
	_               [10]byte // no ID, type bitmap, not cached
	ImageSize       [2]uint32
	Format, Flags   uint8
	Size            [2]uint32
	Stride, Palette uint32
}

func draw(c net.Conn, part *image.RGBA) error {
	const put, bgrx, topDown = 8, 8, 4
	r := part.Rect
	left, top, width, height := uint32(r.Min.X), uint32(r.Min.Y), uint32(r.Dx()), uint32(r.Dy())
	pixels := make([]byte, 0, 4*width*height)
	for i := range r.Dx() * r.Dy() {
		p := part.RGBAAt(r.Min.X+i%r.Dx(), r.Min.Y+i/r.Dx())
		pixels = append(pixels, p.B, p.G, p.R, 0)
	}
	size := [2]uint32{width, height}
	return send(c, drawCopy,
		copying{To: [4]uint32{top, left, top + height, left + width}, Image: uint32(binary.Size(copying{})), From: [4]uint32{0, 0, height, width}, Operation: put},
		bitmap{ImageSize: size, Format: bgrx, Flags: topDown, Size: size, Stride: 4 * width}, pixels)
}

func serveInputs(_ context.Context, c net.Conn, s *screen.Screen) error {
	if err := send(c, inputsInit, uint16(0)); err != nil {
		return err
	}
	var k keyboard
	return receive(c, func(kind uint16, body []byte) error {
		switch {
		case len(body) < 2:
		case kind == keyLocks:
			k.capitals = body[0]&capsLockBit != 0
		case kind == keyDown || kind == keyUp:
			return s.Key(k.keysym(body, kind == keyDown), kind == keyDown)
		}
		return nil
	})
}
