package firewall

func (v VNet) chain() string { return "PVEFW-VNET-" + v.Name }

// filteredVNets returns the VNets whose rules are enabled.
func (in *Input) filteredVNets() (list []VNet) {
	for _, v := range in.VNets {
		if option(v.Rules, "enable", "0") != "0" {
			list = append(list, v)
		}
	}
	return list
}

// vnets builds the chain of each VNet, and sends it the packets that cross its bridge or are routed
// into or out of it.
func (b *builder) vnets(forward *Chain) {
	for _, v := range b.in.filteredVNets() {
		p := passage{
			chain: v.chain(), way: "forward", accept: giveWay, marked: giveWay,
			level: option(v.Rules, "log_level_forward", noLog),
			scope: clusterScope(b.in), only: anyInterface,
		}
		var c Chain
		b.neighbours(&c, p.accept, "1", []string{"neighbour-solicitation", "neighbour-advertisement"}) // as ARP does
		b.rules(&c, p, v.Rules, v.Rules.Rules)
		b.policy(&c, p, policyOf(v.Rules, "policy_forward"))
		b.chains[p.chain] = c

		forward.add(jump(p.chain), outInterface(v.Name), bridged{}) // a tagged frame may come in by a VLAN interface
		if v.Applied {
			forward.add(jump(p.chain), inInterface(v.Name), routed{})
			forward.add(jump(p.chain), outInterface(v.Name), routed{})
		}
	}
}

// hostVNets sends the packets between the node and a VNet through the VNet's rules. Management and
// the SDN's own services are exempt: a VNet's rules must not block SSH and the API of the node.
func (b *builder) hostVNets(host *Chain, p passage, on func(name string) Condition) {
	var jumps, c Chain
	for _, v := range b.in.filteredVNets() {
		if v.Applied {
			jumps.add(jump(v.chain()), on(v.Name))
		}
	}
	if len(jumps) == 0 {
		return
	}
	p.management(&c)
	b.openings(&c, giveWay, p.way, Opening.isAfterRules)
	name := "PVEFW-VNETS" + ending[p.way]
	b.chains[name] = append(c, jumps...)
	host.add(jump(name))
}
