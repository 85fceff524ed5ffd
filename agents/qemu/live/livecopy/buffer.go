package livecopy

import (
	"context"
	"net"

	"golang.org/x/sys/unix"

	"etcpve/agents/qemu/live/monitor"
	"etcpve/agents/qemu/node"
)

// sendBufferBytes is the send buffer of the sockets between QEMU and the agent. With the default
// of 208 KiB, the two wake each other so often that a migration takes half as long again.
const sendBufferBytes = 1 << 20

// EnlargeBuffer prepares a socket for sending the memory of a VM.
func EnlargeBuffer(conn *net.UnixConn) {
	raw, err := conn.SyscallConn()
	if err != nil {
		return // the next write reports that the socket is closed
	}
	_ = raw.Control(func(fd uintptr) {
		// Unlike SO_SNDBUF, this is not capped by net.core.wmem_max. If it is refused, the default still works.
		_ = unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_SNDBUFFORCE, sendBufferBytes)
	})
}

// startSending tells QEMU to send its state to the agent. QEMU cannot enlarge the buffer of a socket,
// so it gets one that is connected already. Only with multifd does it have to make its own.
func (e End) startSending(ctx context.Context) error {
	if e.usesMultifd() {
		return e.talk(ctx, "migrate", map[string]any{"uri": "unix:" + e.out(Memory)}, nil)
	}
	conn, err := net.DialUnix("unix", nil, &net.UnixAddr{Name: e.out(Memory)})
	if err != nil {
		return err
	}
	defer conn.Close()
	EnlargeBuffer(conn)
	return e.QMP(ctx, e.VMID, func(q *monitor.Monitor) error {
		const name = "migration"
		if err := q.PassSocket(ctx, name, conn); err != nil {
			return err
		}
		err := node.Command(ctx, q, "migrate", map[string]any{"uri": "fd:" + name}, nil)
		if err != nil {
			_ = node.Command(ctx, q, "closefd", map[string]any{"fdname": name}, nil) // QEMU may have closed it already
		}
		return err
	})
}
