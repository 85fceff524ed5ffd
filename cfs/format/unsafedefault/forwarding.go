package unsafedefault

import (
	"slices"

	"etcpve/cfs/format/inherited"
	"etcpve/cfs/format/sdn"
	"etcpve/cfs/format/view"
)

var openForwarding = Default{
	Kind: inherited.OpenForwarding, Find: findRoutingZones,
	Summary: "SDN zones make their nodes route between all their networks, not only for the VNets",
}

// findRoutingZones returns the applied zones for which nodes switch IP forwarding on.
func findRoutingZones(v *view.View) (places []Place, err error) {
	running, err := v.Text(sdn.RunningFile)
	if err != nil {
		return nil, err
	}
	applied, err := sdn.ParseRunning(running)
	if err != nil {
		applied = sdn.NewConfig(nil) // no node can set it up either
	}
	for _, z := range applied.Zones {
		if slices.ContainsFunc(applied.Subnets, func(s sdn.Subnet) bool { return s.Zone == z.ID && z.NeedsForwarding(s) }) {
			places = append(places, settledBy(inherited.OpenForwarding, z.ID, sdn.RunningFile))
		}
	}
	return places, nil
}
