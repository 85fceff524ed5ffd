package peer

import (
	"context"
	"log/slog"
	"net"
	"testing"
)

// A slowDoorman hands out the context of each request, and answers when that ends.
type slowDoorman chan context.Context

func (d slowDoorman) Admit(ctx context.Context, _ string, _ []byte) ([]byte, error) {
	d <- ctx
	<-ctx.Done()
	return nil, ctx.Err()
}

func TestAStrangerIsServedOutsideTheLobbyUntilItHangsUp(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	doorman := make(slowDoorman, 1)
	p := New("n1", seat{&cluster{}, newAuthority(t).identity(t, "n1")}, inbox{}, doorman, slog.New(slog.DiscardHandler))
	ended := make(chan error, 2)
	go func() { ended <- p.Run(t.Context(), l) }()
	ctx, hangUp := context.WithCancel(t.Context())
	defer hangUp()
	go func() {
		_, err := ContactAnybody(ctx, l.Addr().String(), []byte("sesame"))
		ended <- err
	}()
	var request context.Context
	select {
	case request = <-doorman:
	case err := <-ended:
		t.Fatal(err)
	}
	p.lobby.mu.Lock()
	if got := len(p.lobby.waiting); got != 0 {
		t.Errorf("%d connections in the lobby, where others push them out; want 0", got)
	}
	p.lobby.mu.Unlock()
	hangUp()
	if <-request.Done(); request.Err() != context.Canceled {
		t.Errorf("the request ended with %v, want it canceled", request.Err())
	}
}
