package peer

import (
	"errors"
	"net"
	"testing"
	"time"
)

func TestIdleStreamsCloseAndOpenAgain(t *testing.T) {
	_, _, p1, _, _ := pair(t)
	keepNone := func(string) bool { return false }
	for range 2 {
		if _, err := call(t, p1, "n2", 2, nil); err != nil {
			t.Fatal(err)
		}
		p1.CloseIdle(time.Hour, keepNone)
		p1.CloseIdle(-1, func(node string) bool { return node == "n2" })
		if p1.Ways()["n2"] == "" {
			t.Fatal("a stream that is in use, or is to be kept, was closed")
		}
		if p1.CloseIdle(-1, keepNone); len(p1.Ways()) != 0 {
			t.Fatalf("streams to %v, want none", p1.Ways())
		}
	}
}

func TestOnlyAHangUpIsWorthAnotherContact(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	closed := make(chan struct{})
	go func() {
		defer close(closed)
		if conn, err := l.Accept(); err == nil {
			conn.Close()
		}
	}()
	if _, err := ContactAnybody(t.Context(), l.Addr().String(), nil); !errors.Is(err, ErrNoAnswer) {
		t.Errorf("after a hang-up: %v, want %v", err, ErrNoAnswer)
	}
	l.Close()
	<-closed
	if _, err := ContactAnybody(t.Context(), l.Addr().String(), nil); err == nil || errors.Is(err, ErrNoAnswer) {
		t.Errorf("with nobody listening: %v, want another error", err)
	}
}
