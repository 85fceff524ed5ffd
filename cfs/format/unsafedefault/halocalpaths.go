package unsafedefault

import (
	"cmp"
	"fmt"
	"slices"

	"etcpve/cfs/format/holding"
	"etcpve/cfs/format/inherited"
	"etcpve/cfs/format/resources"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout"
)

var haLocalPaths = Default{
	Kind: inherited.HALocalPath, Find: findHALocalPaths,
	Summary: "HA would recover guests with whatever another node has at the path of a disk or bind mount that is not marked as shared",
}

func findHALocalPaths(v *view.View) (places []Place, err error) {
	guests, err := haGuests(v)
	if err != nil {
		return nil, err
	}
	for _, g := range guests {
		g, c, err := readGuest(v, g)
		if err != nil {
			return nil, err
		}
		for _, volume := range holding.LocalPaths(g.Kind, c.Main) {
			volume.Options["shared"] = "1"
			places = append(places, Place{Object: inherited.OfGuest(g.VMID, volume.Key), File: g.Path(),
				Remedy: fmt.Sprintf("%s set %d --%s '%s' (if all nodes have the same data there), or else: etcpve settle %s %s",
					toolOf(g), g.VMID, volume.Key, volume, inherited.HALocalPath, inherited.OfGuest(g.VMID, volume.Key))})
		}
	}
	return places, nil
}

// haGuests returns the guests in ha/resources.cfg. Those that HA ignores count too, because that is often temporary.
func haGuests(v *view.View) ([]layout.Guest, error) {
	services, e1 := v.HA()
	guests, e2 := v.Guests()
	if err := cmp.Or(e1, e2); err != nil {
		return nil, err
	}
	return slices.DeleteFunc(guests, func(g layout.Guest) bool { return !services.Named(resources.ID(g.Kind, g.VMID)) }), nil
}
