package firewall

// forward builds the chain of packets that the node passes on: on guests' own
// bridges, through virtual networks, and from one network to another.
func (b *builder) forward() {
	var c Chain
	if b.chains[chainWatched] != nil {
		c.add(jump(chainWatched), state("RELATED,ESTABLISHED"))
	}
	b.known(&c, option(b.in.Host, "nf_conntrack_allow_invalid", "0") != "0")
	c.add(jump("PVEFW-FWBR-IN"), bridged{in: "fwln+"})
	c.add(jump("PVEFW-FWBR-OUT"), bridged{out: "fwln+"})
	if b.chains[chainLocal] != nil {
		c.add(jump(chainLocal), inInterface("fwbr+"), routed{})
	}
	b.vnets(&c)
	if option(b.in.Host, "enable", "1") != "0" {
		c.add(jump("PVEFW-HOST-FWD"), routed{})
		b.hostForward()
	}
	b.chains["PVEFW-FORWARD"] = c
}

// hostForward decides packets that the node routes.
func (b *builder) hostForward() {
	p := b.hostPassage("PVEFW-HOST-FWD", "forward", func(name string) Condition { return inInterface(name) })
	var c Chain
	b.hostRules(&c, p)
	b.policy(&c, p, option(b.in.Cluster, "policy_forward", "ACCEPT"))
	b.chains[p.chain] = c
}
