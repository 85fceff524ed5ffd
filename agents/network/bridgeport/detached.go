package bridgeport

import "github.com/vishvananda/netlink"

// IsDetached reports whether a NIC is in no bridge, as after its bridge was deleted. It is false
// while the NIC has no link, and for Open vSwitch, which keeps its ports in its database.
func (p Port) IsDetached() bool {
	link, _ := find(p.OnBridge()) // a link that cannot be looked up is left alone
	if p.Bridge == "" || link == nil || link.Attrs().MasterIndex != 0 {
		return false
	}
	bridge, err := find(p.Bridge)
	_, isLinuxBridge := bridge.(*netlink.Bridge)
	return err == nil && (bridge == nil || isLinuxBridge)
}
