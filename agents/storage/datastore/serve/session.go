package serve

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/url"
	"strconv"
	"sync"
	"time"

	"etcpve/agents/storage/datastore/blob"
)

// The protocols in which a session goes on.
const (
	backing = "proxmox-backup-protocol-v1"
	reading = "proxmox-backup-reader-protocol-v1"
)

// Limits of a session. So many chunks may be on their way at once, and each of them is in
// memory.
const (
	streams = 8
	window  = 4<<20 - 1 // bytes that come without being read
	frame   = 1 << 20
	silence = 30 * time.Second
	pong    = 15 * time.Second
	stuck   = time.Minute
)

// session lets a backup be made or read.
func (a *Agent) session(ctx context.Context, w http.ResponseWriter, r *http.Request, protocol string) {
	began := time.Now()
	handler, end, err := a.prepare(r, protocol)
	if err != nil {
		a.Log.Info("session refused", "from", r.RemoteAddr, "err", err)
		answer(w, nil, err)
		return
	}
	log := a.Log.With("path", r.URL.Query().Get("backup-type")+"/"+r.URL.Query().Get("backup-id"), "from", r.RemoteAddr)
	err = a.upgrade(ctx, w, protocol, handler)
	if err = errors.Join(err, end(ctx)); err != nil {
		log.Warn("session broken", "err", err)
		return
	}
	log.Info("session ended", "took", time.Since(began).Round(time.Millisecond))
}

// prepare opens what a session is about, before anything is answered.
func (a *Agent) prepare(r *http.Request, protocol string) (handler http.Handler, end func(context.Context) error, err error) {
	p, err := a.hear(r)
	if err != nil {
		return nil, nil, err
	}
	if r.Header.Get("Upgrade") != protocol {
		return nil, nil, bad("this path requires a connection upgrade to %s", protocol)
	}
	at, err := a.enter(p, p.values.Get("store"))
	if err != nil {
		return nil, nil, err
	}
	select {
	case a.sessions <- struct{}{}:
	default:
		return nil, nil, &refusal{http.StatusServiceUnavailable, errors.New("too many backup and restore sessions are running at the moment: try again later")}
	}
	begin := (*openStore).read
	if protocol == backing {
		begin = (*openStore).write
	}
	handler, done, err := begin(at)
	if err != nil {
		<-a.sessions
		return nil, nil, err
	}
	return handler, func(ctx context.Context) error {
		defer func() { <-a.sessions }()
		return done(ctx)
	}, nil
}

func (p *openStore) write() (http.Handler, func(context.Context) error, error) {
	n, err := snapshot(p.values)
	if err != nil {
		return nil, nil, err
	}
	if !p.may(p.name, all, own) {
		return nil, nil, forbidden("permission check failed (/storage/%s, %s)", p.name, own)
	}
	if benchmark, err := boolean(p.values, "benchmark"); err != nil {
		return nil, nil, err
	} else if benchmark { // stores nothing, not even a group
		return calls(map[string]call{"POST /speedtest": discard}, unguarded), func(context.Context) error { return nil }, nil
	}
	if err := p.checkNamespace(n.Namespace); err != nil {
		return nil, nil, err
	}
	s, err := p.store.Begin(p.Context(), n)
	if err != nil {
		return nil, nil, err
	}
	w := newWriter(s)
	return w.handler(), w.end, nil
}

func (p *openStore) read() (http.Handler, func(context.Context) error, error) {
	n, err := p.one()
	if err != nil {
		return nil, nil, err
	}
	s, err := p.store.Open(p.Context(), n)
	if err != nil {
		return nil, nil, err
	}
	r := &reader{source: s}
	return r.handler(), func(context.Context) error { return s.Close() }, nil
}

// A call is one thing that can be asked for in a session.
type call func(r *http.Request, values url.Values) (any, error)

// raw is what a call returns whose answer is a file.
type raw interface {
	io.Reader
	Size() int64
}

// calls answers in a session, by "VERB /path". Each is done by way of guard.
func calls(all map[string]call, guard func(path string, do func() error) error) http.Handler {
	mux := http.NewServeMux()
	for path, do := range all {
		mux.HandleFunc(path, func(w http.ResponseWriter, r *http.Request) {
			var data any
			err := guard(path, func() error {
				values, err := parameters(r)
				if err == nil {
					data, err = do(r, values)
				}
				return err
			})
			if content, ok := data.(raw); ok {
				file(w, content, err)
				return
			}
			answer(w, data, err)
		})
	}
	return ignoreEmptyPathParts(mux)
}

func unguarded(_ string, do func() error) error { return do() }

// upgrade lets a request go on as a session in another protocol, until the caller or the
// server ends it.
func (a *Agent) upgrade(ctx context.Context, w http.ResponseWriter, protocol string, handler http.Handler) error {
	conn, buffer, err := http.NewResponseController(w).Hijack()
	if err != nil {
		return err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	if _, err := fmt.Fprintf(conn, "HTTP/1.1 101 Switching Protocols\r\nConnection: upgrade\r\nUpgrade: %s\r\n\r\n", protocol); err != nil {
		return err
	}
	return carry(ctx, &begun{Conn: conn, reader: buffer.Reader, over: make(chan struct{})}, handler, a.Log)
}

// carry answers what comes on a connection, until it is closed.
func carry(ctx context.Context, conn *begun, handler http.Handler, log *slog.Logger) error {
	s := &http.Server{Handler: handler, ReadHeaderTimeout: headerWait, Protocols: new(http.Protocols),
		ErrorLog:    slog.NewLogLogger(log.Handler(), slog.LevelDebug),
		BaseContext: func(net.Listener) context.Context { return ctx },
		HTTP2: &http.HTTP2Config{MaxConcurrentStreams: streams, MaxReadFrameSize: frame, MaxReceiveBufferPerStream: window, MaxReceiveBufferPerConnection: window,
			SendPingTimeout: silence, PingTimeout: pong, WriteByteTimeout: stuck}}
	s.Protocols.SetUnencryptedHTTP2(true) // below it is TLS
	if err := s.Serve(&one{conn: conn}); !errors.Is(err, io.EOF) {
		return err
	}
	return nil
}

// A begun connection may have sent something already.
type begun struct {
	net.Conn
	reader *bufio.Reader
	once   sync.Once
	over   chan struct{}
}

func (b *begun) Read(p []byte) (int, error) { return b.reader.Read(p) }

func (b *begun) Close() error {
	b.once.Do(func() { close(b.over) })
	return b.Conn.Close()
}

// A one is a listener with one caller, who is there. It ends with the connection.
type one struct {
	conn  *begun
	taken bool
}

func (o *one) Accept() (net.Conn, error) {
	if !o.taken {
		o.taken = true
		return o.conn, nil
	}
	<-o.conn.over
	return nil, io.EOF
}

func (o *one) Close() error   { return nil }
func (o *one) Addr() net.Addr { return o.conn.LocalAddr() }

// container reads the body of a request, which has to be as long as it says.
func container(r *http.Request, values url.Values) ([]byte, error) {
	said, err := number(values, "encoded-size")
	if err != nil {
		return nil, err
	}
	if said > blob.MaxEncoded || r.ContentLength > said {
		return nil, bad("the backup client's upload of %d bytes is too large", max(said, r.ContentLength))
	}
	encoded := make([]byte, said)
	n, err := io.ReadFull(r.Body, encoded)
	if err == nil {
		var more int
		if more, err = r.Body.Read(make([]byte, 1)); more > 0 {
			return nil, bad("the backup client has sent more than the %d bytes that it announced", said)
		}
	}
	if err != nil && !errors.Is(err, io.EOF) {
		return nil, bad("only %d of %d bytes were received: %w", n, said, err)
	}
	return encoded, nil
}

// digest reads a parameter that is a SHA-256.
func digest(values url.Values, name string) (blob.Digest, error) {
	d, err := blob.ParseDigest(values.Get(name))
	if err != nil {
		return d, bad("%s: %w", name, err)
	}
	return d, nil
}

// discard takes bytes to see how quickly they come.
func discard(r *http.Request, _ url.Values) (any, error) {
	_, err := io.Copy(io.Discard, r.Body)
	return nil, err
}

// patterns are bytes to see how quickly they go.
func patterns(*http.Request, url.Values) (any, error) {
	return bytes.NewReader(make([]byte, 1<<20)), nil
}

func decimal(n int) string { return strconv.Itoa(n) }
