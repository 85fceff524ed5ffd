package ldap

import (
	"context"
	"errors"
	"net"
	"testing"

	"etcpve/agents/access"
	"etcpve/fixtures/directory"
	"etcpve/fixtures/system"
)

// An interruptedConn calls a function before each of its writes.
type interruptedConn struct {
	net.Conn
	beforeWrite func()
}

func (c interruptedConn) Write(p []byte) (int, error) {
	c.beforeWrite()
	return c.Conn.Write(p)
}

// interrupted returns a realm that calls a function before its nth write to the server.
func interrupted(r Realm, n int, interrupt func()) Realm {
	r.dialer = func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := new(net.Dialer).DialContext(ctx, network, address)
		return interruptedConn{conn, func() {
			if n--; n == 0 {
				interrupt()
			}
		}}, err
	}
	return r
}

// TestAServerThatDiesGivesNoVerdict kills slapd before each request of a login and of a listing.
func TestAServerThatDiesGivesNoVerdict(t *testing.T) {
	system.Test(t)
	s := directory.Serve(t, entries(2))
	r := realm(t, s, "mode=ldap") // in which each write is a request
	for n := 1; n <= 3; n++ {
		if err := interrupted(r, n, s.Kill).Authenticate(t.Context(), "u1", "u1"); !errors.Is(err, access.ErrUnavailable) {
			t.Errorf("request %d of a login: got %v, want an outage", n, err)
		}
		s.Start()
		if l, err := interrupted(r, n, s.Kill).List(t.Context()); err == nil {
			t.Errorf("request %d of a listing: got %v, want an error", n, l)
		}
		s.Start()
	}
	ctx, hangUp := context.WithCancel(t.Context())
	defer hangUp()
	for name, err := range map[string]error{
		"a wrong password":       r.Authenticate(t.Context(), "u1", "wrong"),
		"an unknown user":        r.Authenticate(t.Context(), "nobody", "wrong"),
		"a client that hangs up": interrupted(r, 3, hangUp).Authenticate(ctx, "u1", "wrong"),
	} {
		if err == nil || errors.Is(err, access.ErrUnavailable) {
			t.Errorf("%s: got %v, want a failure that counts", name, err)
		}
	}
}

// checkControllerOutage kills Samba after the TLS handshake of a login, and between the searches of a listing.
func checkControllerOutage(t *testing.T, dc directory.Controller, r Realm) {
	dc.Inside(t, func() {
		if err := interrupted(r, 3, dc.Kill).Authenticate(t.Context(), "ann", "Hers alone 1"); !errors.Is(err, access.ErrUnavailable) {
			t.Errorf("a login: got %v, want an outage", err)
		}
	})
	dc.Start()
	dc.Inside(t, func() {
		if l, err := interrupted(r, 6, dc.Kill).List(t.Context()); err == nil {
			t.Errorf("a listing: got %v, want an error", l)
		} else if len(l.Users) != 2 || len(l.Users[0].UUID) != 16 || l.Users[0].UUID == l.Users[1].UUID {
			t.Errorf("before %v: got the users %#v, want two with an objectGUID each", err, l.Users)
		}
	})
}
