package serve

import (
	"bufio"
	"bytes"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"

	"etcpve/agents/kit/front"
)

// This file accepts what Proxmox Backup Server accepts and net/http does not.

// ignoreEmptyPathParts removes doubled and trailing slashes. Proxmox's client sends
// "//api2/json/backup" and follows no redirect.
func ignoreEmptyPathParts(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		u, cleaned := *r.URL, *r
		u.Path, u.RawPath = "/"+strings.Join(strings.FieldsFunc(u.Path, func(c rune) bool { return c == '/' }), "/"), ""
		cleaned.URL = &u
		next.ServeHTTP(w, &cleaned)
	})
}

// A hostListener adds a Host header to the first request of a connection if it has none, as
// the upgrade request of a widespread client for Windows.
type hostListener struct{ net.Listener }

func (l hostListener) Accept() (net.Conn, error) {
	for {
		conn, err := l.Listener.Accept()
		if err != nil {
			return nil, err
		}
		if !front.IsPlain(conn) {
			return &hostConn{Conn: conn}, nil
		}
		conn.Close() // tokens and backups travel only with TLS
	}
}

type hostConn struct {
	net.Conn
	started bool
	pending []byte // read from Conn and not yet passed on
}

func (c *hostConn) Read(p []byte) (n int, err error) {
	if !c.started {
		c.started = true
		if c.pending, err = readHeadWithHost(c.Conn); err != nil {
			return 0, err
		}
	}
	if len(c.pending) == 0 {
		return c.Conn.Read(p)
	}
	n = copy(p, c.pending)
	c.pending = c.pending[n:]
	return n, nil
}

// readHeadWithHost reads a request up to its Host header, and returns all bytes that it has
// read. If the headers end first, it adds one.
func readHeadWithHost(conn io.Reader) ([]byte, error) {
	var read bytes.Buffer
	lines := bufio.NewReader(io.TeeReader(io.LimitReader(conn, maxHeader), &read))
	for offset := 0; ; {
		line, err := lines.ReadString('\n')
		switch {
		case err != nil && read.Len() < maxHeader:
			return nil, err
		case err != nil, strings.HasPrefix(strings.ToLower(line), "host:"):
			return read.Bytes(), nil
		case strings.TrimRight(line, "\r\n") == "":
			return slices.Insert(read.Bytes(), offset, []byte("Host: localhost\r\n")...), nil
		}
		offset += len(line)
	}
}
