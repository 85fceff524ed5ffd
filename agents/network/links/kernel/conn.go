// Package kernel reads and changes the links, addresses and routes of the process's network
// namespace through netlink.
//
// Links are encoded here from the table of package option, because the netlink library lacks
// several attributes of bridges and cannot change one attribute of a bond or VXLAN alone.
package kernel

import (
	"encoding/binary"
	"fmt"
	"iter"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"etcpve/agents/kit/host"
	"etcpve/agents/kit/netdump"
)

// A Conn is a connection to the kernel, for one goroutine.
type Conn struct {
	handle  *netlink.Handle
	socket  *nl.SocketHandle
	indexes map[string]int // of links, by name
}

// Open connects to the kernel.
func Open() (*Conn, error) {
	handle, err := netlink.NewHandle(unix.NETLINK_ROUTE)
	if err != nil {
		return nil, fmt.Errorf("open a netlink socket: %w", err)
	}
	socket, err := nl.GetNetlinkSocketAt(netns.None(), netns.None(), unix.NETLINK_ROUTE)
	if err != nil {
		handle.Close()
		return nil, fmt.Errorf("open a netlink socket: %w", err)
	}
	_ = socket.SetExtAck(true) // without it, errors only lack the kernel's explanation
	return &Conn{handle, &nl.SocketHandle{Socket: socket}, map[string]int{}}, nil
}

// Close ends the connection.
func (c *Conn) Close() {
	c.handle.Close()
	c.socket.Close()
}

// Identity returns a text that differs after a reboot and in another network namespace.
func (c *Conn) Identity() (string, error) {
	boot, err := host.Proc.BootID()
	if err != nil {
		return "", err
	}
	cookie, _ := unix.GetsockoptUint64(c.socket.Socket.GetFd(), unix.SOL_SOCKET, unix.SO_NETNS_COOKIE) // 0 before Linux 5.14
	return fmt.Sprintf("%s/%d", boot, cookie), nil
}

// HasOVSDatapath reports whether the kernel has the module of Open vSwitch, and loads it.
func HasOVSDatapath() bool {
	_, err := netlink.GenlFamilyGet("ovs_datapath")
	return err == nil
}

// request returns a request that begins with the header of a link.
func (c *Conn) request(kind, flags int, header *nl.IfInfomsg, attrs ...*nl.RtAttr) *nl.NetlinkRequest {
	req := nl.NewNetlinkRequest(kind, flags)
	req.Sockets = map[int]*nl.SocketHandle{unix.NETLINK_ROUTE: c.socket}
	req.AddData(header)
	for _, attr := range attrs {
		req.AddData(attr)
	}
	return req
}

func header(family, index int) *nl.IfInfomsg {
	msg := nl.NewIfInfomsg(family)
	msg.Index = int32(index)
	return msg
}

func (c *Conn) send(kind, flags int, header *nl.IfInfomsg, attrs ...*nl.RtAttr) error {
	_, err := c.request(kind, flags|unix.NLM_F_ACK, header, attrs...).Execute(unix.NETLINK_ROUTE, 0)
	return err
}

// Index returns the number of a link.
func (c *Conn) Index(name string) (int, error) {
	if index, known := c.indexes[name]; known {
		return index, nil
	}
	req := c.request(unix.RTM_GETLINK, 0, header(unix.AF_UNSPEC, 0), nl.NewRtAttr(unix.IFLA_IFNAME, nl.ZeroTerminated(name)))
	answers, err := req.Execute(unix.NETLINK_ROUTE, unix.RTM_NEWLINK)
	if err != nil || len(answers) == 0 {
		return 0, fmt.Errorf("%s: %w", name, unix.ENODEV)
	}
	c.indexes[name] = int(nl.DeserializeIfInfomsg(answers[0]).Index)
	return c.indexes[name], nil
}

// Forget drops the numbers of links that were looked up, after another program has replaced links.
func (c *Conn) Forget() { clear(c.indexes) }

// attributes iterates over netlink attributes, without copying them.
func attributes(b []byte) iter.Seq2[int, []byte] {
	return func(yield func(int, []byte) bool) {
		for len(b) >= unix.SizeofRtAttr {
			length, kind := int(binary.NativeEndian.Uint16(b)), binary.NativeEndian.Uint16(b[2:])&nl.NLA_TYPE_MASK
			if length < unix.SizeofRtAttr || length > len(b) || !yield(int(kind), b[unix.SizeofRtAttr:length]) {
				return
			}
			b = b[min(len(b), (length+3)&^3):]
		}
	}
}

// untilConsistent repeats a dump that the kernel interrupted because something changed meanwhile.
func untilConsistent(dump func() error) error {
	_, err := netdump.Retry(50, func() (struct{}, error) { return struct{}{}, dump() })
	return err
}
