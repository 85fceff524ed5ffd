package spice

import (
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha1"
	"encoding/binary"
	"errors"
	"net"
	"testing"
)

func TestOnlyThePasswordOpensAChannel(t *testing.T) {
	d, err := newDoor(func(password string) bool { return password == "secret" })
	if err != nil {
		t.Fatal(err)
	}
	for password, want := range map[string]uint32{"secret\x00": 0, "guess\x00": denied, "": denied} {
		client, server := net.Pipe()
		linked := make(chan error)
		go func() { _, err := d.link(server); linked <- err }()
		e1 := writeFrame(client, []byte(greeting), uint32(0), []byte{mainChannel, 0})
		_, _, e2 := readFrame(client, len(greeting))
		sealed, e3 := rsa.EncryptOAEP(sha1.New(), rand.Reader, &d.key.PublicKey, []byte(password), nil)
		_, e4 := client.Write(sealed)
		var result uint32
		if err := errors.Join(e1, e2, e3, e4, binary.Read(client, binary.LittleEndian, &result)); err != nil {
			t.Fatal(err)
		}
		if err := <-linked; result != want || (err == nil) != (want == 0) {
			t.Errorf("%q: result %d, %v", password, result, err)
		}
	}
}
