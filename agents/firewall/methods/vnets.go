package methods

import (
	"cmp"
	"fmt"

	"etcpve/agents/firewall"
	"etcpve/agents/kit/method"
	"etcpve/cfs/format/sdn"
	"etcpve/cfs/format/view"
)

// vnetFile returns the rule file of the call's VNet, if the caller has one of the privileges on it.
// The applied zone counts: a move to another zone that is only saved must not grant anything yet.
func (s scope) vnetFile(c *method.Call, privileges ...string) (string, error) {
	tree, name := view.Of(s.Tree), c.Values["vnet"]
	for _, read := range []func(sdn.Tree) (*sdn.Config, error){sdn.Running, sdn.Saved} {
		config, err := read(tree)
		if err != nil {
			return "", err
		}
		if v, exists := config.VNet(name); exists {
			return "sdn/firewall/" + name + ".fw", c.May(method.Need{Path: sdn.VNetPath(v.Zone, v.ID), Privileges: privileges, Any: true})
		}
	}
	return "", cmp.Or(c.May(method.Need{Path: "/sdn/zones", Privileges: privileges, Any: true}), fmt.Errorf("sdn vnet '%s' does not exist", name))
}

// visibleSDNSets returns the SDN's IP sets of the VNets and guests that the caller may see.
func (s scope) visibleSDNSets(c *method.Call) (visible []firewall.SDNSet, err error) {
	tree := view.Of(s.Tree)
	config, err := sdn.Running(tree)
	if err != nil {
		return nil, err
	}
	addresses, err := sdn.ReadAddresses(tree)
	if err != nil {
		return nil, err
	}
	for _, set := range firewall.SDNSets(config, addresses.All()) {
		if set.VMID != 0 && c.Can(fmt.Sprint("/vms/", set.VMID), "VM.Audit") || set.VMID == 0 && c.Can(sdn.VNetPath(set.VNet.Zone, set.VNet.ID), "SDN.Audit", "SDN.Allocate") {
			visible = append(visible, set)
		}
	}
	return visible, nil
}
