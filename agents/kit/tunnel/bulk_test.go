package tunnel

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/tls"
	"io"
	"net"
	"testing"
	"testing/iotest"

	"etcpve/cfs/layout/pvefs"
)

// A callCounter counts the calls that reach a socket.
type callCounter struct {
	net.Conn
	writes int
}

func (c *callCounter) Write(p []byte) (int, error) {
	c.writes++
	return c.Conn.Write(p)
}

func TestForwardDeliversAllInFewWrites(t *testing.T) {
	tree, data := pvefs.At(newTree(t, "n1", "n2")), make([]byte, 8<<20+3)
	rand.Read(data)
	arrived := make(chan []byte, 1)
	address, _ := serve(t, tree, func(_ context.Context, c *Conn) {
		var all bytes.Buffer
		if err := c.Deliver(&all); err != nil {
			t.Error(err)
		}
		arrived <- all.Bytes()
	})
	c, err := Node{tree, "n2"}.Dial(t.Context(), "n1", address)
	must(t, err)
	defer c.Close()
	below := c.Conn.(*tls.Conn).NetConn().(*batcher)
	calls := &callCounter{Conn: below.Conn}
	below.Conn = calls
	sent, err := c.Forward(bytes.NewReader(data))
	must(t, err)
	if got := <-arrived; sent != int64(len(data)) || !bytes.Equal(got, data) {
		t.Errorf("%d bytes were sent and %d arrived, want the same %d", sent, len(got), len(data))
	}
	if most := len(data)/bulkSize + 2; calls.writes > most {
		t.Errorf("%d writes, want at most %d", calls.writes, most)
	}
}

func TestForwardFailsUnlessAllIsDelivered(t *testing.T) {
	tree := pvefs.At(newTree(t, "n1", "n2"))
	address, _ := serve(t, tree, func(_ context.Context, c *Conn) { _, _ = io.Copy(io.Discard, c.Reader(1<<20)) })
	c, err := Node{tree, "n2"}.Dial(t.Context(), "n1", address)
	must(t, err)
	defer c.Close()
	if _, err := c.Forward(bytes.NewReader([]byte("state"))); err == nil {
		t.Error("Forward succeeded without a confirmation")
	}

	delivered := make(chan error, 1)
	address, _ = serve(t, tree, func(_ context.Context, c *Conn) { delivered <- c.Deliver(io.Discard) })
	c, err = Node{tree, "n2"}.Dial(t.Context(), "n1", address)
	must(t, err)
	if _, err := c.Forward(iotest.TimeoutReader(bytes.NewReader([]byte("state")))); err == nil {
		t.Error("Forward succeeded although its source failed")
	}
	must(t, c.Close())
	if <-delivered == nil {
		t.Error("Deliver took a closed connection for the end")
	}
}
