package rest_test

import (
	"bufio"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/url"
	"os"
	"strings"
	"testing"
	"time"

	"etcpve/agents/kit/front/fronttest"
	"etcpve/agents/rest"
	"etcpve/agents/rest/resttest"
)

// dial connects to a server, as somebody who has all the time in the world.
func dial(t *testing.T, s *resttest.Server) net.Conn {
	t.Helper()
	c, err := net.Dial("tcp", s.Address)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	if err := c.SetDeadline(time.Now().Add(time.Minute)); err != nil {
		t.Fatal(err)
	}
	return c
}

// TestSlowBodiesEnd: one that never comes holds no connection.
func TestSlowBodiesEnd(t *testing.T) {
	s := resttest.NewTree(t).Serve(methods(), func(o *rest.Options) { o.BodyWait = 200 * time.Millisecond })
	c := tls.Client(dial(t, s), &tls.Config{InsecureSkipVerify: true})
	if _, err := fmt.Fprint(c, "PUT /api2/json/vm/100 HTTP/1.1\r\nHost: x\r\nContent-Length: 9\r\n\r\nsize"); err != nil {
		t.Fatal(err)
	}
	if _, err := io.Copy(io.Discard, bufio.NewReader(c)); errors.Is(err, os.ErrDeadlineExceeded) {
		t.Error("the connection is open still")
	}
}

// TestWorkMayTakeLonger than the body of its request.
func TestWorkMayTakeLonger(t *testing.T) {
	s := resttest.NewTree(t).Serve(methods(), func(o *rest.Options) { o.BodyWait = 100 * time.Millisecond })
	if status, body := s.Ask("PUT", "/api2/json/slow", resttest.Root, url.Values{"wait": {"400"}}); status != 200 {
		t.Errorf("%d %s", status, body)
	}
}

// TestConnectionsAreLimited: the next one waits until another has ended.
func TestConnectionsAreLimited(t *testing.T) {
	tree := resttest.NewTree(t)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	tree.Must(err)
	a, port := rest.New(rest.Options{Tree: tree.Mount, Node: "n1", Who: tree.Who, Log: slog.New(slog.DiscardHandler)}), rest.Port("")
	port.MaxConns = 1
	done := make(chan error, 1)
	go func() { done <- fronttest.Serve(t.Context(), l, port, a.Certificate, a.Serve) }()
	t.Cleanup(func() { tree.Must(<-done) })
	s := &resttest.Server{Address: l.Addr().String()}
	first, second := dial(t, s), dial(t, s)
	served := make(chan error, 1)
	go func() { served <- tls.Client(second, &tls.Config{InsecureSkipVerify: true}).Handshake() }()
	select {
	case err := <-served:
		t.Errorf("served beside another one: %v", err)
	case <-time.After(300 * time.Millisecond):
		first.Close()
		if err := <-served; err != nil {
			t.Error(err)
		}
	}
}

// TestStrangersSendLittle: nobody knows yet who they are.
func TestStrangersSendLittle(t *testing.T) {
	s := resttest.NewTree(t).Serve(methods())
	form := url.Values{"size": {strings.Repeat("1", 100<<10)}}
	if status, body := s.Ask(http.MethodPut, "/api2/json/open", "", form); status != http.StatusBadRequest || !strings.Contains(body, "too large") {
		t.Errorf("%d %s", status, body)
	}
}
