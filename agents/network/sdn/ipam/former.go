package ipam

import (
	"net/netip"
	"slices"
	"strings"

	"etcpve/cfs/format/holding"
	"etcpve/cfs/format/sdn"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout"
)

// withFormer returns the steps of a replacement. A guest learns of another address only when it
// renews its lease or boots, and may never do so. So the address that a running guest loses stays
// reserved as its former one, which the same MAC address can get back.
func (r Registry) withFormer(z Zone, stored *sdn.Addresses, c Replacement) (all []Replacement, err error) {
	if c.Old.IP == c.New.IP {
		return []Replacement{c}, nil
	}
	var user uint32
	if n, _ := z.NetworkOf(c.Old.IP); n.VNet != "" && c.Old.MAC != "" && !c.Old.IsFormer {
		if user, err = runningUser(view.Of(r.Tree), c.Old, n.VNet); err != nil {
			return nil, err
		}
	}
	if user != 0 {
		former := c.Old
		former.VMID, former.Hostname, former.IsFormer, former.Registered = user, "", true, sdn.Registration{IPAM: c.Old.Registered.IPAM}
		all, c.Old = append(all, Replacement{Old: c.Old, New: former}), sdn.Address{}
	}
	if former, _ := stored.Find(c.New.Zone, c.New.Subnet, c.New.IP); former.IsFormer && strings.EqualFold(former.MAC, c.New.MAC) {
		all, c.Old = append(all, Replacement{Old: c.Old}), former
	}
	return append(all, c), nil
}

// runningUser returns the running guest whose device on a VNet may have an address in use, or 0.
func runningUser(v *view.View, a sdn.Address, vnet string) (vmid uint32, err error) {
	guests, err := v.Guests()
	for _, g := range guests {
		if a.VMID != 0 && g.VMID != a.VMID {
			continue
		}
		if record, err := holding.Read(v, g.VMID); err == nil && !record.Runs() {
			continue
		}
		parsed, _ := ReadGuest(v, g) // a guest that was deleted meanwhile has no devices
		if slices.ContainsFunc(parsed.NICs, func(nic NIC) bool {
			return nic.Bridge == vnet && strings.EqualFold(nic.MAC, a.MAC) && !replacesAtOnce(g.Kind, nic, a.IP)
		}) {
			return g.VMID, nil
		}
	}
	return 0, err
}

// replacesAtOnce reports whether the node takes an address out of a running guest, as it does for
// a container's device that has a static one instead.
func replacesAtOnce(kind layout.Kind, nic NIC, ip netip.Addr) bool {
	static, isStatic := staticOf(nic, versionOf(ip))
	return kind == layout.LXC && isStatic && static != ip
}
