package rfb

import (
	"bytes"
	"encoding/binary"
	"image"
	"io"
	"strings"
	"testing"

	"etcpve/agents/rest/console/screen"
)

// sending returns the connection of a client that sends some bytes and leaves.
func sending(input string) *wire {
	return &wire{conn: struct {
		io.Reader
		io.Writer
	}{strings.NewReader(input), io.Discard}}
}

func FuzzAuthenticate(f *testing.F) {
	f.Add(version + "\x02" + strings.Repeat("x", 16))
	f.Add("RFB 003.003\n" + strings.Repeat("\x00", 16))
	f.Add(version + "\x01") // asks for no authentication
	f.Fuzz(func(t *testing.T, input string) {
		if authenticate(sending(input), "secret") == nil {
			t.Error("a client got in without answering the random challenge")
		}
	})
}

// FuzzMessages checks that an update can be made in every pixel format that a client can set.
func FuzzMessages(f *testing.F) {
	const update = "\x03\x00\x00\x00\x00\x00\x00\x08\x00\x08"
	f.Add("\x00\x00\x00\x00\x10\x10\x01\x01\x00\x1f\x00\x3f\x00\x1f\x0b\x05\x00\x00\x00\x00" + update) // 16 bits, big-endian
	f.Add("\x02\x00\x00\x02\x00\x00\x00\x06\x00\x00\x00\x00" + update + update)                        // zlib
	f.Add("\x04\x01\x00\x00\x00\x00\xff\xe3\x04\x01\x00\x00\x00\x00\x00c\x05\x00\x00\x01\x00\x01")     // Ctrl-C, the pointer
	f.Add("\x06\x00\x00\x00\xff\xff\xff\xffshort")                                                     // a clipboard of 4 GiB
	s, err := screen.New(64, 64, io.Discard)
	if err != nil {
		f.Fatal(err)
	}
	e, parts := newEncoder(), []*image.RGBA{image.NewRGBA(image.Rect(0, 0, 3, 2))}
	f.Fuzz(func(t *testing.T, input string) {
		requests := make(chan request, 1)
		if listen(t.Context(), sending(input), s, requests) == nil {
			t.Error("got no error although the client has left")
		}
		if len(requests) == 0 {
			return
		}
		r := <-requests
		message := bytes.NewBuffer(e.update(r, parts))
		const headerLength = 16
		message.Next(headerLength)
		want := 3 * 2 * int(r.format.Bits) / 8
		if r.zlib {
			want = int(binary.BigEndian.Uint32(message.Next(4)))
		}
		if message.Len() != want || want == 0 {
			t.Errorf("got %d bytes of pixels in the format %+v, want %d", message.Len(), r.format, want)
		}
	})
}
