package tunnel

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"syscall"
	"time"

	"etcpve/agents/kit/anylink"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout/freebind"
)

// The ports of migrations, which a firewall between nodes lets pass.
const (
	firstPort = 60000
	lastPort  = 60050
)

// lookupTimeout limits the search for a link's host name: the name server may be behind a link that is down.
const lookupTimeout = 2 * time.Second

// addresses returns where this node listens for others. The first address is the one that it publishes.
func (n Node) addresses(network string) ([]string, error) {
	if network != "" {
		ip, err := AddressIn(network)
		if err != nil {
			return nil, fmt.Errorf("node '%s': %w", n.Name, err)
		}
		return []string{ip}, nil
	}
	members, err := ReadMembers(n.Tree)
	if err != nil {
		return nil, err
	}
	first, err := members.address(n.Name)
	if err != nil {
		return nil, err
	}
	ips := []string{first}
	links, err := anylink.Addresses(view.Of(n.Tree), n.Name)
	if len(links) < 2 {
		return ips, err
	}
	for _, host := range links {
		ctx, cancel := context.WithTimeout(context.Background(), lookupTimeout)
		found, _ := net.DefaultResolver.LookupHost(ctx, host) // the other links still serve
		cancel()
		for _, ip := range found {
			if !slices.Contains(ips, ip) {
				ips = append(ips, ip)
			}
		}
	}
	return ips, nil
}

// ListenAt opens a free port of those for migrations to everybody.
func ListenAt(ip string) (net.Listener, error) {
	sockets, err := listenOnFreePort([]string{ip})
	if err != nil {
		return nil, err
	}
	return sockets[0], nil
}

// listenOnFreePort opens the first migration port that is free on all addresses.
func listenOnFreePort(ips []string) (sockets []net.Listener, err error) {
	for port := firstPort; port <= lastPort; port++ {
		if sockets, err = listenOnPort(ips, port); !errors.Is(err, syscall.EADDRINUSE) {
			return sockets, err
		}
	}
	return nil, fmt.Errorf("all migration ports from %d to %d are in use: %w", firstPort, lastPort, err)
}

// listenOnPort opens a port on each address. It leaves out a further one that is unusable, as with IPv6 disabled.
func listenOnPort(ips []string, port int) (sockets []net.Listener, err error) {
	var config net.ListenConfig
	if len(ips) > 1 {
		config.Control = freebind.Control
	}
	for i, ip := range ips {
		socket, err := config.Listen(context.Background(), "tcp", net.JoinHostPort(ip, strconv.Itoa(port)))
		switch {
		case err == nil:
			sockets = append(sockets, socket)
		case i == 0 || errors.Is(err, syscall.EADDRINUSE):
			return nil, errors.Join(err, closeAll(sockets))
		}
	}
	return sockets, nil
}

func closeAll(sockets []net.Listener) (err error) {
	for _, socket := range sockets {
		err = errors.Join(err, socket.Close())
	}
	return err
}
