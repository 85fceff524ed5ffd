package facts

import (
	"bytes"
	"fmt"

	"github.com/vishvananda/netlink"

	"etcpve/agents/kit/netdump"
)

// vlansWithOwnMAC returns the node's interfaces that get a VLAN from a bridge, and have another MAC address than it.
func vlansWithOwnMAC() (names []string, err error) {
	links, err := netdump.Retry(netdump.Tries, netlink.LinkList)
	if err != nil {
		return nil, fmt.Errorf("list the network interfaces: %w", err)
	}
	byIndex := make(map[int]netlink.Link, len(links))
	for _, l := range links {
		byIndex[l.Attrs().Index] = l
	}
	kind := func(index int) string {
		if l, exists := byIndex[index]; exists {
			return l.Type()
		}
		return ""
	}
	for _, l := range links {
		a := l.Attrs()
		lower, isTagged := a.Index, false
		// A lower interface in another namespace has an index that means nothing here.
		for (kind(lower) == "vlan" || kind(lower) == "macvlan") && byIndex[lower].Attrs().NetNsID < 0 {
			lower, isTagged = byIndex[lower].Attrs().ParentIndex, isTagged || kind(lower) == "vlan"
		}
		isOfNode := isTagged && kind(lower) == "bridge" && kind(a.MasterIndex) != "bridge"
		if isOfNode && !bytes.Equal(a.HardwareAddr, byIndex[lower].Attrs().HardwareAddr) {
			names = append(names, a.Name)
		}
	}
	return names, nil
}
