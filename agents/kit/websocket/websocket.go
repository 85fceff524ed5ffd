// Package websocket carries byte streams over upgraded API connections, for example between two
// clusters, in binary frames no larger than Proxmox VE accepts.
package websocket

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"

	"github.com/coder/websocket"
)

// protocol is what both ends have to name.
const protocol = "binary"

// maxFrame is the most that is sent at once, in bytes.
const maxFrame = 64 << 10

// A Conn is a connection. The other end reads io.EOF after Close, and an error if
// the connection breaks.
type Conn struct {
	net.Conn
	ws      *websocket.Conn
	release func() bool // from the life it was given
}

// Accept makes a connection of a request. It has the life of ctx.
func Accept(ctx context.Context, w http.ResponseWriter, r *http.Request) (*Conn, error) {
	r.Header.Set("Connection", "Upgrade") // the tunnel of Proxmox VE leaves it out
	c, err := websocket.Accept(w, r, &websocket.AcceptOptions{Subprotocols: []string{protocol}})
	if err != nil {
		return nil, fmt.Errorf("websocket: %w", err)
	}
	return carry(ctx, c), nil
}

// Dial connects to a URL. The connection has the life of ctx.
func Dial(ctx context.Context, client *http.Client, url string, header http.Header) (*Conn, error) {
	c, answer, err := websocket.Dial(ctx, url, &websocket.DialOptions{HTTPClient: client, HTTPHeader: header, Subprotocols: []string{protocol}})
	if err != nil {
		if answer != nil && answer.StatusCode != http.StatusSwitchingProtocols {
			return nil, fmt.Errorf("websocket: %s", answer.Status)
		}
		return nil, fmt.Errorf("websocket: %w", err)
	}
	return carry(ctx, c), nil
}

func carry(ctx context.Context, c *websocket.Conn) *Conn {
	c.SetReadLimit(-1) // of a message; only as much is kept as is read
	// An end of ctx while nobody reads or writes would be noticed by nobody.
	release := context.AfterFunc(ctx, func() { _ = c.CloseNow() })
	return &Conn{websocket.NetConn(ctx, c, websocket.MessageBinary), c, release}
}

// Read reads what came. A connection that broke has not come to its end.
func (c *Conn) Read(p []byte) (n int, err error) {
	n, err = c.Conn.Read(p)
	if err != io.EOF && errors.Is(err, io.EOF) { // the library says plain io.EOF at a proper end
		err = io.ErrUnexpectedEOF
	}
	return n, err
}

// Write sends p.
func (c *Conn) Write(p []byte) (n int, err error) {
	for len(p) > 0 && err == nil {
		var sent int
		sent, err = c.Conn.Write(p[:min(len(p), maxFrame)])
		n += sent
		p = p[sent:]
	}
	return n, err
}

// Close ends the connection in order, also while somebody reads from it.
func (c *Conn) Close() error {
	c.release()
	err := c.ws.Close(websocket.StatusNormalClosure, "")
	_ = c.Conn.Close() // that it is closed is known; what is left are its timers
	if errors.Is(err, net.ErrClosed) {
		return nil
	}
	return err
}

// Break ends the connection so that the other end sees that something is missing.
func (c *Conn) Break() error {
	c.release()
	return c.ws.CloseNow()
}

// CloseWrite ends the connection: there is no end of one direction.
func (c *Conn) CloseWrite() error { return c.Close() }
