package bridgeport

import (
	"context"
	"fmt"
	"strconv"
	"strings"

	"github.com/vishvananda/netlink"
)

// A kernelBridge is a bridge of the kernel.
type kernelBridge struct {
	Bridges
	link *netlink.Bridge
}

// mtu is never less than the bridge has, which would take the smallest of its
// ports.
func (k kernelBridge) mtu() int { return k.link.MTU }

func (k kernelBridge) direct(p Port) bool { return !p.Firewall }

func (k kernelBridge) plug(ctx context.Context, n names, p Port) error {
	if err := k.leaveSwitch(ctx, n); err != nil {
		return err
	}
	return k.add(n.port, p)
}

func (k kernelBridge) join(ctx context.Context, n names, p Port) (string, error) {
	if err := k.leaveSwitch(ctx, n); err != nil {
		return "", err
	}
	if _, err := ensure(&netlink.Veth{LinkAttrs: named(n.fwln), PeerName: n.fwpr}); err != nil {
		return "", err
	}
	return n.fwln, k.add(n.fwpr, p)
}

// add makes a link a port that carries the VLANs of a NIC.
func (k kernelBridge) add(name string, p Port) error {
	link, err := must(name)
	if err != nil {
		return err
	}
	if err = set(link, k.mtu(), k.link); err == nil && p.Flags != (Flags{}) {
		err = p.Flags.Set(name)
	}
	if err != nil || !filters(k.link) {
		return err
	}
	carried, err := vlans(p)
	if err != nil {
		return err
	}
	err = netlink.BridgeVlanDelRange(link, 1, lastVLAN, false, false, false, true)
	for _, v := range carried {
		if err != nil {
			break
		}
		if v.first == v.last { // which the kernel refuses as a range
			err = netlink.BridgeVlanAdd(link, v.first, v.untagged, v.untagged, false, true)
		} else {
			err = netlink.BridgeVlanAddRange(link, v.first, v.last, false, false, false, true)
		}
	}
	if err != nil {
		return fmt.Errorf("link %s: set its VLANs on %s: %w", name, p.Bridge, err)
	}
	return nil
}

func filters(bridge *netlink.Bridge) bool {
	return bridge.VlanFiltering != nil && *bridge.VlanFiltering
}

// lastVLAN is the highest number that a VLAN can have.
const lastVLAN = 4094

// A vlanRange is a range of VLANs that a port carries.
type vlanRange struct {
	first, last uint16
	untagged    bool // what the guest sends and gets without a tag; only of one VLAN
}

// vlans are those that a port carries on a bridge that filters: one untagged, its
// tag or else 1, and the trunks, or else all.
func vlans(p Port) ([]vlanRange, error) {
	untagged := uint16(max(p.Tag, 1))
	carried := []vlanRange{{untagged, untagged, true}}
	if p.Trunks == "" && p.Tag == 0 {
		return append(carried, vlanRange{first: 2, last: lastVLAN}), nil
	}
	for text := range strings.SplitSeq(p.Trunks, ";") {
		if text == "" {
			continue
		}
		from, to, ranged := strings.Cut(text, "-")
		if !ranged {
			to = from
		}
		first, err := strconv.ParseUint(from, 10, 16)
		last, err2 := strconv.ParseUint(to, 10, 16)
		if err != nil || err2 != nil || first < 1 || last < first || last > lastVLAN {
			return nil, fmt.Errorf("%s: trunks: '%s' is not a VLAN or a range of them", p.Key, text)
		}
		carried = append(carried, around(uint16(first), uint16(last), untagged)...)
	}
	return carried, nil
}

// around is a range without one VLAN: added again, it would no longer be untagged.
func around(first, last, without uint16) (ranges []vlanRange) {
	if without < first || without > last {
		return []vlanRange{{first: first, last: last}}
	}
	if first < without {
		ranges = append(ranges, vlanRange{first: first, last: without - 1})
	}
	if without < last {
		ranges = append(ranges, vlanRange{first: without + 1, last: last})
	}
	return ranges
}

// CheckVLANs returns why a kernel bridge cannot carry the tag or the trunks of a port. It changes nothing,
// and has nothing against a bridge that does not exist yet.
func CheckVLANs(p Port) error {
	link, err := find(p.Bridge)
	if bridge, isKernel := link.(*netlink.Bridge); isKernel && needsVLANBridge(bridge, p) {
		_, err = vlanUplinks(bridge, p)
	}
	return err
}

func needsVLANBridge(bridge *netlink.Bridge, p Port) bool {
	return !filters(bridge) && (p.Tag != 0 || p.Trunks != "")
}

// vlanUplinks returns the ports on which a bridge that does not filter can have the VLAN of a port.
func vlanUplinks(bridge *netlink.Bridge, p Port) ([]netlink.Link, error) {
	if p.Trunks != "" {
		return nil, fmt.Errorf("bridge '%s' is not VLAN-aware, so trunks cannot be set", p.Bridge)
	}
	all, err := netlink.LinkList()
	if err != nil {
		return nil, fmt.Errorf("bridge '%s': list its ports: %w", p.Bridge, err)
	}
	out := uplinks(all, bridge.Index)
	if len(out) == 0 {
		return nil, fmt.Errorf("bridge '%s' is not VLAN-aware and has no physical port, so tag %d cannot be set", p.Bridge, p.Tag)
	}
	return out, nil
}

// target is the bridge a link has to be a port of: the one its NIC names, or the
// one for its VLAN where that bridge does not filter.
func target(bridge *netlink.Bridge, p Port) (*netlink.Bridge, error) {
	if !needsVLANBridge(bridge, p) {
		return bridge, nil
	}
	out, err := vlanUplinks(bridge, p)
	if err != nil {
		return nil, err
	}
	tag := strconv.Itoa(p.Tag)
	link, err := ensure(&netlink.Bridge{LinkAttrs: named(p.Bridge + "v" + tag)})
	if err != nil {
		return nil, err
	}
	own, ok := link.(*netlink.Bridge)
	if !ok {
		return nil, fmt.Errorf("a network interface named %s already exists, so the bridge for VLAN %s cannot be created; remove or rename it", link.Attrs().Name, tag)
	}
	for _, uplink := range out {
		attributes := named(uplink.Attrs().Name + "." + tag)
		attributes.ParentIndex = uplink.Attrs().Index
		link, err := ensure(&netlink.Vlan{LinkAttrs: attributes, VlanId: p.Tag, VlanProtocol: netlink.VLAN_PROTOCOL_8021Q})
		if err != nil {
			return nil, err
		}
		if err := set(link, 0, own); err != nil {
			return nil, err
		}
	}
	return own, set(own, 0, nil)
}

// guestPorts begin the names of ports that lead to a guest, not out of the node.
var guestPorts = []string{"tap", "veth", "fwpr", "fwln"}

// uplinks are the ports of a bridge that lead out of the node.
func uplinks(all []netlink.Link, bridge int) (ports []netlink.Link) {
	for _, l := range all {
		a := l.Attrs()
		if a.MasterIndex == bridge && !IsGuestPort(a.Name) {
			ports = append(ports, l)
		}
	}
	return ports
}
