package dnsmasq

import (
	"errors"
	"io/fs"
	"net/netip"
	"os"
	"slices"
	"strings"
)

// A Lease is an address that a guest has taken. It ends when it expires, or with its reservation.
type Lease struct {
	VNet string
	IP   netip.Addr
}

// Leases returns those of all servers, sorted by VNet and address.
func (s Servers) Leases() (all []Lease) {
	for _, vnet := range s.vnets() {
		text, _ := os.ReadFile(s.file(vnet, "leases")) // a server that has not started has none
		first := len(all)
		for line := range strings.Lines(string(text)) {
			if ip := leasedAddress(line); ip.IsValid() {
				all = append(all, Lease{vnet, ip})
			}
		}
		slices.SortFunc(all[first:], func(a, b Lease) int { return a.IP.Compare(b.IP) })
	}
	return all
}

// leasedAddress returns the address in a line of dnsmasq's lease file.
func leasedAddress(line string) (ip netip.Addr) {
	if fields := strings.Fields(line); len(fields) > 2 {
		ip, _ = netip.ParseAddr(fields[2])
	}
	return ip
}

// revokedAddresses returns the addresses that lose their MAC address from one ethers file to the next.
func revokedAddresses(before, after string) map[netip.Addr]bool {
	owners := func(ethers string) map[netip.Addr]string {
		all := map[netip.Addr]string{}
		for _, line := range strings.Fields(ethers) {
			fields := strings.Split(line, ",")
			for _, field := range fields[1:] {
				ip, _ := netip.ParseAddr(strings.Trim(field, "[]"))
				all[ip] = fields[0]
			}
		}
		return all
	}
	revoked, now := map[netip.Addr]bool{}, owners(after)
	for ip, mac := range owners(before) {
		if now[ip] != mac {
			revoked[ip] = true
		}
	}
	return revoked
}

// dropLeases removes addresses from the lease file of a server that does not run.
func (s Servers) dropLeases(vnet string, revoked map[netip.Addr]bool) error {
	text, err := os.ReadFile(s.file(vnet, "leases"))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	kept := slices.DeleteFunc(slices.Collect(strings.Lines(string(text))), func(line string) bool { return revoked[leasedAddress(line)] })
	return os.WriteFile(s.file(vnet, "leases"), []byte(strings.Join(kept, "")), 0o644)
}
