package readiness

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"etcpve/agents/kit/reconcile"
	"etcpve/agents/network/bridgeport"
	"etcpve/agents/network/forwardpolicy"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/format/sdn"
	"etcpve/cfs/format/sdn/staged"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout"
)

// noTraffic notes why a network device cannot work.
func (f *Findings) noTraffic(key, reason string) {
	f.pending, f.again = append(f.pending, reconcile.Pending{Key: "network", Reason: key + ": " + reason}), true
}

// checkPorts looks at the network devices with which a guest runs.
func (c *Checker) checkPorts(ctx context.Context, config *guest.Config, inEffect map[string]string, f *Findings) {
	for _, key := range slices.Sorted(maps.Keys(inEffect)) {
		n, err := guest.ParseNet(config.Kind, key, inEffect[key])
		if err != nil || n.Bridge == "" || config.Kind == layout.LXC && schema.IsTrue(n.Options["link_down"], false) {
			continue
		}
		if port := bridgeport.Of(config.Kind, config.VMID, key, n.Options); port.IsDetached() {
			if f.noTraffic(key, fmt.Sprintf("it is not connected to bridge '%s'", n.Bridge)); hasInterface(n.Bridge) {
				f.Detached = append(f.Detached, port)
			}
		} else if reason := c.forwardPolicy.Drops(ctx, forwardpolicy.OfPort(n.Bridge, port.OwnBridge())...); reason != "" {
			f.warn("%s: %s", key, reason)
		} else if own, most := port.MTUs(); announcedMTU(n, own) > most && most > 0 {
			f.warn("%s: it has an MTU of %d, but bridge '%s' takes only %d; larger packets are lost until the guest restarts", key, announcedMTU(n, own), n.Bridge, most)
		}
	}
}

// announcedMTU returns the MTU that a guest was told. The option's value 1 stands for the bridge's.
func announcedMTU(n guest.Net, ofLink int) int {
	if mtu, _ := strconv.Atoi(n.Options["mtu"]); mtu > 1 {
		return min(mtu, ofLink)
	}
	return ofLink
}

// checkAddresses reports the devices on VNets with DHCP to which the IPAM could not give an address.
// The SDN's files are not read through the agent's view, or each new address would wake every guest.
func (c *Checker) checkAddresses(config *guest.Config, f *Findings) {
	tree := view.Of(c.Catalog.Tree)
	for _, n := range guest.Nets(config.Kind, config.Main) {
		if strings.HasPrefix(n.Bridge, "vmbr") || n.MAC == "" || schema.IsTrue(config.Main.Get("template"), false) {
			continue
		}
		if stored, _ := tree.Text(sdn.AddressesFile); stored == "" || strings.Contains(strings.ToUpper(stored), strings.ToUpper(n.MAC)) {
			continue
		}
		applied, err := staged.Applied(tree)
		if err != nil {
			return // the SDN reports that
		}
		vnet, _ := applied.VNet(n.Bridge)
		if zone, _ := applied.Zone(vnet.Zone); zone.DHCP == "" || applied.SubnetsOf(vnet.ID) == nil {
			continue
		}
		f.again = true // the IPAM may not have tried yet
		for _, failure := range reconcile.Read(c.Catalog.Tree, sdn.AddressesFile).Errors {
			name := fmt.Sprintf("guest %d %s", config.VMID, n.Key)
			if conflict, ok := strings.CutPrefix(failure, name+": "); ok {
				f.noTraffic(n.Key, "address conflict: "+conflict)
			} else if strings.Contains(failure, name+" ") {
				f.noTraffic(n.Key, "it has no address: "+failure)
			}
		}
	}
}
