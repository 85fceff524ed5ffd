package kernel

import (
	"bytes"
	"context"
	"errors"
	"net"
	"net/netip"
	"os"
	"slices"
	"time"

	"github.com/mdlayher/packet"
	"github.com/vishvananda/netlink"
	"golang.org/x/net/bpf"
	"golang.org/x/net/icmp"
	"golang.org/x/net/ipv6"
	"golang.org/x/sys/unix"
)

// A host on the same network answers within milliseconds. The repetitions cover a lost frame.
const (
	probeCount    = 3
	probeInterval = 200 * time.Millisecond
)

// IsRunning reports whether a link is up and has a carrier.
func IsRunning(name string) bool {
	const running = unix.IFF_RUNNING | unix.IFF_LOWER_UP
	link, err := netlink.LinkByName(name)
	return err == nil && link.Attrs().RawFlags&running == running
}

// A probe asks who has an address. It has no source address, so that no neighbor learns anything from it.
type probe struct {
	etherType int
	to        net.HardwareAddr
	request   []byte
	filter    []bpf.Instruction // keeps the link's other traffic out of the socket's buffer
	isAnswer  func(payload []byte) bool
}

// arpProbe returns the probe of RFC 5227.
func arpProbe(own net.HardwareAddr, ip netip.Addr) probe {
	header := func(operation byte) []byte { return []byte{0, 1, 8, 0, 6, 4, 0, operation} }
	const request, reply, senderIP = 1, 2, 14
	return probe{
		etherType: unix.ETH_P_ARP,
		to:        net.HardwareAddr{255, 255, 255, 255, 255, 255},
		request:   slices.Concat(header(request), own, make([]byte, 4+6), ip.AsSlice()),
		isAnswer: func(p []byte) bool {
			return len(p) > senderIP && bytes.HasPrefix(p, header(reply)) && bytes.HasPrefix(p[senderIP:], ip.AsSlice())
		},
	}
}

// neighborProbe returns the solicitation of duplicate address detection, from RFC 4862.
func neighborProbe(ip netip.Addr) probe {
	const nextHeader, target, hopLimit = 6, ipv6.HeaderLen + 8, 255
	suffix := ip.AsSlice()[13:]
	group := slices.Concat(net.ParseIP("ff02::1:ff00:0")[:13], suffix)
	solicitation := icmp.Message{Type: ipv6.ICMPTypeNeighborSolicitation, Body: &icmp.RawBody{Data: slices.Concat(make([]byte, 4), ip.AsSlice())}}
	message, _ := solicitation.Marshal(icmp.IPv6PseudoHeader(net.IPv6unspecified, group)) // a raw body always has an encoding
	return probe{
		etherType: unix.ETH_P_IPV6,
		to:        slices.Concat(net.HardwareAddr{0x33, 0x33, 0xff}, suffix),
		request:   slices.Concat([]byte{ipv6.Version << 4, 0, 0, 0, 0, byte(len(message)), unix.IPPROTO_ICMPV6, hopLimit}, net.IPv6unspecified, group, message),
		filter: []bpf.Instruction{
			bpf.LoadAbsolute{Off: nextHeader, Size: 1},
			bpf.JumpIf{Val: unix.IPPROTO_ICMPV6, SkipFalse: 3},
			bpf.LoadAbsolute{Off: ipv6.HeaderLen, Size: 1},
			bpf.JumpIf{Val: uint32(ipv6.ICMPTypeNeighborAdvertisement), SkipFalse: 1},
			bpf.RetConstant{Val: target + net.IPv6len},
			bpf.RetConstant{Val: 0},
		},
		isAnswer: func(p []byte) bool { return len(p) > target && bytes.HasPrefix(p[target:], ip.AsSlice()) },
	}
}

// FindHolder returns the MAC address of another host that has an IP address on a link, or nil. On a
// link that has no carrier or is no Ethernet, there is nobody to ask.
func FindHolder(ctx context.Context, name string, ip netip.Addr) (net.HardwareAddr, error) {
	links, err := net.Interfaces()
	n := slices.IndexFunc(links, func(l net.Interface) bool { return l.Name == name })
	if n < 0 || len(links[n].HardwareAddr) != 6 || !IsRunning(name) {
		return nil, err
	}
	p := arpProbe(links[n].HardwareAddr, ip)
	if ip.Is6() {
		p = neighborProbe(ip)
	}
	filter, err := bpf.Assemble(p.filter)
	if err != nil {
		return nil, err
	}
	conn, err := packet.Listen(&links[n], packet.Datagram, p.etherType, &packet.Config{Filter: filter})
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	for range probeCount {
		_ = conn.SetDeadline(time.Now().Add(probeInterval))              // it fails only on a closed socket
		_, _ = conn.WriteTo(p.request, &packet.Addr{HardwareAddr: p.to}) // one that is not sent is not answered
		if holder, err := p.readAnswer(conn, links); !errors.Is(err, os.ErrDeadlineExceeded) {
			return holder, err
		}
		if err := ctx.Err(); err != nil {
			return nil, err
		}
	}
	return nil, nil
}

// readAnswer returns the sender of the first answer that is from none of the node's own links.
func (p probe) readAnswer(conn *packet.Conn, own []net.Interface) (net.HardwareAddr, error) {
	for buffer := make([]byte, 128); ; {
		size, from, err := conn.ReadFrom(buffer)
		if err != nil {
			return nil, err
		}
		sender := from.(*packet.Addr).HardwareAddr
		if p.isAnswer(buffer[:size]) && !slices.ContainsFunc(own, func(l net.Interface) bool { return bytes.Equal(l.HardwareAddr, sender) }) {
			return sender, nil
		}
	}
}
