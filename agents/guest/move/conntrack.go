package move

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/vishvananda/netlink/nl"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"
)

// A conntrackEntry is one connection, as the body of the ctnetlink message that creates it.
//
// The firewall accepts the packets of connections that it knows. On a guest's new node it
// knows none, and would judge their next packets as the first of new ones. The rules mark each
// connection with the VMID of its guest. A migration copies these entries; it never
// deletes one, and leaves translated connections, whose addresses are those of their node.
type conntrackEntry = []byte

// Constants of linux/netfilter/nf_conntrack_{common,tcp}.h.
const (
	statusKept = 0x0e // IPS_SEEN_REPLY, IPS_ASSURED, IPS_CONFIRMED
	statusNAT  = 0x30 // IPS_SRC_NAT, IPS_DST_NAT
	tcpLiberal = 0x08 // IP_CT_TCP_FLAG_BE_LIBERAL
)

func conntrackRequest(message, flags int) *nl.NetlinkRequest {
	return nl.NewNetlinkRequest(unix.NFNL_SUBSYS_CTNETLINK<<8|message, flags)
}

// dumpConnections returns the connections of a guest, of IPv4 and IPv6. The kernel does the filtering.
func dumpConnections(vmid uint32) (entries []conntrackEntry, err error) {
	r := conntrackRequest(nl.IPCTNL_MSG_CT_GET, unix.NLM_F_DUMP)
	r.AddData(&nl.Nfgenmsg{})
	r.AddData(nl.NewRtAttr(nl.CTA_MARK, nl.BEUint32Attr(vmid)))
	messages, err := r.Execute(unix.NETLINK_NETFILTER, 0)
	if err != nil && !errors.Is(err, nl.ErrDumpInterrupted) { // by changes to the connections of others
		return nil, fmt.Errorf("read the connection tracking table: %w", err)
	}
	for _, m := range messages {
		if e := portableEntry(m); e != nil {
			entries = append(entries, e)
		}
	}
	return entries, nil
}

// portableEntry is a dumped entry without what only its own kernel knows; nil if it stays there.
func portableEntry(message []byte) conntrackEntry {
	dumped := netlinkAttributes(message[nl.SizeofNfgenmsg:])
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
	state := netlinkAttributes(netlinkAttributes(dumped[nl.CTA_PROTOINFO])[nl.CTA_PROTOINFO_TCP])[nl.CTA_PROTOINFO_TCP_STATE]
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

func netlinkAttributes(encoded []byte) map[uint16][]byte {
	list, _ := nl.ParseRouteAttr(encoded) // the kernel has written them
	all := map[uint16][]byte{}
	for _, a := range list {
		all[a.Attr.Type&nl.NLA_TYPE_MASK] = a.Value
	}
	return all
}

// restoreConnections creates entries, or updates those that an earlier stay of the guest has left. It
// tries all of them, and returns the first failure.
func restoreConnections(entries []conntrackEntry) error {
	socket, err := nl.GetNetlinkSocketAt(netns.None(), netns.None(), unix.NETLINK_NETFILTER)
	if err != nil {
		return fmt.Errorf("open the connection tracking table: %w", err)
	}
	defer socket.Close()
	sockets, refused := map[int]*nl.SocketHandle{unix.NETLINK_NETFILTER: {Socket: socket}}, 0
	for _, e := range entries {
		r := conntrackRequest(nl.IPCTNL_MSG_CT_NEW, unix.NLM_F_CREATE|unix.NLM_F_ACK)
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
