package relay

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"etcpve/agents/kit/host"
	"etcpve/agents/kit/netdump"
	"etcpve/agents/network/sdn/generate"
)

// Our filters are known by these priorities. They come after those that tc numbers itself.
const priorityIPv4, priorityIPv6 = 60004, 60006

// hasSkbedit reports whether the kernel has the module that the filters on a guest's port need. Without
// it, a forward still works for all but the guest itself.
var hasSkbedit = sync.OnceValue(func() bool {
	_, err := host.System{}.Run(context.Background(), host.Command{Argv: []string{"modprobe", "--dry-run", "act_skbedit"}})
	return err == nil
})

// A filter hands the packets that arrive at a port to the interface of its bridge.
type filter struct {
	isIPv6 bool
	keys   keys
	bridge int // its index

	// A port with another MAC address than its bridge has marked the packet as meant for another host.
	setsPacketType bool
}

func (f filter) String() string { return fmt.Sprint(f.isIPv6, f.keys, f.bridge, f.setsPacketType) }

func (f filter) equals(other filter) bool { return f.String() == other.String() }

func descriptions(filters []filter) (all []string) {
	for _, f := range filters {
		all = append(all, f.String())
	}
	slices.Sort(all)
	return all
}

func attributes(port int, isIPv6 bool) netlink.FilterAttrs {
	a := netlink.FilterAttrs{LinkIndex: port, Parent: netlink.HANDLE_MIN_INGRESS, Priority: priorityIPv4, Protocol: unix.ETH_P_IP}
	if isIPv6 {
		a.Priority, a.Protocol = priorityIPv6, unix.ETH_P_IPV6
	}
	return a
}

func (f filter) onPort(port int) *netlink.U32 {
	redirect := netlink.NewMirredAction(f.bridge)
	redirect.MirredAction = netlink.TCA_INGRESS_REDIR
	actions := []netlink.Action{redirect}
	if f.setsPacketType {
		edit, forThisHost := netlink.NewSkbEditAction(), uint16(unix.PACKET_HOST)
		edit.PType = &forThisHost
		actions = []netlink.Action{edit, redirect}
	}
	// The library takes the capacity of the keys for their number.
	selector := &netlink.TcU32Sel{Flags: netlink.TC_U32_TERMINAL, Keys: slices.Clip(f.keys)}
	return &netlink.U32{FilterAttrs: attributes(port, f.isIPv6), Sel: selector, Actions: actions}
}

// ingressQdiscs returns the qdiscs for arriving packets, by the index of their interface.
func ingressQdiscs() (map[int]netlink.Qdisc, error) {
	all, err := netdump.Retry(netdump.Tries, func() ([]netlink.Qdisc, error) { return netlink.QdiscList(nil) })
	found := map[int]netlink.Qdisc{}
	for _, q := range all {
		if q.Attrs().Parent == netlink.HANDLE_INGRESS {
			found[q.Attrs().LinkIndex] = q
		}
	}
	return found, err
}

// ingressFilters returns our filters on a port, and whether it has others too.
func ingressFilters(port int) (ours []filter, hasOthers bool, err error) {
	link := &netlink.Device{LinkAttrs: netlink.LinkAttrs{Index: port}}
	all, err := netdump.Retry(netdump.Tries, func() ([]netlink.Filter, error) { return netlink.FilterList(link, netlink.HANDLE_MIN_INGRESS) })
	for _, f := range all {
		u32, isU32 := f.(*netlink.U32)
		if priority := f.Attrs().Priority; isU32 && (priority == priorityIPv4 || priority == priorityIPv6) {
			ours = append(ours, filter{isIPv6: priority == priorityIPv6, keys: u32.Sel.Keys, bridge: u32.RedirIndex, setsPacketType: len(u32.Actions) > 1})
		} else {
			hasOthers = true
		}
	}
	return ours, hasOthers, err
}

// loadedFilters returns our filters by the name of their interface, which may have left its bridge.
func loadedFilters(h generate.Host) (map[string][]filter, error) {
	qdiscs, err := ingressQdiscs()
	if err != nil {
		return nil, err
	}
	loaded := map[string][]filter{}
	for name, link := range h.Links {
		if qdiscs[link.Index] == nil {
			continue
		}
		ours, _, err := ingressFilters(link.Index)
		if err != nil {
			return nil, err
		}
		if len(ours) > 0 {
			loaded[name] = ours
		}
	}
	return loaded, nil
}

// Apply leaves the filters of other programs alone, and removes an ingress qdisc only once it is empty.
func (c Change) Apply() error {
	qdiscs, err := ingressQdiscs()
	if err != nil {
		return err
	}
	before, hasOthers, err := ingressFilters(c.index)
	if err != nil {
		return err
	}
	if qdisc, isPlain := qdiscs[c.index].(*netlink.Ingress); isPlain && len(c.filters) == 0 && !hasOthers {
		return netlink.QdiscDel(qdisc)
	}
	for _, isIPv6 := range []bool{false, true} {
		if !slices.ContainsFunc(before, func(f filter) bool { return f.isIPv6 == isIPv6 }) {
			continue
		}
		if err := netlink.FilterDel(&netlink.GenericFilter{FilterAttrs: attributes(c.index, isIPv6), FilterType: "u32"}); err != nil {
			return fmt.Errorf("remove the old filters: %w", err)
		}
	}
	if qdiscs[c.index] == nil && len(c.filters) > 0 {
		qdisc := &netlink.Ingress{QdiscAttrs: netlink.QdiscAttrs{LinkIndex: c.index, Handle: netlink.MakeHandle(0xffff, 0), Parent: netlink.HANDLE_INGRESS}}
		if err := netlink.QdiscAdd(qdisc); err != nil {
			return fmt.Errorf("add an ingress qdisc: %w", err)
		}
	}
	for _, f := range c.filters {
		if err := netlink.FilterAdd(f.onPort(c.index)); err != nil {
			return fmt.Errorf("add a filter, which needs the kernel modules cls_u32, act_mirred and act_skbedit: %w", err)
		}
	}
	return nil
}
