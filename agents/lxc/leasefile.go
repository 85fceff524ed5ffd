package lxc

import (
	"time"

	"etcpve/agents/lxc/nic"
	"etcpve/cfs/layout/pvefs"
	"etcpve/cfs/layout/statefile"
)

// leaseFormat is that of lease files.
const leaseFormat = 2

// A storedLease is what a NIC has got from a DHCP server, for its next client.
type storedLease struct {
	Route nic.Route
	Ends  time.Time
	MAC   string // "" if it is not known
}

func (a *Agent) leaseFile(vmid uint32, key string) string {
	return a.records().File(vmid, key+".lease")
}

// loadLease returns a lease without an address if the NIC has none.
func loadLease(file string) (l storedLease, err error) {
	if err := statefile.Load(file, leaseFormat, &l); err != nil {
		return storedLease{}, pvefs.IgnoreMissing(err)
	}
	return l, nil
}

func (l storedLease) save(file string) error {
	return statefile.Save(file, leaseFormat, l)
}
