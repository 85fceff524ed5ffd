package facts

import (
	"slices"

	"etcpve/agents/firewall"
)

// withRunning gives the NICs of running VMs the MAC address and bridge that they have now: a change in
// the file may wait for a restart, or for the guest to release the device. A NIC has its rules if either
// version asks for them, so that it is not without them for a moment when the change is applied.
func (r *Reader) withRunning(f *Facts, guests []firewall.Guest) error {
	if r.Running == nil {
		return nil
	}
	for i, g := range guests {
		if g.Container || !r.ruled[g.VMID] {
			continue
		}
		links, err := r.links()
		if err != nil {
			return err
		}
		if !slices.ContainsFunc(g.NICs, func(n firewall.NIC) bool { return links[g.Port(n)] }) {
			continue
		}
		settings := r.Running(g.VMID)
		guests[i].NICs = slices.Clone(g.NICs)
		for at, configured := range g.NICs {
			value := settings[configured.Key()]
			n, ok := nicOf(configured.Number, value)
			if value == "" || !ok || !n.Firewall && !configured.Firewall {
				continue
			}
			if n.MAC != configured.MAC || n.Bridge != configured.Bridge || n.Firewall != configured.Firewall {
				f.Waiting = true // no file changes when the NIC does
			}
			if !n.Firewall {
				f.Unfiltered = append(f.Unfiltered, GuestNIC{g.VMID, n.Number})
			}
			n.Firewall = true
			guests[i].NICs[at] = n
		}
	}
	return nil
}

// A GuestNIC names a NIC of a guest.
type GuestNIC struct {
	VMID   uint32
	Number int
}
