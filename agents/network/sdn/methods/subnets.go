package methods

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"etcpve/agents/kit/method"
	"etcpve/agents/network/sdn/ipam"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/format/sdn"
	"etcpve/cfs/format/view"
)

func (d domain) subnets() objects {
	o := d.objectsOf(sdn.SubnetsFile, "subnet", "sdn subnet")
	o.Kind, o.complete = "subnet", completeSubnet
	return o
}

// completeSubnet adds the parts of the ID, and takes the DHCP ranges apart.
func completeSubnet(s sdn.Section, r method.Record) {
	zone, network := sdn.SplitSubnetID(s.ID)
	r["id"], r["zone"] = s.ID, zone
	r["cidr"], r["network"], r["mask"] = network.String(), network.Addr().String(), strconv.Itoa(network.Bits())
	values, _ := r["dhcp-range"].([]string)
	keys, ranges := schema.KeysOf("pve-sdn-dhcp-range"), []method.Record{}
	for _, value := range values {
		parts, _ := keys.Parse(value)
		ranges = append(ranges, method.Object(keys, parts))
	}
	r["dhcp-range"] = ranges
}

func (d domain) subnetMethods() []method.Method {
	o, mayRead, mayWrite := d.subnets(), d.onVNet(audit, allocate), d.onVNet(allocate)
	create := o.writeKeys(false).Without("vnet").With(schema.Keys{
		"subnet": idKey(o.File, "The network in CIDR notation, such as 10.0.0.0/24."),
		"type":   schema.Choice("subnet").Must().Help("Type of the entry, which determines its other options."),
	})
	isOnVNet := func(c *method.Call, s sdn.Section) bool { return s.Get("vnet") == c.Values["vnet"] }
	const all, one = " /cluster/sdn/vnets/{vnet}/subnets", " /cluster/sdn/vnets/{vnet}/subnets/{subnet}"
	return []method.Method{
		{At: "GET" + all, Text: "List the subnets of a VNet.", Below: "subnet", Authorize: mayRead, Keys: viewKeys(), Do: o.list(isOnVNet)},
		{At: "POST" + all, Text: "Create a subnet.", Authorize: mayWrite, Keys: create, Do: d.thenRegister(d.createSubnet)},
		{At: "GET" + one, Text: "Show a subnet.", Authorize: mayRead, Keys: viewKeys(), Do: d.showSubnet},
		{At: "PUT" + one, Text: "Change a subnet.", Authorize: mayWrite, Keys: o.writeKeys(true).Without("vnet"), Do: d.thenRegister(d.updateSubnet)},
		{At: "DELETE" + one, Text: "Delete a subnet in which no address is in use.", Authorize: mayWrite, Keys: tokenKey(), Do: d.thenRegister(d.deleteSubnet)},
	}
}

// thenRegister makes the function of a method that changes a subnet, and has the IPAM follow
// before it returns. If that fails, the agents try again and the status has the reason.
func (d domain) thenRegister(edit change) func(context.Context, *method.Call) (any, error) {
	return func(ctx context.Context, c *method.Call) (any, error) {
		if _, err := d.locked(edit)(ctx, c); err != nil {
			return nil, err
		}
		v, err := d.findVNet(c.Values["vnet"])
		if err == nil {
			err = d.registry().RegisterSubnets(ctx, v.Zone)
		}
		if err != nil {
			c.Warnf("the change is saved, but the IPAM does not have it yet: %v", err)
		}
		return nil, nil
	}
}

// findSubnet returns the subnet of a call. It must be on the call's VNet, on which the privileges were checked.
func (d domain) findSubnet(c *method.Call) (object, error) {
	one, err := d.subnets().find(c, c.Values["subnet"])
	if err == nil && one.Get("vnet") != c.Values["vnet"] {
		return object{}, method.BadParameter(map[string]string{"vnet": "wrong vnet: the subnet belongs to another one"})
	}
	return one, err
}

func (d domain) showSubnet(_ context.Context, c *method.Call) (any, error) {
	one, err := d.findSubnet(c)
	return one.record, err
}

func (d domain) createSubnet(ctx context.Context, c *method.Call) error {
	v, err := d.findVNet(c.Values["vnet"])
	if err != nil {
		return err
	}
	network, err := netip.ParsePrefix(c.Values["subnet"])
	if err != nil || network != network.Masked() {
		return method.BadParameter(map[string]string{"subnet": "value does not look like a valid CIDR network"})
	}
	c.Values["subnet"] = v.Zone + "-" + strings.Replace(c.Values["subnet"], "/", "-", 1)
	if err := d.checkSubnetCall(c, sdn.Section{}); err != nil {
		return err
	}
	return d.subnets().create(ctx, c)
}

func (d domain) updateSubnet(ctx context.Context, c *method.Call) error {
	one, err := d.findSubnet(c)
	if err == nil {
		err = d.checkSubnetCall(c, one.Section)
	}
	if err != nil {
		return err
	}
	return d.subnets().Set(ctx, c)
}

// checkSubnetCall refuses a gateway that somebody has as an address, and new port forwards by
// callers who may not open ports of the nodes.
func (d domain) checkSubnetCall(c *method.Call, old sdn.Section) error {
	if slices.ContainsFunc(c.Parts("port-forward"), func(f string) bool { return !slices.Contains(old.Values["port-forward"], f) }) {
		if err := c.May(method.Need{Path: "/", Privileges: []string{"Sys.Modify"}}); err != nil {
			return err
		}
	}
	stored, err := d.registry().Read()
	if err != nil {
		return err
	}
	zone, network := sdn.SplitSubnetID(c.Values["subnet"])
	for _, key := range []string{"gateway", "dhcp-server"} {
		ip, _ := netip.ParseAddr(c.Values[key])
		if holder, taken := stored.Find(zone, network, ip); taken && !holder.Gateway {
			return method.BadParameter(map[string]string{key: fmt.Sprintf("%v: it is %s", &ipam.TakenError{IP: ip}, ipam.Holder(holder))})
		}
	}
	return nil
}

func (d domain) deleteSubnet(ctx context.Context, c *method.Call) error {
	if _, err := d.findSubnet(c); err != nil {
		return err
	}
	stored, err := d.registry().Read()
	if err != nil {
		return err
	}
	zone, network := sdn.SplitSubnetID(c.Values["subnet"])
	for _, a := range stored.All() {
		if a.Zone == zone && a.Subnet == network && !a.Gateway && !d.isAbandoned(a, c.Values["vnet"]) {
			return fmt.Errorf("%w: %s is %s", ipam.NotEmpty(network), a.IP, ipam.Holder(a))
		}
	}
	return d.subnets().Remove(ctx, c)
}

// isAbandoned reports whether a guest's address is about to be released, because its device is gone.
func (d domain) isAbandoned(a sdn.Address, vnet string) bool {
	v := view.Of(d.Tree)
	g, exists, err := v.Locate(a.VMID)
	if err != nil || !exists {
		return err == nil && a.VMID != 0
	}
	owner, err := ipam.ReadGuest(v, g)
	return err == nil && !slices.ContainsFunc(owner.NICs, func(n ipam.NIC) bool { return n.Bridge == vnet && strings.EqualFold(n.MAC, a.MAC) })
}
