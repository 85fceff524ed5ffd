package front

import (
	"bytes"
	"log/slog"
	"net"
	"net/http"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// A fakeConn only notes that it was closed.
type fakeConn struct {
	net.Conn
	host     byte
	isClosed bool
	onClose  func()
}

func (c *fakeConn) RemoteAddr() net.Addr { return &net.TCPAddr{IP: net.IP{192, 0, 2, c.host}} }

func (c *fakeConn) Close() error {
	c.isClosed = true
	if c.onClose != nil {
		c.onClose()
	}
	return nil
}

func TestTheClientWithTheMostIdleConnectionsLosesItsOldest(t *testing.T) {
	var logged bytes.Buffer
	setState := Port{MaxConns: 6}.LimitIdle(slog.New(slog.NewTextHandler(&logged, nil)))
	conns := []*fakeConn{{host: 1}, {host: 2}, {host: 2}, {host: 2}, {host: 2}, {host: 2}, {host: 2}}
	var closed []int
	for i, conn := range conns {
		conn.onClose = func() { closed = append(closed, i) }
		setState(conn, http.StateIdle)
		switch i {
		case 1:
			setState(conn, http.StateActive)
		case 2:
			setState(conn, http.StateHijacked)
		}
	}
	if want := []int{3, 4}; !slices.Equal(closed, want) {
		t.Errorf("closed the connections %v, want %v", closed, want)
	}
	if text := logged.String(); strings.Count(text, "\n") != 1 || !strings.Contains(text, "client=192.0.2.2") {
		t.Errorf("logged %q, want one warning with the client's address", text)
	}
}

func TestAnUnusedConnectionMakesRoomForAWaitingClient(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, slots := &relay{unused: Port{}.newIdleConns(slog.New(slog.DiscardHandler))}, make(chan struct{}, 3)
		busy, older, newer := &fakeConn{}, &fakeConn{}, &fakeConn{}
		for _, conn := range []*fakeConn{busy, older, newer} {
			conn.onClose = func() { <-slots }
			r.takeSlot(slots)
			r.unused.add(conn)
		}
		r.unused.remove(busy)
		began := time.Now()
		r.takeSlot(slots)
		if waited := time.Since(began); waited != unusedGrace || busy.isClosed || !older.isClosed || newer.isClosed {
			t.Errorf("after %v, closed are: busy %t, older %t, newer %t; want only the older one after %v", waited, busy.isClosed, older.isClosed, newer.isClosed, unusedGrace)
		}
	})
}
