package sdn

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"
)

// An Address is an IP address that is in use: a gateway, a guest's, or one reserved by hand.
type Address struct {
	Zone     string
	Subnet   netip.Prefix
	IP       netip.Addr
	Gateway  bool
	VMID     uint32 // 0 unless a guest has the address
	Hostname string
	MAC      string // as it was given; compare with strings.EqualFold

	// IsFormer marks an address that was taken from a running guest. DHCP no longer offers it, and
	// no other guest gets it while this one may still use it.
	IsFormer bool

	Registered Registration
}

// A Registration says on which servers an address or a subnet was entered, so that it can be
// removed there after the configuration has changed. Proxmox VE does not store it.
type Registration struct {
	IPAM    string  `json:"ipam,omitempty"`    // an external one
	Created bool    `json:"created,omitempty"` // the IPAM did not have the subnet before
	Forward Record  `json:"dns,omitzero"`
	Reverse Record  `json:"reversedns,omitzero"`
	Foreign Foreign `json:"foreign,omitzero"`
}

// Foreign says which records of an address the servers had already. Those are never changed or deleted.
type Foreign struct {
	IPAM    bool `json:"ipam,omitempty"`
	Forward bool `json:"dns,omitempty"`
	Reverse bool `json:"reversedns,omitempty"`
}

// A Record is a host name in a zone of a DNS server.
type Record struct {
	Server string `json:"server"`
	Zone   string `json:"zone,omitempty"` // empty for a reverse record, whose zone the server knows
	Name   string `json:"name"`           // fully qualified, without the final dot
}

// registrationFormat is the version of a stored Registration. Format 1 lacks Foreign.
const registrationFormat = 2

type storedRegistration struct {
	Format int `json:"format"`
	Registration
}

func (r Registration) stored() storedRegistration {
	if r == (Registration{}) {
		return storedRegistration{}
	}
	return storedRegistration{registrationFormat, r}
}

// An entry is a stored address. Proxmox VE writes numbers both as numbers and as strings.
type entry struct {
	Gateway    any                `json:"gateway,omitempty"`
	Hostname   any                `json:"hostname,omitempty"`
	MAC        string             `json:"mac,omitempty"`
	VMID       any                `json:"vmid,omitempty"`
	Former     bool               `json:"former,omitempty"`
	Registered storedRegistration `json:"registered,omitzero"`
}

// A ManagedSubnet is a subnet for which addresses are stored.
type ManagedSubnet struct {
	Zone       string
	Prefix     netip.Prefix
	Registered Registration
}

// Addresses is the content of sdn/pve-ipam-state.json. It has the addresses of the built-in IPAM,
// and a copy of those that were taken from NetBox or phpIPAM, so that nodes need only this file.
type Addresses struct {
	Zones map[string]*zoneAddresses `json:"zones"`
}

type zoneAddresses struct {
	Subnets map[netip.Prefix]*subnetAddresses `json:"subnets"`
}

type subnetAddresses struct {
	IPs        map[netip.Addr]entry `json:"ips"`
	Registered storedRegistration   `json:"registered,omitzero"`
}

// ReadAddresses returns the addresses in a tree.
func ReadAddresses(t Tree) (*Addresses, error) {
	content, err := t.Text(AddressesFile)
	if err != nil {
		return nil, err
	}
	return ParseAddresses(content)
}

// ParseAddresses reads the JSON of sdn/pve-ipam-state.json.
func ParseAddresses(content string) (*Addresses, error) {
	a := &Addresses{}
	if strings.TrimSpace(content) != "" {
		if err := json.Unmarshal([]byte(content), a); err != nil {
			return nil, fmt.Errorf("%s: %w", AddressesFile, err)
		}
	}
	return a, nil
}

// All returns every address, sorted by zone and IP address.
func (a *Addresses) All() (all []Address) {
	for name, zone := range a.Zones {
		if zone == nil {
			continue
		}
		for network, subnet := range zone.Subnets {
			if subnet == nil {
				continue
			}
			for ip, e := range subnet.IPs {
				all = append(all, addressOf(name, network, ip, e))
			}
		}
	}
	slices.SortFunc(all, func(a, b Address) int { return cmp.Or(strings.Compare(a.Zone, b.Zone), a.IP.Compare(b.IP)) })
	return all
}

func addressOf(zone string, subnet netip.Prefix, ip netip.Addr, e entry) Address {
	vmid, _ := strconv.ParseUint(scalarText(e.VMID), 10, 32)
	return Address{zone, subnet, ip, scalarText(e.Gateway) == "1", uint32(vmid), scalarText(e.Hostname), e.MAC, e.Former, e.Registered.Registration}
}

// OfGuest returns the addresses of a guest.
func (a *Addresses) OfGuest(vmid uint32) []Address {
	return slices.DeleteFunc(a.All(), func(o Address) bool { return o.VMID != vmid })
}

// OfMAC returns the addresses that a MAC address has in a zone.
func (a *Addresses) OfMAC(zone, mac string) []Address {
	return slices.DeleteFunc(a.All(), func(o Address) bool { return o.Zone != zone || !strings.EqualFold(o.MAC, mac) })
}

// Subnets returns the subnets of all zones, sorted.
func (a *Addresses) Subnets() (all []ManagedSubnet) {
	for name, zone := range a.Zones {
		if zone == nil {
			continue
		}
		for network, subnet := range zone.Subnets {
			if subnet != nil {
				all = append(all, ManagedSubnet{name, network, subnet.Registered.Registration})
			}
		}
	}
	slices.SortFunc(all, func(a, b ManagedSubnet) int {
		return cmp.Or(strings.Compare(a.Zone, b.Zone), a.Prefix.Addr().Compare(b.Prefix.Addr()), a.Prefix.Bits()-b.Prefix.Bits())
	})
	return all
}

// subnet returns the addresses of a subnet, which it adds if it is missing.
func (a *Addresses) subnet(zone string, network netip.Prefix) *subnetAddresses {
	if a.Zones == nil {
		a.Zones = map[string]*zoneAddresses{}
	}
	if a.Zones[zone] == nil || a.Zones[zone].Subnets == nil {
		a.Zones[zone] = &zoneAddresses{Subnets: map[netip.Prefix]*subnetAddresses{}}
	}
	subnets := a.Zones[zone].Subnets
	if subnets[network] == nil {
		subnets[network] = &subnetAddresses{}
	}
	if subnets[network].IPs == nil {
		subnets[network].IPs = map[netip.Addr]entry{}
	}
	return subnets[network]
}

// PutSubnet adds a subnet, or changes its registration.
func (a *Addresses) PutSubnet(s ManagedSubnet) {
	a.subnet(s.Zone, s.Prefix).Registered = s.Registered.stored()
}

// DeleteSubnet removes a subnet with its addresses.
func (a *Addresses) DeleteSubnet(zone string, network netip.Prefix) {
	if z := a.Zones[zone]; z != nil {
		delete(z.Subnets, network)
	}
}

// Find returns the entry of an IP address in a subnet.
func (a *Addresses) Find(zone string, network netip.Prefix, ip netip.Addr) (Address, bool) {
	if z := a.Zones[zone]; z != nil && z.Subnets[network] != nil {
		if e, ok := z.Subnets[network].IPs[ip]; ok {
			return addressOf(zone, network, ip, e), true
		}
	}
	return Address{}, false
}

// Put adds or replaces an address.
func (a *Addresses) Put(o Address) {
	e := entry{MAC: o.MAC, Former: o.IsFormer, Registered: o.Registered.stored()}
	if o.Gateway {
		e.Gateway = 1
	}
	if o.Hostname != "" {
		e.Hostname = o.Hostname
	}
	if o.VMID != 0 {
		e.VMID = strconv.FormatUint(uint64(o.VMID), 10)
	}
	a.subnet(o.Zone, o.Subnet).IPs[o.IP] = e
}

// Delete removes an address.
func (a *Addresses) Delete(o Address) {
	if _, ok := a.Find(o.Zone, o.Subnet, o.IP); ok {
		delete(a.Zones[o.Zone].Subnets[o.Subnet].IPs, o.IP)
	}
}

// Encode returns the content of the file.
func (a *Addresses) Encode() ([]byte, error) {
	content, err := json.Marshal(a)
	return append(content, '\n'), err
}
