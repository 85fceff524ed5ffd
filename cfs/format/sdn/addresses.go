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
	IPs map[netip.Addr]map[string]any `json:"ips"`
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
			for ip, entry := range subnet.IPs {
				all = append(all, addressOf(name, network, ip, entry))
			}
		}
	}
	slices.SortFunc(all, func(a, b Address) int { return cmp.Or(strings.Compare(a.Zone, b.Zone), a.IP.Compare(b.IP)) })
	return all
}

func addressOf(zone string, subnet netip.Prefix, ip netip.Addr, entry map[string]any) Address {
	vmid, _ := strconv.ParseUint(scalarText(entry["vmid"]), 10, 32)
	return Address{zone, subnet, ip, scalarText(entry["gateway"]) == "1", uint32(vmid), scalarText(entry["hostname"]), scalarText(entry["mac"])}
}

// OfGuest returns the addresses of a guest.
func (a *Addresses) OfGuest(vmid uint32) []Address {
	return slices.DeleteFunc(a.All(), func(o Address) bool { return o.VMID != vmid })
}

// OfMAC returns the addresses that a MAC address has in a zone.
func (a *Addresses) OfMAC(zone, mac string) []Address {
	return slices.DeleteFunc(a.All(), func(o Address) bool { return o.Zone != zone || !strings.EqualFold(o.MAC, mac) })
}
