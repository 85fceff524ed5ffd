package methods

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"etcpve/agents/kit/method"
	"etcpve/agents/network/sdn/ipam"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/format/sdn"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout"
)

func (d domain) addressMethods() []method.Method {
	zone := *pathKeys()["zone"]
	zone.Optional = true
	keys := schema.Keys{
		"zone": &zone,
		"ip":   schema.Named("ip").Must().Help("The IP address."),
		"mac":  schema.Named("mac-addr").Help("MAC address of the network device that has the IP address."),
	}
	vmid := *method.VMID()
	vmid.Optional = true
	const at = " /cluster/sdn/vnets/{vnet}/ips"
	return []method.Method{
		{At: "POST" + at, Text: "Reserve an IP address in a VNet.", Authorize: d.mayChangeAddresses, Keys: keys, Do: d.withAddress(d.reserveAddress)},
		{At: "PUT" + at, Text: "Change the IP address of a MAC address in a VNet.", Authorize: d.mayChangeAddresses, Keys: keys.With(schema.Keys{"vmid": &vmid}), Do: d.withAddress(d.changeAddress)},
		{At: "DELETE" + at, Text: "Release an IP address in a VNet.", Authorize: d.mayChangeAddresses, Keys: keys, Do: d.withAddress(d.releaseAddress)},
	}
}

// mayChangeAddresses checks the privilege on the VNet in the zone that it belongs to. Only those who have
// it on all zones, or on the zone that they name, learn that there is no such VNet.
func (d domain) mayChangeAddresses(c *method.Call) error {
	zone := c.Values["zone"]
	if v, err := d.findVNet(c.Values["vnet"]); err == nil && zone == "" {
		zone = v.Zone
	}
	if zone == "" {
		return c.May(method.Need{Path: "/sdn/zones", Privileges: []string{allocate}})
	}
	return c.May(method.Need{Path: "/sdn/zones/" + zone + "/" + c.Values["vnet"], Privileges: []string{allocate}})
}

// An addressCall is a call about an IP address in a subnet of the call's VNet.
type addressCall struct {
	*method.Call
	zone    ipam.Zone
	network ipam.Network
	address sdn.Address
	stored  *sdn.Addresses
}

func (d domain) withAddress(do func(context.Context, addressCall) error) func(context.Context, *method.Call) (any, error) {
	return method.Silent(func(ctx context.Context, c *method.Call) error {
		v, err := d.findVNet(c.Values["vnet"])
		if err != nil {
			return err
		}
		if zone := c.Values["zone"]; zone != "" && zone != v.Zone { // the privileges were checked on that zone
			return method.BadParameter(map[string]string{"zone": "the VNet belongs to another zone"})
		}
		zones, e1 := ipam.ReadZones(view.Of(d.Tree))
		stored, e2 := d.registry().Read()
		ip, e3 := netip.ParseAddr(c.Values["ip"])
		if err := errors.Join(e1, e2, e3); err != nil {
			return err
		}
		call := addressCall{Call: c, zone: zones.Zone(v.Zone), address: sdn.Address{IP: ip, MAC: c.Values["mac"]}, stored: stored}
		if call.network, _ = call.zone.NetworkOf(ip); call.network.VNet != v.ID {
			return fmt.Errorf("can't find any subnet for ip %s on vnet %s, or zone %s has no IPAM", ip, v.ID, v.Zone)
		}
		return do(ctx, call)
	})
}

func (c addressCall) refuseGateway() error {
	if slices.Contains(c.network.Reserved, c.address.IP) {
		return fmt.Errorf("%w: it is the gateway or the DHCP server of subnet %s", &ipam.TakenError{IP: c.address.IP}, c.network.Prefix)
	}
	return nil
}

// currentAddress returns the address of the same IP version that the call's MAC address has on
// the VNet, or its guest if the call has no MAC address.
func (c addressCall) currentAddress() (old sdn.Address) {
	candidates := c.stored.OfMAC(c.zone.Name, c.address.MAC)
	if vmid, ok := layout.ParseVMID(c.Values["vmid"]); ok && c.address.MAC == "" {
		candidates = c.stored.OfGuest(vmid)
	}
	for _, a := range candidates {
		if n, _ := c.zone.NetworkOf(a.IP); a.MAC != "" && !a.IsFormer && a.Zone == c.zone.Name && n.VNet == c.network.VNet && a.IP.Is4() == c.address.IP.Is4() {
			old = a
		}
	}
	return old
}

func (d domain) reserveAddress(ctx context.Context, c addressCall) error {
	if err := c.refuseGateway(); err != nil {
		return err
	}
	if old := c.currentAddress(); old.IP.IsValid() && old.IP != c.address.IP && old.VMID == 0 {
		return method.BadParameter(map[string]string{"mac": fmt.Sprintf("%s is already reserved for this MAC address", old.IP)})
	}
	return d.registry().Add(ctx, c.zone, c.address)
}

func (d domain) changeAddress(ctx context.Context, c addressCall) error {
	if err := c.refuseGateway(); err != nil {
		return err
	}
	old := c.currentAddress()
	if !old.IP.IsValid() {
		old, _ = c.stored.Find(c.zone.Name, c.network.Prefix, c.address.IP)
		isReturning := old.IsFormer && strings.EqualFold(old.MAC, c.address.MAC)
		if !isReturning && (old.MAC != "" || old.VMID != 0) {
			return &ipam.TakenError{IP: c.address.IP}
		}
	}
	c.address.VMID, c.address.Hostname, c.address.MAC = old.VMID, old.Hostname, cmp.Or(c.address.MAC, old.MAC)
	if vmid, ok := layout.ParseVMID(c.Values["vmid"]); ok {
		c.address.VMID = vmid
	}
	if c.address.MAC == "" {
		return method.BadParameter(map[string]string{"mac": "a MAC address is required, unless vmid names a guest that has an address on this VNet"})
	}
	return d.registry().Replace(ctx, c.zone, ipam.Replacement{Old: old, New: c.zone.Place(c.network, c.address)})
}

func (d domain) releaseAddress(ctx context.Context, c addressCall) error {
	old, exists := c.stored.Find(c.zone.Name, c.network.Prefix, c.address.IP)
	switch {
	case !exists:
		return fmt.Errorf("IP '%s' does not exist in IPAM DB", c.address.IP)
	case old.Gateway:
		return fmt.Errorf("IP '%s' is the gateway or the DHCP server of subnet %s; change the subnet instead", old.IP, old.Subnet)
	case c.address.MAC != "" && !strings.EqualFold(old.MAC, c.address.MAC):
		return method.BadParameter(map[string]string{"mac": "the IP address belongs to another MAC address"})
	}
	return d.registry().Replace(ctx, c.zone, ipam.Replacement{Old: old})
}

func (d domain) listAddresses(_ context.Context, c *method.Call) (any, error) {
	v := view.Of(d.Tree)
	backends, e1 := sdn.IPAMs(v)
	zones, e2 := ipam.ReadZones(v)
	stored, e3 := d.registry().Read()
	if err := errors.Join(e1, e2, e3); err != nil {
		return nil, err
	}
	if _, exists := backends[c.Values["ipam"]]; !exists {
		return nil, fmt.Errorf("sdn ipam '%s' does not exist", c.Values["ipam"])
	}
	records := []method.Record{}
	for _, a := range stored.All() {
		n, _ := zones.Zone(a.Zone).NetworkOf(a.IP)
		if n.Settings.IPAM != c.Values["ipam"] || !c.Can(sdn.VNetPath(a.Zone, n.VNet), audit, allocate) {
			continue
		}
		r := method.Record{"zone": a.Zone, "vnet": n.VNet, "subnet": a.Subnet.String(), "ip": a.IP.String()}
		if a.IsFormer {
			a.MAC = "" // clients look a device's address up by it
		}
		r.Put("hostname", a.Hostname)
		if r.Put("mac", a.MAC); a.Gateway {
			r["gateway"] = 1
		} else if a.VMID != 0 {
			r["vmid"] = a.VMID
		}
		records = append(records, r)
	}
	return records, nil
}
