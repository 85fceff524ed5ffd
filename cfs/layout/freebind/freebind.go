// Package freebind lets a daemon listen on the address of an interface that comes up later.
package freebind

import (
	"errors"
	"syscall"
)

// Control is for net.ListenConfig. Linux applies the option to sockets of either IP version.
func Control(_, _ string, c syscall.RawConn) error {
	var refusal error
	err := c.Control(func(fd uintptr) { refusal = syscall.SetsockoptInt(int(fd), syscall.SOL_IP, syscall.IP_FREEBIND, 1) })
	return errors.Join(err, refusal)
}
