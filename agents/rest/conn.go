package rest

import (
	"bytes"
	"context"
	"net"
	"net/http"
	"strings"

	"etcpve/agents/kit/front"
)

// A listener returns connections of type *conn.
type listener struct{ net.Listener }

func (l listener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return &conn{Conn: c}, nil
}

// A conn is a connection of the server, which uses it from one goroutine at a time.
type conn struct {
	net.Conn
	phrase string // of the next answer, instead of what its status is called
}

// Write sends p. The library begins each answer with its own words for the status, where
// programs that read nothing else look for the reason of a failure.
func (c *conn) Write(p []byte) (int, error) {
	end := bytes.Index(p, []byte("\r\n"))
	if c.phrase == "" || end < len("HTTP/1.1 200") || !bytes.HasPrefix(p, []byte("HTTP/1.")) {
		return c.Conn.Write(p)
	}
	answer := append(append(bytes.Clone(p[:len("HTTP/1.1 200")]), " "+c.phrase...), p[end:]...)
	c.phrase = ""
	if _, err := c.Conn.Write(answer); err != nil {
		return 0, err
	}
	return len(p), nil
}

type connKey struct{}

// keep lets requests find their connection.
func keep(ctx context.Context, c net.Conn) context.Context {
	return context.WithValue(ctx, connKey{}, c)
}

// connOf is the connection of a request, nil if a server of somebody else's has it.
func connOf(r *http.Request) *conn {
	c, _ := r.Context().Value(connKey{}).(*conn)
	return c
}

// maxPhrase is as much of a reason as fits into the first line of an answer for everybody.
const maxPhrase = 1000

// explain puts a reason into the first line of the answer to a request.
func explain(r *http.Request, reason string) {
	c := connOf(r)
	if c == nil {
		return
	}
	line := strings.Join(strings.FieldsFunc(reason, func(r rune) bool { return r < ' ' || r == 0x7f }), " ")
	c.phrase = strings.TrimSpace(line[:min(len(line), maxPhrase)])
}

// secure sends callers who speak no TLS to the same place with it.
func secure(w http.ResponseWriter, r *http.Request) (sent bool) {
	if c := connOf(r); c == nil || !front.IsPlain(c.Conn) {
		return false
	}
	w.Header().Set("Connection", "close")
	http.Redirect(w, r, "https://"+r.Host+r.URL.RequestURI(), http.StatusMovedPermanently)
	return true
}
