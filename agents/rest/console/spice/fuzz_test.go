package spice

import (
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"etcpve/agents/rest/console/screen"
)

// A scriptedClient is the connection of a client that sends some bytes and leaves.
type scriptedClient struct {
	net.Conn
	input io.Reader
}

func (c scriptedClient) Read(p []byte) (int, error) { return c.input.Read(p) }
func (scriptedClient) Write(p []byte) (int, error)  { return len(p), nil }
func (scriptedClient) SetDeadline(time.Time) error  { return nil }

func FuzzLink(f *testing.F) {
	f.Add(greeting + "\x06\x00\x00\x00" + "\x00\x00\x00\x00\x01\x00" + strings.Repeat("x", keyBits/8))
	f.Add(greeting + "\x00\x00\x00\x00")
	f.Add(greeting + "\xff\xff\xff\xff")
	auth, err := newDoor(func(string) bool { return true })
	if err != nil {
		f.Fatal(err)
	}
	f.Fuzz(func(t *testing.T, input string) {
		if _, err := auth.link(scriptedClient{input: strings.NewReader(input)}); err == nil {
			t.Error("a client got in without encrypting a password with the server's key")
		}
	})
}

func FuzzChannels(f *testing.F) {
	f.Add("\x68\x00\x00\x00\x00\x00")                                                      // attaches the channels
	f.Add("\x65\x00\x02\x00\x00\x00\x2a\x00" + "\x65\x00\x02\x00\x00\x00\x39\x00")         // Shift, space
	f.Add("\x67\x00\x02\x00\x00\x00\x04\x00" + "\x66\x00\x04\x00\x00\x00\xe0\xc8\x00\x00") // Caps Lock is on; Up is released
	f.Add("\x65\x00\x01\x00\x00\x00\xe0")
	s, err := screen.New(64, 64, io.Discard)
	if err != nil {
		f.Fatal(err)
	}
	f.Fuzz(func(t *testing.T, input string) {
		main := serveMain(t.Context(), scriptedClient{input: strings.NewReader(input)}, s)
		inputs := serveInputs(t.Context(), scriptedClient{input: strings.NewReader(input)}, s)
		if main == nil || inputs == nil {
			t.Errorf("got %v and %v, want errors because the client has left", main, inputs)
		}
	})
}
