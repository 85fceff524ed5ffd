// Package conntrack copies a guest's tracked connections from one kernel to another.
//
// The firewall accepts the packets of connections that it knows. On a guest's new node it
// knows none, and would judge their next packets as the first of new ones. The rules mark each
// connection with the VMID of its guest. This package owns what of an entry travels; it never
// deletes one, and leaves translated connections, whose addresses are those of their node.
package conntrack

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/vishvananda/netlink/nl"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"
)

// An Entry is one connection, as the body of the ctnetlink message that creates it.
type Entry = []byte

// Constants of linux/netfilter/nf_conntrack_{common,tcp}.h.
const (
	statusKept = 0x0e // IPS_SEEN_REPLY, IPS_ASSURED, IPS_CONFIRMED
	statusNAT  = 0x30 // IPS_SRC_NAT, IPS_DST_NAT
	tcpLiberal = 0x08 // IP_CT_TCP_FLAG_BE_LIBERAL
)

func request(message, flags int) *nl.NetlinkRequest {
	return nl.NewNetlinkRequest(unix.NFNL_SUBSYS_CTNETLINK<<8|message, flags)
}

// Dump returns the connections of a guest, of IPv4 and IPv6. The kernel does the filtering.
func Dump(vmid uint32) (entries []Entry, err error) {
	r := request(nl.IPCTNL_MSG_CT_GET, unix.NLM_F_DUMP)
	r.AddData(&nl.Nfgenmsg{})
	r.AddData(nl.NewRtAttr(nl.CTA_MARK, nl.BEUint32Attr(vmid)))
	messages, err := r.Execute(unix.NETLINK_NETFILTER, 0)
	if err != nil && !errors.Is(err, nl.ErrDumpInterrupted) { // by changes to the connections of others
		return nil, fmt.Errorf("read the connection tracking table: %w", err)
	}
	for _, m := range messages {
		if e := portable(m); e != nil {
			entries = append(entries, e)
		}
	}
	return entries, nil
}

// portable is a dumped entry without what only its own kernel knows; nil if it stays there.
func portable(message []byte) Entry {
	dumped := attributes(message[nl.SizeofNfgenmsg:])
	status := binary.BigEndian.Uint32(dumped[nl.CTA_STATUS])
	if status&statusNAT != 0 {
		return nil
	}
	dumped[nl.CTA_STATUS] = nl.BEUint32Attr(status & statusKept)
	e := (&nl.Nfgenmsg{NfgenFamily: message[0]}).Serialize()
	for _, kind := range []uint16{nl.CTA_TUPLE_ORIG | unix.NLA_F_NESTED, nl.CTA_TUPLE_REPLY | unix.NLA_F_NESTED, nl.CTA_ZONE, nl.CTA_STATUS, nl.CTA_TIMEOUT, nl.CTA_MARK} {
		if value := dumped[kind&nl.NLA_TYPE_MASK]; value != nil {
			e = append(e, nl.NewRtAttr(int(kind), value).Serialize()...)
		}
	}
	state := attributes(attributes(dumped[nl.CTA_PROTOINFO])[nl.CTA_PROTOINFO_TCP])[nl.CTA_PROTOINFO_TCP_STATE]
	if state == nil {
		return e
	}
	// The kernel exports no TCP windows, so the new one must not check them.
	info := nl.NewRtAttr(nl.CTA_PROTOINFO|unix.NLA_F_NESTED, nil)
	tcp := info.AddRtAttr(nl.CTA_PROTOINFO_TCP|unix.NLA_F_NESTED, nil)
	tcp.AddRtAttr(nl.CTA_PROTOINFO_TCP_STATE, state)
	tcp.AddRtAttr(nl.CTA_PROTOINFO_TCP_FLAGS_ORIGINAL, []byte{tcpLiberal, tcpLiberal}) // flags and their mask
	tcp.AddRtAttr(nl.CTA_PROTOINFO_TCP_FLAGS_REPLY, []byte{tcpLiberal, tcpLiberal})
	return append(e, info.Serialize()...)
}

func attributes(encoded []byte) map[uint16][]byte {
	list, _ := nl.ParseRouteAttr(encoded) // the kernel has written them
	all := map[uint16][]byte{}
	for _, a := range list {
		all[a.Attr.Type&nl.NLA_TYPE_MASK] = a.Value
	}
	return all
}

// Restore creates entries, or updates those that an earlier stay of the guest has left. It
// tries all of them, and returns the first failure.
func Restore(entries []Entry) error {
	socket, err := nl.GetNetlinkSocketAt(netns.None(), netns.None(), unix.NETLINK_NETFILTER)
	if err != nil {
		return fmt.Errorf("open the connection tracking table: %w", err)
	}
	defer socket.Close()
	sockets, refused := map[int]*nl.SocketHandle{unix.NETLINK_NETFILTER: {Socket: socket}}, 0
	for _, e := range entries {
		r := request(nl.IPCTNL_MSG_CT_NEW, unix.NLM_F_CREATE|unix.NLM_F_ACK)
		r.Sockets = sockets
		r.AddRawData(e)
		if _, failure := r.Execute(unix.NETLINK_NETFILTER, 0); failure != nil {
			refused, err = refused+1, cmp.Or(err, failure)
		}
	}
	if err != nil {
		return fmt.Errorf("the kernel refused %d of %d connection tracking entries: %w", refused, len(entries), err)
	}
	return nil
}
