// Package anylink connects to a node over whichever of its cluster links works.
package anylink

import (
	"context"
	"net"
	"time"

	"etcpve/cfs/format/corosync"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout/pvefs"
)

// fallbackDelay is the head start of a node's first link over its other links.
const fallbackDelay = 300 * time.Millisecond

type dialFunc = func(ctx context.Context, network, address string) (net.Conn, error)

// withFallback returns a dial that also tries other hosts if the given one fails or is slow. The first
// connection wins, so a request is still sent only once. The error is that of the given host.
func withFallback(dial dialFunc, hosts func() []string) dialFunc {
	type attempt struct {
		address string
		conn    net.Conn
		err     error
	}
	return func(ctx context.Context, network, address string) (conn net.Conn, err error) {
		first, port, err := net.SplitHostPort(address)
		if err != nil {
			return nil, err
		}
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		results, pending := make(chan attempt), 0
		start := func(address string) {
			pending++
			go func() {
				conn, err := dial(ctx, network, address)
				results <- attempt{address, conn, err}
			}()
		}
		take := func(a attempt) {
			pending--
			switch {
			case a.err == nil && conn == nil:
				conn = a.conn
				cancel()
			case a.err == nil:
				a.conn.Close()
			case a.address == address:
				err = a.err
			}
		}
		start(address)
		select {
		case a := <-results:
			take(a)
		case <-time.After(fallbackDelay):
		}
		if conn != nil {
			return conn, nil
		}
		for _, host := range hosts() {
			if host != first {
				start(net.JoinHostPort(host, port))
			}
		}
		for pending > 0 {
			take(<-results)
		}
		if conn != nil {
			return conn, nil
		}
		return nil, err
	}
}

// Dialer returns a dial that falls back to the same port on the other links of a node.
func Dialer(dial dialFunc, tree pvefs.Tree, node string) dialFunc {
	return withFallback(dial, func() []string {
		hosts, _ := Addresses(view.Of(tree), node) // without them, the first link's error is reported
		return hosts
	})
}

// Addresses returns the addresses or host names of a node in corosync.conf; none outside a cluster.
func Addresses(tree *view.View, node string) ([]string, error) {
	text, err := tree.Text(corosync.File)
	if err != nil || text == "" {
		return nil, err
	}
	root, err := corosync.Parse(text)
	if err != nil {
		return nil, err
	}
	d, err := corosync.Define(root)
	if err != nil {
		return nil, err
	}
	n, _ := d.Node(node)
	return d.Addresses(n), nil
}
