package front

import (
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"sync"
	"time"
)

// warnInterval is the least time between two warnings about closed connections.
const warnInterval = time.Minute

// LimitIdle returns the ConnState function for the HTTP server behind the port. It leaves at most half
// of the port's connections to clients that are between two requests. The front cannot do that: to it, a
// quiet console or a slow response looks the same.
func (p Port) LimitIdle(log *slog.Logger) func(net.Conn, http.ConnState) {
	idle := p.newIdleConns(log)
	return func(conn net.Conn, state http.ConnState) {
		if state != http.StateIdle {
			idle.remove(conn)
			return
		}
		idle.add(conn)
		idle.closeOne(p.MaxConns/2, 0)
	}
}

// idleConns are connections that can be closed without cutting a request short.
type idleConns struct {
	log *slog.Logger

	mu       sync.Mutex                // guards what follows
	byClient map[netip.Addr][]idleConn // longest idle first
	count    int
	warned   time.Time
}

type idleConn struct {
	net.Conn
	since time.Time
}

func (p Port) newIdleConns(log *slog.Logger) *idleConns {
	return &idleConns{log: log.With("address", p.Address, "limit", p.MaxConns), byClient: map[netip.Addr][]idleConn{}}
}

func clientOf(conn net.Conn) netip.Addr {
	address, _ := conn.RemoteAddr().(*net.TCPAddr) // all others count as one client
	return address.AddrPort().Addr()
}

func (s *idleConns) add(conn net.Conn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	client := clientOf(conn)
	s.byClient[client] = append(s.byClient[client], idleConn{conn, time.Now()})
	s.count++
}

func (s *idleConns) remove(conn net.Conn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	client := clientOf(conn)
	if i := slices.IndexFunc(s.byClient[client], func(c idleConn) bool { return c.Conn == conn }); i >= 0 {
		s.removeAt(client, i)
	}
}

// removeAt forgets a connection. The caller holds the lock.
func (s *idleConns) removeAt(client netip.Addr, i int) {
	s.count--
	s.byClient[client] = slices.Delete(s.byClient[client], i, i+1)
	if len(s.byClient[client]) == 0 {
		delete(s.byClient, client)
	}
}

// closeOne closes the longest idle connection of the client that has the most, if there are more than
// allowed in all, and if it has been idle for at least grace.
func (s *idleConns) closeOne(allowed int, grace time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.count <= allowed {
		return
	}
	var most []idleConn
	for _, conns := range s.byClient {
		if len(conns) > len(most) && time.Since(conns[0].since) >= grace {
			most = conns
		}
	}
	if most == nil {
		return
	}
	conn := most[0].Conn
	if time.Since(s.warned) >= warnInterval {
		s.warned = time.Now()
		s.log.Warn("closing idle connections to keep the port open for others; the client should close or reuse them", "client", clientOf(conn), "idle", len(most))
	}
	s.removeAt(clientOf(conn), 0)
	conn.Close()
}
