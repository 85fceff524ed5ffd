package arrival

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"etcpve/cfs/format"
	"etcpve/cfs/format/cardfilter"
	"etcpve/cfs/format/firewall"
	"etcpve/cfs/format/kept"
	"etcpve/cfs/format/sdn"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout"
)

func (p *planner) rulesOf(v *view.View, scope firewall.Scope, name string) *firewall.Document {
	return firewall.Parse(scope, name, p.text(v, name))
}

// checkFirewalls refuses a join that would switch the firewall of a guest on or off.
func (p *planner) checkFirewalls() {
	ours := cardfilter.IsEnabled(p.rulesOf(p.own, firewall.Cluster, layout.ClusterFirewall))
	theirs := cardfilter.IsEnabled(p.rulesOf(p.Cluster, firewall.Cluster, layout.ClusterFirewall))
	for _, g := range p.Guests {
		rules := layout.FirewallPath(g.VMID)
		disable := p.here("pvesh set /nodes/%s/%s/%d/firewall/options --enable 0", p.Node, g.Kind, g.VMID)
		const enable = "pvesh set /cluster/firewall/options --enable 1"
		switch blacklist := (format.Object{Kind: format.IPSet, ID: "blacklist"}); {
		case !cardfilter.IsEnabled(p.rulesOf(p.own, firewall.Guest, rules)):
		case ours && !theirs:
			p.refuse(fmt.Sprintf("the firewall of guest %d would be switched off, because the cluster's is disabled", g.VMID), there(enable)+" # or "+disable)
		case theirs && !ours:
			p.refuse(fmt.Sprintf("the firewall of guest %d would be switched on, because the cluster's is enabled", g.VMID), p.here(enable)+" # or "+disable)
		case ours && !p.followed[blacklist]: // it applies to every filtered guest
			p.followed[blacklist] = true
			own, other := p.firewallObject(p.own, blacklist), p.firewallObject(p.Cluster, blacklist)
			if len(union(other, own)) > len(other) {
				p.compare(blacklist, rules, layout.ClusterFirewall, own, other)
			}
		}
	}
}

// compareFirewallObjects compares a security group, IP set or alias, after those that it names.
func (p *planner) compareFirewallObjects(o format.Object, from string) {
	p.followAll(layout.ClusterFirewall, p.text(p.own, layout.ClusterFirewall), func(r format.Reference) bool { return r.Owner == o.ID && o.Kind != format.Alias })
	ours := p.firewallObject(p.own, o)
	if ours == nil && o.IsBuiltin() { // the cluster's value describes the network that the node joins
		return
	}
	p.compare(o, from, layout.ClusterFirewall, ours, p.firewallObject(p.Cluster, o))
}

// firewallObject returns the definition that is in force. That of a deleted object lasts while rules name it.
func (p *planner) firewallObject(v *view.View, o format.Object) definition {
	if lines := definitionIn(p.rulesOf(v, firewall.Cluster, layout.ClusterFirewall), o); lines != nil || v == p.Cluster {
		return lines
	}
	vanished := kept.Vanished.Path(layout.ClusterFirewall)
	return definitionIn(firewall.ParseFragment(firewall.Cluster, vanished, p.text(v, vanished)), o)
}

func definitionIn(d *firewall.Document, o format.Object) (lines definition) {
	if group, ok := d.Group(o.ID); ok && o.Kind == format.SecurityGroup {
		for _, r := range group.Rules {
			r.Comment = ""
			lines = append(lines, r.String())
		}
		return slices.Insert(lines, 0, "[group "+o.ID+"]")
	}
	if set, ok := d.IPSet(o.ID); ok && o.Kind == format.IPSet {
		for _, e := range set.Entries {
			lines = append(lines, map[bool]string{true: "!"}[e.Negated]+e.Address.String())
		}
		slices.Sort(lines)
		return slices.Insert(lines, 0, "[IPSET "+o.ID+"]")
	}
	if alias, ok := d.Alias(o.ID); ok && o.Kind == format.Alias {
		return definition{"[ALIASES]", o.ID + " " + alias.Address.String()}
	}
	return nil
}

// sdnKeysOfMembers differ between two sites that have the same network, or name guests.
var sdnKeysOfMembers = []string{"nodes", "peers", "exitnodes", "exitnodes-primary", "alias", "port-forward"}

func sdnDefinition(s sdn.Section, exists bool) (lines definition) {
	if !exists {
		return nil
	}
	for _, key := range slices.Sorted(maps.Keys(s.Values)) {
		for _, value := range s.Values[key] {
			if !slices.Contains(sdnKeysOfMembers, key) {
				lines = append(lines, "\t"+key+" "+value)
			}
		}
	}
	return slices.Insert(lines, 0, s.Type+": "+s.ID)
}

// compareVNets compares the applied configuration of a bridge that is a VNet on either side.
func (p *planner) compareVNets(o format.Object, from string) {
	ours, err := sdn.Running(p.own)
	p.note(err)
	theirs, err := sdn.Running(p.Cluster)
	p.note(err)
	if p.err != nil {
		return
	}
	compare := func(kind format.Kind, file, id string) {
		p.followed[format.Object{Kind: kind, ID: id}] = true
		p.compare(format.Object{Kind: kind, ID: id}, from, file, sdnDefinition(ours.Section(file, id)), sdnDefinition(theirs.Section(file, id)))
	}
	vnet, isVNet := ours.VNet(o.ID)
	other, _ := theirs.VNet(o.ID)
	zone, hasZone := theirs.Zone(other.Zone)
	if !isVNet {
		if hasZone && zone.IsOn(p.Node) {
			compare(format.VNet, sdn.VNetsFile, o.ID)
		}
		return
	}
	before := len(p.Conflicts)
	compare(format.Zone, sdn.ZonesFile, vnet.Zone)
	compare(format.VNet, sdn.VNetsFile, o.ID)
	for _, subnet := range ours.SubnetsOf(o.ID) {
		compare(format.Subnet, sdn.SubnetsFile, subnet.ID)
	}
	if hasZone && !zone.IsOn(p.Node) {
		p.refuse(fmt.Sprintf("%s uses the %s, whose zone the cluster has only on other nodes", from, o),
			there("pvesh set /cluster/sdn/zones/%s --nodes %s", zone.ID, strings.Join(append(slices.Clone(zone.Nodes), p.Node), ",")))
	}
	if len(p.Conflicts) > before {
		p.refuse("the cluster's SDN has to be applied after these changes", there("pvesh set /cluster/sdn"))
	}
	if rules := "sdn/firewall/" + o.ID + ".fw"; p.text(p.own, rules) != p.text(p.Cluster, rules) {
		p.refuse(fmt.Sprintf("%s uses the %s, whose firewall differs in the cluster", from, o), there("etcpve edit /etc/pve/%s # make it equal to this node's", rules))
	}
}

// bringAddresses keeps the addresses that the SDN has given to the guests.
func (p *planner) bringAddresses() {
	ours, err := sdn.ReadAddresses(p.own)
	p.note(err)
	theirs, err := sdn.ReadAddresses(p.Cluster)
	p.note(err)
	if p.err != nil {
		return
	}
	arriving := slices.DeleteFunc(ours.All(), func(a sdn.Address) bool { return !p.arrives(a.VMID) })
	for _, a := range arriving {
		if other, isTaken := theirs.Find(a.Zone, a.Subnet, a.IP); isTaken && !strings.EqualFold(other.MAC, a.MAC) {
			p.refuse(fmt.Sprintf("guest %d has the address %s in zone %s, which is in use in the cluster", a.VMID, a.IP, a.Zone),
				p.here("pvesh set /cluster/sdn/vnets/VNET/ips --zone %s --mac %s --vmid %d --ip FREE-ADDRESS", a.Zone, a.MAC, a.VMID))
		}
		theirs.Put(a)
	}
	if len(arriving) > 0 {
		content, err := theirs.Encode()
		p.note(err)
		p.Writes[sdn.AddressesFile] = content
	}
}
