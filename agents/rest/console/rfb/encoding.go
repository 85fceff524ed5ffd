package rfb

import (
	"bytes"
	"compress/zlib"
	"encoding/binary"
	"errors"
	"image"
	"slices"
)

const rawEncoding, zlibEncoding = 0, 6

// A pixelFormat says how a client wants colours written. Arrays are red, green and blue.
type pixelFormat struct {
	Bits, Depth, BigEndian, TrueColour uint8

	Max   [3]uint16
	Shift [3]uint8
	_     [3]uint8
}

var native = pixelFormat{Bits: 32, Depth: 24, TrueColour: 1, Max: [3]uint16{255, 255, 255}, Shift: [3]uint8{16, 8, 0}}

func (f pixelFormat) check() error {
	if f.TrueColour == 0 || f.Bits != 8 && f.Bits != 16 && f.Bits != 32 {
		return errors.New("VNC: only true colour with 8, 16 or 32 bits per pixel is supported")
	}
	return nil
}

func (f pixelFormat) pixels(part *image.RGBA) []byte {
	size := int(f.Bits / 8)
	all := make([]byte, 0, part.Rect.Dx()*part.Rect.Dy()*size+4)
	for y := part.Rect.Min.Y; y < part.Rect.Max.Y; y++ {
		for x := part.Rect.Min.X; x < part.Rect.Max.X; x++ {
			var pixel uint32
			for i, level := range part.Pix[part.PixOffset(x, y):][:3] {
				pixel |= uint32(level) * uint32(f.Max[i]) / 255 << f.Shift[i]
			}
			all = binary.LittleEndian.AppendUint32(all, pixel)[:len(all)+size]
			if f.BigEndian != 0 {
				slices.Reverse(all[len(all)-size:])
			}
		}
	}
	return all
}

// An encoder writes the updates of a connection, which share one zlib stream.
type encoder struct {
	packed *bytes.Buffer
	stream *zlib.Writer
}

func newEncoder() encoder {
	packed := new(bytes.Buffer)
	return encoder{packed, zlib.NewWriter(packed)}
}

// update is the message FramebufferUpdate.
func (e encoder) update(r request, parts []*image.RGBA) []byte {
	message := new(bytes.Buffer)
	w := wire{conn: message}
	w.write(uint16(0), uint16(len(parts)))
	for _, part := range parts {
		w.write(uint16(part.Rect.Min.X), uint16(part.Rect.Min.Y), uint16(part.Rect.Dx()), uint16(part.Rect.Dy()))
		if !r.zlib {
			w.write(int32(rawEncoding), r.format.pixels(part))
			continue
		}
		e.packed.Reset()
		_, _ = e.stream.Write(r.format.pixels(part)) // a buffer takes everything
		_ = e.stream.Flush()
		w.write(int32(zlibEncoding), uint32(e.packed.Len()), e.packed.Bytes())
	}
	return message.Bytes()
}
