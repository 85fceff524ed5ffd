package bridgeport

import (
	"fmt"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// limit lets both directions of a NIC have so many bytes a second: what the guest
// receives where its link sends it, what it sends behind an ifb device, because only
// sending can be shaped.
func limit(n names, bytes int64) error {
	if err := remove(n.ifb); err != nil {
		return err
	}
	port, err := must(n.port)
	if err != nil {
		return err
	}
	at := port.Attrs().Index
	incoming := &netlink.Ingress{QdiscAttrs: netlink.QdiscAttrs{LinkIndex: at, Handle: netlink.MakeHandle(0xffff, 0), Parent: netlink.HANDLE_INGRESS}}
	// A link without either refuses; it was made a moment ago or had no rate.
	_ = netlink.QdiscDel(&netlink.GenericQdisc{QdiscAttrs: netlink.QdiscAttrs{LinkIndex: at, Parent: netlink.HANDLE_ROOT}})
	_ = netlink.QdiscDel(incoming)
	if bytes == 0 {
		return nil
	}
	shaper, err := ensure(&netlink.Ifb{LinkAttrs: named(n.ifb)})
	if err != nil {
		return err
	}
	if err := set(shaper, 0, nil); err != nil {
		return err
	}
	for _, link := range []netlink.Link{port, shaper} {
		if err := shape(link, uint64(bytes)); err != nil {
			return fmt.Errorf("link %s: limit it to %d bytes a second: %w", link.Attrs().Name, bytes, err)
		}
	}
	err = netlink.QdiscAdd(incoming)
	if err == nil {
		err = netlink.FilterAdd(&netlink.U32{ // without a selector it takes everything
			FilterAttrs: netlink.FilterAttrs{LinkIndex: at, Parent: incoming.Handle, Priority: 50, Protocol: unix.ETH_P_ALL},
			Actions:     []netlink.Action{netlink.NewMirredAction(shaper.Attrs().Index)},
		})
	}
	if err != nil {
		return fmt.Errorf("link %s: redirect incoming traffic through %s: %w", n.port, n.ifb, err)
	}
	return nil
}

// burst is what may pass at full speed, in bytes.
const burst = 1 << 20

func shape(link netlink.Link, bytes uint64) error {
	root := netlink.QdiscAttrs{LinkIndex: link.Attrs().Index, Handle: netlink.MakeHandle(1, 0), Parent: netlink.HANDLE_ROOT}
	queue := netlink.NewHtb(root)
	queue.Defcls = 1
	if err := netlink.QdiscAdd(queue); err != nil {
		return err
	}
	return netlink.ClassAdd(netlink.NewHtbClass(
		netlink.ClassAttrs{LinkIndex: root.LinkIndex, Handle: netlink.MakeHandle(1, 1), Parent: root.Handle},
		netlink.HtbClassAttrs{Rate: bytes * 8, Buffer: burst}))
}
