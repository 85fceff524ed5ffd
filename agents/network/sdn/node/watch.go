package node

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"etcpve/agents/kit/wait"
)

// watchInterval is the shortest time between two runs that the machine causes.
const watchInterval = 500 * time.Millisecond

// watchMachine has the agent run when an interface, an address, a default route or a lease changes.
func (a *Agent) watchMachine(ctx context.Context) {
	var changed atomic.Bool
	socket, err := nl.Subscribe(unix.NETLINK_ROUTE, unix.RTNLGRP_LINK, unix.RTNLGRP_IPV4_IFADDR, unix.RTNLGRP_IPV6_IFADDR, unix.RTNLGRP_IPV4_ROUTE, unix.RTNLGRP_IPV6_ROUTE)
	if err != nil {
		a.Log.Warn("changes of the node's network are noticed only at the next resync", "agent", "sdn", "err", err)
	} else {
		var receiving sync.WaitGroup
		defer receiving.Wait()
		defer socket.Close()
		receiving.Go(func() { receive(socket, &changed) })
	}
	for leases := a.servers.Leases(); ; {
		if wait.Sleep(ctx, wait.UntilNext(watchInterval)) != nil {
			return
		}
		if !a.isInUse.Load() {
			continue
		}
		before := leases
		if leases = a.servers.Leases(); changed.Swap(false) || !slices.Equal(before, leases) {
			select {
			case a.events <- key:
			case <-ctx.Done():
			}
		}
	}
}

// receive notes the kernel's messages until the socket is closed.
func receive(socket *nl.NetlinkSocket, changed *atomic.Bool) {
	for {
		messages, _, err := socket.Receive()
		if err != nil && !errors.Is(err, unix.ENOBUFS) {
			return
		}
		if err != nil || slices.ContainsFunc(messages, concernsSDN) {
			changed.Store(true)
		}
	}
}

// concernsSDN is false for the routes that come and go with guests and routing protocols.
func concernsSDN(m syscall.NetlinkMessage) bool {
	isRoute := m.Header.Type == unix.RTM_NEWROUTE || m.Header.Type == unix.RTM_DELROUTE
	return !isRoute || len(m.Data) < unix.SizeofRtMsg || nl.DeserializeRtMsg(m.Data).Dst_len <= 1
}
