package spice

import (
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha1"
	"crypto/x509"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"time"
)

// Limits of a client.
const (
	maxMessage = 4 << 10 // bytes
	linkWait   = 20 * time.Second
)

const (
	greeting   = "REDQ\x02\x00\x00\x00\x02\x00\x00\x00" // version 2.2
	keyBits    = 1024                                   // fixed by the protocol
	miniHeader = 1 << 3                                 // a capability of all clients since 2012
	denied     = 7
)

// An authenticator asks each connection for the password.
type authenticator struct {
	key    *rsa.PrivateKey
	public []byte
	accept func(password string) bool
}

func newDoor(accept func(string) bool) (authenticator, error) {
	key, err := rsa.GenerateKey(rand.Reader, keyBits)
	if err != nil {
		return authenticator{}, err
	}
	public, err := x509.MarshalPKIXPublicKey(&key.PublicKey)
	return authenticator{key, public, accept}, err
}

// link is the handshake of a connection. It returns the type of its channel.
func (d authenticator) link(c net.Conn) (channel uint8, err error) {
	if err := c.SetDeadline(time.Now().Add(linkWait)); err != nil {
		return 0, err
	}
	head, body, err := readFrame(c, len(greeting))
	if err != nil {
		return 0, err
	}
	if string(head[:8]) != greeting[:8] || len(body) < 5 {
		return 0, errors.New("the client does not use SPICE protocol version 2")
	}
	// No error, the key, one word of common capabilities, none of the channel, their offset.
	if err := writeFrame(c, []byte(greeting), uint32(0), d.public, []uint32{1, 0, uint32(16 + len(d.public)), miniHeader}); err != nil {
		return 0, err
	}
	sealed := make([]byte, d.key.Size())
	if _, err := io.ReadFull(c, sealed); err != nil {
		return 0, err
	}
	password, err := rsa.DecryptOAEP(sha1.New(), nil, d.key, sealed, nil)
	if err != nil || !d.accept(strings.TrimRight(string(password), "\x00")) {
		return 0, errors.Join(errors.New("wrong password"), binary.Write(c, binary.LittleEndian, uint32(denied)))
	}
	return body[4], errors.Join(binary.Write(c, binary.LittleEndian, uint32(0)), c.SetDeadline(time.Time{}))
}

// readFrame reads a head of some bytes, a size, and a body of that size.
func readFrame(from io.Reader, bytes int) (head, body []byte, err error) {
	head = make([]byte, bytes+4)
	if _, err := io.ReadFull(from, head); err != nil {
		return nil, nil, err
	}
	size := binary.LittleEndian.Uint32(head[bytes:])
	if size > maxMessage {
		return nil, nil, fmt.Errorf("the SPICE client has sent a message of %d bytes, which is too large; the connection is closed", size)
	}
	body = make([]byte, size)
	_, err = io.ReadFull(from, body)
	return head, body, err
}

func writeFrame(to io.Writer, head []byte, body ...any) (err error) {
	frame := append(head, 0, 0, 0, 0)
	for _, field := range body {
		if frame, err = binary.Append(frame, binary.LittleEndian, field); err != nil {
			return err
		}
	}
	binary.LittleEndian.PutUint32(frame[len(head):], uint32(len(frame)-len(head)-4))
	_, err = to.Write(frame)
	return err
}

func send(to io.Writer, kind uint16, body ...any) error {
	return writeFrame(to, binary.LittleEndian.AppendUint16(nil, kind), body...)
}

// receive hands on each message of a channel until one fails.
func receive(from io.Reader, handle func(kind uint16, body []byte) error) error {
	for {
		head, body, err := readFrame(from, 2)
		if err != nil {
			return err
		}
		if err := handle(binary.LittleEndian.Uint16(head), body); err != nil {
			return err
		}
	}
}
