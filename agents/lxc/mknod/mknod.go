// Package mknod makes device nodes for unprivileged containers with the feature mknod.
//
// The kernel refuses them mknod(2), so seccomp hands the call to liblxc, which forwards it to a
// socket. The package owns that socket and the list of harmless devices. It never makes a node
// outside the caller's root, or in a directory that is not the caller's own.
package mknod

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"os"
	"sync"

	"golang.org/x/sys/unix"
)

// A message is liblxc's seccomp_notify_proxy_msg, followed by the kernel's seccomp_notif and
// seccomp_notif_resp. It returns with the response filled in.
type message struct {
	Reserved      uint64
	Monitor, Init int32
	Sizes         [3]uint16 // of notification, response and seccomp_data
	_             uint16
	CookieLength  uint64

	Call struct {
		ID           uint64
		PID, Flags   uint32
		Number, Arch uint32
		Instruction  uint64
		Args         [6]uint64
	}
	Response struct {
		ID    uint64
		Value int64
		Error int32 // a negative errno
		Flags uint32
	}
}

// Listen opens the socket, in the place of one that an earlier agent has left.
func Listen(path string) (*net.UnixListener, error) {
	if err := os.Remove(path); err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, err
	}
	return net.ListenUnix("unixpacket", &net.UnixAddr{Name: path})
}

// Serve answers the holders of containers until ctx ends. They connect again to the next agent.
func Serve(ctx context.Context, l *net.UnixListener) {
	var holders sync.WaitGroup
	defer holders.Wait()
	defer l.Close()
	defer context.AfterFunc(ctx, func() { l.Close() })()
	for {
		c, err := l.AcceptUnix()
		if err != nil {
			return
		}
		holders.Go(func() {
			defer c.Close()
			defer context.AfterFunc(ctx, func() { c.Close() })()
			for answer(c) == nil {
			}
		})
	}
}

// answer handles one call. With it come the caller's directory in /proc and its memory.
func answer(c *net.UnixConn) error {
	data, control := make([]byte, 512), make([]byte, unix.CmsgSpace(3*4))
	n, controlled, _, _, err := c.ReadMsgUnix(data, control)
	if err != nil {
		return err
	}
	rights, err := unix.ParseSocketControlMessage(control[:controlled])
	if err != nil || len(rights) != 1 {
		return errMalformed
	}
	fds, err := unix.ParseUnixRights(&rights[0])
	for _, fd := range fds {
		defer unix.Close(fd)
	}
	var m message
	if _, short := binary.Decode(data[:n], binary.NativeEndian, &m); err != nil || short != nil || len(fds) < 2 || int(m.Sizes[0]) != binary.Size(m.Call) {
		return errMalformed
	}
	m.Response.ID, m.Response.Value, m.Response.Error, m.Response.Flags = m.Call.ID, 0, 0, 0
	if err := (caller{proc: fmt.Sprintf("/proc/self/fd/%d/", fds[0]), memory: fds[1]}).mknodat(m.arguments()); err != nil {
		errno, ok := errors.AsType[unix.Errno](err)
		if !ok {
			errno = unix.EPERM
		}
		m.Response.Error = -int32(errno)
	}
	return binary.Write(c, binary.NativeEndian, m)
}

var errMalformed = errors.New("received a malformed request from the container runtime (liblxc)")

// plainMknod has the number of mknod(2) for the architectures that have it beside mknodat(2).
var plainMknod = map[uint32]uint32{unix.AUDIT_ARCH_X86_64: 133, unix.AUDIT_ARCH_I386: 14, unix.AUDIT_ARCH_ARM: 14}

// arguments are those of the call, as mknodat(2) takes them.
func (m message) arguments() (dir int32, name uint64, mode, device uint32) {
	a := m.Call.Args
	if plainMknod[m.Call.Arch] == m.Call.Number {
		return unix.AT_FDCWD, a[0], uint32(a[1]), uint32(a[2])
	}
	return int32(a[0]), a[1], uint32(a[2]), uint32(a[3])
}
