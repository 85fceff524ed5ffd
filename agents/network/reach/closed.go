package reach

import (
	"encoding/binary"
	"errors"
	"net/netip"
	"os"

	"golang.org/x/sys/unix"
)

// closings receives the kernel's notices of closed TCP sockets. A single API request may be over
// before the next listing of connections.
type closings struct{ fd int }

// tcpDestroyGroups are SKNLGRP_INET_TCP_DESTROY and SKNLGRP_INET6_TCP_DESTROY, as a mask.
const tcpDestroyGroups = 1<<0 | 1<<2

func watchClosings() (*closings, error) {
	fd, err := unix.Socket(unix.AF_NETLINK, unix.SOCK_RAW|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, unix.NETLINK_SOCK_DIAG)
	if err != nil {
		return nil, os.NewSyscallError("socket", err)
	}
	if err := unix.Bind(fd, &unix.SockaddrNetlink{Family: unix.AF_NETLINK, Groups: tcpDestroyGroups}); err != nil {
		unix.Close(fd)
		return nil, os.NewSyscallError("bind", err)
	}
	return &closings{fd}, nil
}

// take returns the connections that were closed since the last call. On a busy node some are lost.
func (c *closings) take() (all []connection) {
	buffer := make([]byte, 4096)
	for c != nil && len(all) < 10000 {
		n, err := unix.Read(c.fd, buffer)
		if errors.Is(err, unix.ENOBUFS) {
			continue
		} else if err != nil || n < unix.NLMSG_HDRLEN+40 {
			break
		}
		m, size := buffer[unix.NLMSG_HDRLEN:], 16 // struct inet_diag_msg
		if m[0] == unix.AF_INET {
			size = 4
		}
		all = append(all, connection{
			netip.AddrPortFrom(addrOf(m[8:8+size]), binary.BigEndian.Uint16(m[4:])),
			netip.AddrPortFrom(addrOf(m[24:24+size]), binary.BigEndian.Uint16(m[6:]))})
	}
	return all
}

func (c *closings) close() {
	if c != nil {
		unix.Close(c.fd)
	}
}
