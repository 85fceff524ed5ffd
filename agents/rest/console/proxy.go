package console

import (
	"bufio"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"os"
	"strings"
	"sync"
	"time"

	"etcpve/agents/kit/anylink"
	"etcpve/agents/kit/endpoint"
	"etcpve/agents/kit/front"
	"etcpve/agents/kit/tunnel"
	"etcpve/agents/kit/wait"
	"etcpve/agents/qemu/machine/cmdline"
	"etcpve/cfs/layout"
)

// Limits of who comes to the proxy.
const (
	maxViewers = 500              // connections, of which a client has up to ten
	maxHead    = 8 << 10          // bytes until the proxy has been told where to go
	headWait   = 10 * time.Second // for that
)

// A Proxy leads clients of SPICE that have a ticket to consoles of all nodes. It is asked as
// proxies of the web are, "CONNECT TICKET:PORT", and leads nowhere else.
type Proxy struct {
	Options
	Socket       string // on which the front relays connections
	SettingsFile string // the path of /etc/default/pveproxy; empty for none
}

// ProxyPort is the port of the proxy, for one with this socket.
func ProxyPort(socket string) front.Port {
	return front.Port{Address: ":" + spiceProxyPort, Socket: socket, MaxConns: maxViewers}
}

// Run serves until ctx ends.
func (p Proxy) Run(ctx context.Context) error {
	l, err := front.ListenWith(p.SettingsFile, p.Socket, nil)
	if err != nil {
		return err
	}
	defer l.Close()
	p.serve(ctx, l)
	return nil
}

func (p Proxy) serve(ctx context.Context, l net.Listener) {
	defer context.AfterFunc(ctx, func() { l.Close() })()
	var all sync.WaitGroup
	defer all.Wait()
	for {
		c, err := l.Accept()
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if err != nil { // too many files are open
			p.Log.Warn("cannot accept a SPICE client", "err", err)
			wait.Pause(ctx, time.Second)
			continue
		}
		all.Go(func() {
			defer c.Close()
			defer context.AfterFunc(ctx, func() { c.Close() })()
			if err := p.lead(ctx, c); err != nil {
				p.Log.Info("SPICE client refused", "from", c.RemoteAddr().String(), "err", err)
				_, _ = io.WriteString(c, "HTTP/1.0 403 Forbidden\r\n\r\n") // unless it has gone
			}
		})
	}
}

// lead reads where a client wants to go, and connects it.
func (p Proxy) lead(ctx context.Context, c net.Conn) error {
	if err := c.SetReadDeadline(time.Now().Add(headWait)); err != nil {
		return err
	}
	from := bufio.NewReader(io.LimitReader(c, maxHead))
	line, err := from.ReadString('\n')
	if err != nil {
		return err
	}
	for rest := line; strings.TrimSpace(rest) != ""; { // what else the client says of itself
		if rest, err = from.ReadString('\n'); err != nil {
			return err
		}
	}
	if err := c.SetReadDeadline(time.Time{}); err != nil {
		return err
	}
	words := strings.Fields(line)
	if len(words) < 2 || words[0] != "CONNECT" || from.Buffered() > 0 {
		return errors.New("invalid request to the SPICE proxy: expected CONNECT TICKET:PORT")
	}
	ticket := words[1][:max(0, strings.LastIndexByte(words[1], ':'))]
	server, err := p.Who.VerifySpiceTicket(ticket)
	if err != nil {
		return err
	}
	if server.Node != strings.ToLower(p.Node) {
		return p.pass(ctx, c, server.Node, line)
	}
	vmid, isGuest := layout.ParseVMID(server.VMID)
	if !isGuest || server.Port != 0 {
		return p.relay(ctx, c, p.socket(spiceOwner(server.VMID), server.Port))
	}
	user, err := os.ReadFile(p.spiceUserFile(vmid))
	if err != nil {
		return err
	}
	ctx, stop := p.watchPermission(ctx, string(user), "/vms/"+server.VMID)
	err = p.relay(ctx, c, cmdline.RunFile(p.Guests, vmid, "spice"))
	return errors.Join(stop(), err)
}

// relay connects a client with the socket of a SPICE server on this node.
func (p Proxy) relay(ctx context.Context, c net.Conn, socket string) error {
	to, err := (&net.Dialer{}).DialContext(ctx, "unix", socket)
	if err != nil {
		return err
	}
	own, err := tls.LoadX509KeyPair(p.Tree.Path(p.certificate(".pem")), p.Tree.Path(p.certificate(".key")))
	if err != nil {
		return errors.Join(err, to.Close())
	}
	if _, err := io.WriteString(c, "HTTP/1.0 200 OK\r\n\r\n"); err != nil {
		return errors.Join(err, to.Close())
	}
	defer to.Close()
	defer context.AfterFunc(ctx, func() { to.Close() })()
	secured := tls.Server(c, &tls.Config{Certificates: []tls.Certificate{own}, MinVersion: tls.VersionTLS12})
	heard := make(chan error, 1)
	go func() {
		_, err := io.Copy(to, secured)
		to.Close()
		heard <- err
	}()
	err = speak(secured, to)
	c.Close()
	if err = errors.Join(err, <-heard); err != nil {
		p.Log.Debug("SPICE connection ended", "err", err)
	}
	return nil
}

// pass leads a client to the proxy of another node, which judges for itself.
func (p Proxy) pass(ctx context.Context, c net.Conn, small, line string) error {
	nodes, err := p.Tree.ReadDir("nodes")
	if err != nil {
		return err
	}
	name := small
	for _, e := range nodes {
		if strings.ToLower(e.Name()) == small {
			name = e.Name()
		}
	}
	peer, host, err := endpoint.Node(p.Tree, name)
	if err != nil {
		return err
	}
	peer.Close()
	address, _, err := net.SplitHostPort(host)
	if err != nil {
		return err
	}
	dial := anylink.Dialer((&net.Dialer{Timeout: headWait}).DialContext, p.Tree, name)
	to, err := dial(ctx, "tcp", net.JoinHostPort(address, spiceProxyPort))
	if err != nil {
		return err
	}
	if _, err := io.WriteString(to, line+"\r\n"); err != nil {
		return errors.Join(err, to.Close())
	}
	defer to.Close()
	defer context.AfterFunc(ctx, func() { to.Close() })()
	if err := tunnel.Join(c, to); err != nil {
		p.Log.Debug("SPICE connection ended", "err", err)
	}
	return nil
}
