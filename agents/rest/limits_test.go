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
	first := tls.Client(dial(t, s), &tls.Config{InsecureSkipVerify: true})
	_, err = fmt.Fprint(first, "GET /api2/json/version HTTP/1.1\r\n")
	tree.Must(err)
	second := dial(t, s)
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

// TestIdleConnectionsShutOutNobody opens more connections than the port has room for, and closes none.
func TestIdleConnectionsShutOutNobody(t *testing.T) {
	s := resttest.NewTree(t).Serve(methods())
	get := func(c net.Conn) error {
		if _, err := fmt.Fprint(c, "GET /api2/json/version HTTP/1.1\r\nHost: x\r\n\r\n"); err != nil {
			return err
		}
		response, err := http.ReadResponse(bufio.NewReader(c), nil)
		if err != nil {
			return err
		}
		return response.Body.Close()
	}
	config := &tls.Config{InsecureSkipVerify: true, ClientSessionCache: tls.NewLRUClientSessionCache(1), CurvePreferences: []tls.CurveID{tls.X25519}}
	for i := range rest.Port("").MaxConns + 10 {
		if err := get(tls.Client(dial(t, s), config)); err != nil {
			t.Fatalf("connection %d: %v", i+1, err)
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
