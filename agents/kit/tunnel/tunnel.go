// Package tunnel carries disks, memory and messages between two nodes of a cluster over mutual TLS.
//
// Each end accepts only the node that it expects, with the certificate that is in the tree and
// signed by the cluster CA, so a removed node is rejected. A listener lives only as long as it
// is needed. The package provides size-limited messages, streams with an explicit end, and raw bytes.
package tunnel

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"etcpve/agents/kit/anylink"
	"etcpve/cfs/layout/pvefs"
)

// handshakeWait is how long the other end may take to say who it is.
const handshakeWait = 20 * time.Second

// A Node is one end: a node of the cluster, with the tree that names the others.
type Node struct {
	Tree pvefs.Tree
	Name string
}

// certificate is where the tree has the certificate of a node.
func (n Node) certificate(name string) string {
	return filepath.Join("nodes", name, "pve-ssl.pem")
}

// config is the handshake of a node that expects a certain other one.
func (n Node) config(peer string) (*tls.Config, error) {
	authority, err := n.Tree.ReadFile("pve-root-ca.pem")
	if err != nil {
		return nil, err
	}
	pool := x509.NewCertPool()
	if !pool.AppendCertsFromPEM(authority) {
		return nil, errors.New("pve-root-ca.pem: the file contains no PEM-encoded certificate")
	}
	chain, e1 := n.Tree.ReadFile(n.certificate(n.Name))
	key, e2 := n.Tree.ReadFile(filepath.Join("nodes", n.Name, "pve-ssl.key"))
	if err := cmp.Or(e1, e2); err != nil {
		return nil, err
	}
	own, err := tls.X509KeyPair(chain, key)
	if err != nil {
		return nil, err
	}
	return &tls.Config{
		MinVersion: tls.VersionTLS13, Certificates: []tls.Certificate{own},
		RootCAs: pool, ServerName: peer,
		ClientAuth: tls.RequireAnyClientCert,
		VerifyConnection: func(s tls.ConnectionState) error {
			// Proxmox VE has issued the certificates of converted nodes for servers only.
			if _, err := s.PeerCertificates[0].Verify(x509.VerifyOptions{Roots: pool, KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageAny}}); err != nil {
				return err
			}
			return n.expect(peer, s)
		},
	}, nil
}

// expect refuses everybody but one node. The key is compared with that of the certificate
// in the tree, as an authority alone does not forget whom it has signed. A renewed
// certificate has the same key: what was begun with the one before goes on.
func (n Node) expect(peer string, s tls.ConnectionState) error {
	shown := s.PeerCertificates[0]
	if peer == AnyMember {
		peer = nodeOf(s)
		members, err := ReadMembers(n.Tree)
		if _, member := members.Nodes[peer]; !member {
			return errors.Join(fmt.Errorf("'%s' is not a node of the cluster", peer), err)
		}
	}
	if name := nodeOf(s); name != peer {
		return fmt.Errorf("the peer presented the certificate of node '%s', expected node '%s'", name, peer)
	}
	text, err := n.Tree.ReadFile(n.certificate(peer))
	if err != nil {
		return err
	}
	block, _ := pem.Decode(text)
	if block == nil {
		return fmt.Errorf("the cluster has no certificate of node '%s'", peer)
	}
	known, err := x509.ParseCertificate(block.Bytes)
	if err != nil || !bytes.Equal(known.RawSubjectPublicKeyInfo, shown.RawSubjectPublicKeyInfo) {
		return fmt.Errorf("the certificate does not match the one that the cluster has for node '%s'", peer)
	}
	return nil
}

// AnyMember as the peer of a listener admits every node of the cluster.
const AnyMember = "*"

func nodeOf(s tls.ConnectionState) string {
	name, _, _ := strings.Cut(s.PeerCertificates[0].Subject.CommonName, ".")
	return name
}

// Peer returns the name of the other node.
func (c *Conn) Peer() string { return c.peer }

// A Listener takes the connections of one node.
type Listener struct {
	Address string // where it listens; other links have the same port
	sockets []net.Listener
	tls     *tls.Config
}

// Listen opens a port for one node, on this node's address within a network
// (CIDR), or without one on all of its cluster links.
func (n Node) Listen(peer, network string) (*Listener, error) {
	config, err := n.config(peer)
	if err != nil {
		return nil, fmt.Errorf("tunnel: %w", err)
	}
	ips, err := n.addresses(network)
	if err != nil {
		return nil, fmt.Errorf("tunnel: %w", err)
	}
	sockets, err := listenOnFreePort(ips)
	if err != nil {
		return nil, fmt.Errorf("tunnel: %w", err)
	}
	return &Listener{Address: sockets[0].Addr().String(), sockets: sockets, tls: config}, nil
}

// Close stops listening. Connections go on.
func (l *Listener) Close() error { return closeAll(l.sockets) }

// Serve gives each connection of the node to handle, in a goroutine of its own,
// until ctx ends; then it closes them and returns when all have been handled.
func (l *Listener) Serve(ctx context.Context, handle func(context.Context, *Conn), refused func(error)) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var all sync.WaitGroup
	pending := make(chan struct{}, maxConns)
	serve := func(raw net.Conn) {
		defer func() { <-pending }()
		c := &Conn{Conn: tls.Server(&batcher{Conn: raw}, l.tls), raw: raw}
		defer c.attach(ctx)()
		if err := c.handshake(ctx); err != nil {
			refused(err)
			return
		}
		handle(ctx, c)
	}
	for _, socket := range l.sockets {
		all.Go(func() {
			defer cancel()
			for {
				raw, err := socket.Accept()
				if err != nil {
					return
				}
				pending <- struct{}{}
				all.Go(func() { serve(raw) })
			}
		})
	}
	<-ctx.Done()
	l.Close()
	all.Wait()
}

// maxConns is how many connections are served at the same time. Each mirrored VM keeps one open.
const maxConns = 1024

// Dial connects to the listener of a node at exactly that address.
func (n Node) Dial(ctx context.Context, peer, address string) (*Conn, error) {
	return n.dial(ctx, peer, address, false)
}

// DialIn connects to a listener that was opened for a network. Without a network, it falls back
// to the node's other links.
func (n Node) DialIn(ctx context.Context, peer, network, address string) (*Conn, error) {
	return n.dial(ctx, peer, address, network == "")
}

func (n Node) dial(ctx context.Context, peer, address string, overAnyLink bool) (*Conn, error) {
	config, err := n.config(peer)
	if err != nil {
		return nil, fmt.Errorf("tunnel: %w", err)
	}
	dial := (&net.Dialer{Timeout: handshakeWait}).DialContext
	if overAnyLink {
		dial = anylink.Dialer(dial, n.Tree, peer)
	}
	raw, err := dial(ctx, "tcp", address)
	if err != nil {
		return nil, fmt.Errorf("tunnel: %w", err)
	}
	c := &Conn{Conn: tls.Client(&batcher{Conn: raw}, config), raw: raw}
	if err := c.handshake(ctx); err != nil {
		return nil, fmt.Errorf("tunnel to node '%s': %w", peer, errors.Join(err, raw.Close()))
	}
	return c, nil
}

// A Conn is a connection to another node.
type Conn struct {
	net.Conn
	raw  net.Conn
	peer string
}

// Over carries messages and streams on a connection whose other end the caller has authenticated.
func Over(conn net.Conn, peer string) *Conn { return &Conn{Conn: conn, raw: conn, peer: peer} }

// NetConn returns the connection below the encryption. Closing it never blocks.
func (c *Conn) NetConn() net.Conn { return c.raw }

// CloseWrite ends the sending direction, or the connection if it cannot end one direction.
func (c *Conn) CloseWrite() error {
	if secured, ok := c.Conn.(*tls.Conn); ok {
		return secured.CloseWrite()
	}
	return c.Close()
}

// attach closes the connection when ctx ends; the function returned closes it too.
func (c *Conn) attach(ctx context.Context) (release func()) {
	stop := context.AfterFunc(ctx, func() { c.raw.Close() })
	return func() {
		stop()
		c.Close()
	}
}

// Bind closes the connection when ctx ends.
func (c *Conn) Bind(ctx context.Context) { context.AfterFunc(ctx, func() { c.raw.Close() }) }

func (c *Conn) handshake(ctx context.Context) error {
	if tcp, ok := c.raw.(*net.TCPConn); ok {
		// A node that is gone does not say so.
		err := tcp.SetKeepAliveConfig(net.KeepAliveConfig{Enable: true, Idle: 10 * time.Second, Interval: 5 * time.Second, Count: 4})
		if err != nil {
			return err
		}
	}
	ctx, cancel := context.WithTimeout(ctx, handshakeWait)
	defer cancel()
	secured := c.Conn.(*tls.Conn)
	if err := secured.HandshakeContext(ctx); err != nil {
		return err
	}
	c.peer = nodeOf(secured.ConnectionState())
	return nil
}

// AddressIn returns this node's address within a network (CIDR).
func AddressIn(network string) (string, error) {
	prefix, err := netip.ParsePrefix(network)
	if err != nil {
		return "", fmt.Errorf("network '%s': %w", network, err)
	}
	own, err := net.InterfaceAddrs()
	if err != nil {
		return "", err
	}
	for _, a := range own {
		if p, err := netip.ParsePrefix(a.String()); err == nil && prefix.Masked().Contains(p.Addr()) {
			return p.Addr().String(), nil
		}
	}
	return "", fmt.Errorf("this node has no address in network '%s'", network)
}
