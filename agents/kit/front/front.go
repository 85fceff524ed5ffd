// Package front keeps root off the network: an unprivileged process accepts users' connections,
// decrypts them, and relays each over a Unix socket to the server.
//
// A relayed connection begins with one line: its kind and the client's address. For TLS the server
// answers with its certificate and key, so the front needs no access to /etc/pve. Then the client's
// bytes follow unchanged. The server learns no user name from the front, and authenticates every
// request itself.
//
// The front cannot read /etc/default/pveproxy either, so the server keeps a copy beside its socket.
package front

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"etcpve/agents/kit/endpoint"
	"etcpve/agents/kit/wait"
	"etcpve/cfs/format/pveproxy"
)

// The kinds of connection.
const (
	kindTLS   = "tls"
	kindPlain = "plain"
)

const (
	// handshakeTimeout is how long a client may take to begin, and the server to come back from a restart.
	handshakeTimeout = 10 * time.Second
	// lingerTimeout is how long a client may go on sending after the server has finished. To close
	// at once would reset the connection, and could discard the last response.
	lingerTimeout = time.Second
	// unusedGrace is how long a client may take to begin while others wait for its place.
	unusedGrace = 2 * time.Second
	// retryInterval is the pause before the socket is tried again, at first.
	retryInterval = 20 * time.Millisecond
	// pollInterval is how often the socket is looked for, and a port that is taken is tried.
	pollInterval = 500 * time.Millisecond

	tlsHandshakeByte = 0x16
	maxCertificate   = 1 << 20
)

// A Port is a TCP port whose connections go to one server.
type Port struct {
	Address   string
	Socket    string   // of the server
	Protocols []string // that TLS offers; nil relays without TLS
	MaxConns  int      // further clients wait; see LimitIdle
}

// Run keeps the port open while the server's socket exists, until ctx ends. A server that has
// crashed leaves its socket, so clients wait for its successor.
func (p Port) Run(ctx context.Context, log *slog.Logger) {
	var serving sync.WaitGroup
	defer serving.Wait()
	var l net.Listener
	var bound binding
	var logged string // the text of the settings whose problems are in the log
	for interval, warned := retryInterval, false; ; interval = min(interval+retryInterval/4, pollInterval) {
		var wanted binding
		if _, err := os.Stat(p.Socket); err == nil {
			s := p.settings()
			if s.Text != logged {
				for _, e := range append(s.Obstacles("", nil), s.Warnings...) {
					log.Warn("problem in the port's settings", "address", p.Address, "err", e.Error())
				}
			}
			wanted, logged = p.bindingFor(s), s.Text
		}
		if l != nil && wanted != bound {
			l.Close()
			l, bound, interval = nil, binding{}, retryInterval
		}
		if wanted != bound {
			opened, err := (&net.ListenConfig{Control: endpoint.Mortal}).Listen(ctx, wanted.network, wanted.address)
			if err == nil {
				l, bound, interval = opened, wanted, pollInterval
				log.Info("port opened", "address", wanted.address)
				serving.Go(func() { p.Serve(ctx, opened, log) })
			} else if !warned {
				log.Warn("cannot open the port yet", "address", wanted.address, "err", err)
			}
			warned = err != nil
		}
		if wait.Sleep(ctx, wait.UntilNext(interval)) != nil {
			return
		}
	}
}

// Serve relays the connections of a listener until that is closed. It ends them when ctx ends.
func (p Port) Serve(ctx context.Context, l net.Listener, log *slog.Logger) {
	slots := make(chan struct{}, p.MaxConns)
	defer context.AfterFunc(ctx, func() { l.Close() })()
	r := &relay{Port: p, unused: p.newIdleConns(log)}
	var relaying sync.WaitGroup
	defer relaying.Wait()
	for {
		client, err := l.Accept()
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if err != nil { // too many files are open
			log.Warn("cannot accept a client", "address", p.Address, "err", err)
			wait.Pause(ctx, pollInterval)
			continue
		}
		r.takeSlot(slots)
		r.unused.add(client)
		relaying.Go(func() {
			defer func() { <-slots }()
			defer r.unused.remove(client)
			if err := r.serve(ctx, client); err != nil {
				log.Debug("connection not relayed", "from", client.RemoteAddr().String(), "err", err)
			}
		})
	}
}

type relay struct {
	Port
	last   atomic.Pointer[parsedKeys]
	unused *idleConns // whose clients have not begun a request
}

// takeSlot waits until the port has room for another connection. Meanwhile it closes those that
// were opened and never used.
func (r *relay) takeSlot(slots chan<- struct{}) {
	for {
		select {
		case slots <- struct{}{}:
			return
		default:
		}
		r.unused.closeOne(0, unusedGrace)
		select {
		case slots <- struct{}{}:
			return
		case <-time.After(pollInterval):
		}
	}
}

// parsedKeys saves parsing the same key for each connection.
type parsedKeys struct {
	text     []byte
	settings string
	config   *tls.Config
}

func (r *relay) serve(ctx context.Context, raw net.Conn) error {
	defer raw.Close()
	defer context.AfterFunc(ctx, func() { raw.Close() })()
	settings := r.settings()
	if peer, _ := netip.ParseAddrPort(raw.RemoteAddr().String()); !settings.Admits(peer.Addr()) {
		return errors.New(pveproxy.File + " refuses the address")
	}
	deadline := time.Now().Add(handshakeTimeout)
	first := make([]byte, 1)
	if err := raw.SetDeadline(deadline); err != nil {
		return err
	}
	if _, err := io.ReadFull(raw, first); err != nil {
		return err
	}
	server, err := dial(ctx, r.Socket, deadline)
	if err != nil {
		return err
	}
	defer server.Close()
	defer context.AfterFunc(ctx, func() { server.Close() })()
	client, err := r.introduce(&peekedConn{raw, first}, server, settings)
	if err == nil {
		err = errors.Join(raw.SetDeadline(time.Time{}), server.SetDeadline(time.Time{}))
	}
	if err == nil {
		copyBothWays(client, raw, server, func() { r.unused.remove(raw) })
	}
	return err
}

// dial connects to the server, and waits for one that is being restarted.
func dial(ctx context.Context, socket string, deadline time.Time) (*net.UnixConn, error) {
	for {
		conn, err := net.DialUnix("unix", nil, &net.UnixAddr{Net: "unix", Name: socket})
		if err == nil {
			return conn, conn.SetDeadline(deadline)
		}
		if time.Now().After(deadline) || errors.Is(err, syscall.EACCES) {
			return nil, err
		}
		if wait.Sleep(ctx, retryInterval) != nil {
			return nil, err
		}
	}
}

// introduce tells the server about a client, and returns the client's decrypted connection.
func (r *relay) introduce(client *peekedConn, server net.Conn, settings *pveproxy.Settings) (net.Conn, error) {
	kind := kindPlain
	if r.Protocols != nil && client.first[0] == tlsHandshakeByte {
		kind = kindTLS
	}
	if _, err := fmt.Fprintf(server, "%s %s\n", kind, client.RemoteAddr()); err != nil || kind == kindPlain {
		return client, err
	}
	config, err := r.receiveKeys(server, settings)
	if err != nil {
		return nil, fmt.Errorf("the server has sent no certificate: %w", err)
	}
	secured := tls.Server(&handshakeConn{Conn: client}, config)
	return secured, secured.Handshake()
}

func (r *relay) receiveKeys(server io.Reader, settings *pveproxy.Settings) (*tls.Config, error) {
	var length uint32
	if err := binary.Read(server, binary.BigEndian, &length); err != nil {
		return nil, err
	}
	text := make([]byte, min(length, maxCertificate))
	if _, err := io.ReadFull(server, text); err != nil {
		return nil, err
	}
	if last := r.last.Load(); last != nil && bytes.Equal(last.text, text) && last.settings == settings.Text {
		return last.config, nil
	}
	pair, err := tls.X509KeyPair(text, text)
	if err != nil {
		return nil, err
	}
	config := settings.TLSConfig()
	config.Certificates, config.NextProtos = []tls.Certificate{pair}, r.Protocols
	config.GetConfigForClient = steerSuites(settings, pair)
	r.last.Store(&parsedKeys{text, settings.Text, config})
	return config, nil
}

// copyBothWays relays until the server has finished, or the client is gone. It calls begun at the client's first byte.
func copyBothWays(client, raw net.Conn, server *net.UnixConn, begun func()) {
	var uploading sync.WaitGroup
	uploading.Go(func() {
		// The server sees either failure as the end of the request.
		first := make([]byte, 1)
		if _, err := io.ReadFull(client, first); err == nil {
			begun()
			_, _ = io.Copy(server, &peekedConn{client, first})
		}
		_ = server.CloseWrite()
		_, _ = io.Copy(io.Discard, client) // the rest of a request that the server has refused
	})
	_, _ = io.Copy(client, server)
	server.Close()
	if secured, ok := client.(*tls.Conn); ok {
		_ = secured.CloseWrite() // the client may have gone
	}
	if tcp, ok := raw.(*net.TCPConn); ok {
		_ = tcp.CloseWrite()
	}
	_ = raw.SetReadDeadline(time.Now().Add(lingerTimeout))
	uploading.Wait()
}

// A peekedConn is a connection whose first byte has been read already.
type peekedConn struct {
	net.Conn
	first []byte
}

func (c *peekedConn) Read(p []byte) (int, error) {
	if len(c.first) == 0 {
		return c.Conn.Read(p)
	}
	n := copy(p, c.first)
	c.first = c.first[n:]
	return n, nil
}
