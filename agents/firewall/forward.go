package firewall

import "slices"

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
	c.add(clearMark, routed{})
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
	marking := p
	marking.accept = follow(chainSetMark)
	b.hostRules(&c, marking)
	b.guardPeers(&c)
	b.policy(&c, p, policyOf(b.in.Cluster, "policy_forward"))
	b.chains[p.chain] = c
}

// The chains of packets that the node masquerades on their way to another member.
const (
	chainPeerPorts = "PVEFW-PEER-PORTS"
	chainPeerIn    = "PVEFW-PEER-IN"
)

// guardPeers keeps guests behind source NAT from using the ports that other members open to this
// node. The member would see only the node's address, so its cluster-wide rules are applied here.
func (b *builder) guardPeers(c *Chain) {
	before := len(*c)
	for _, subnet := range b.in.Node.Masqueraded {
		for _, ring := range b.in.Node.Rings {
			for _, peer := range ring.Peers {
				if b.speaks(subnet.Addr()) && b.speaks(peer) {
					c.add(jump(chainPeerPorts), within{source, subnet}, within{dest, single(peer)})
				}
			}
		}
	}
	if len(*c) == before {
		return
	}
	var ports, in Chain
	for _, s := range b.in.Node.memberPorts() {
		ports.add(jump(chainPeerIn), protocol(s.Protocol), portsAt(dest, portRange{s.First, s.Last}))
	}
	p := b.hostPassage(chainPeerIn, "in", nil)
	p.only, p.management = anyInterface, b.managementIn
	b.rules(&in, p, b.in.Cluster, b.in.Cluster.Rules)
	p.management(&in)
	b.policy(&in, p, policyOf(b.in.Cluster, "policy_in"))
	b.chains[chainPeerPorts], b.chains[chainPeerIn] = ports, in
}

// memberPorts returns the ports that nodes open to each other without a rule.
func (n Node) memberPorts() []Service {
	corosync := n.corosyncPorts()
	all := append(slices.Clone(n.Services), Service{Protocol: "udp", First: corosync.first, Last: corosync.last})
	for _, r := range managementPorts {
		all = append(all, Service{Protocol: "tcp", First: r.first, Last: r.last})
	}
	for _, o := range n.Openings {
		s := Service{Protocol: o.Protocol, First: o.Port, Last: o.Port + o.MorePorts}
		if o.Interface == "" && o.Port != 0 && !slices.Contains(all, s) {
			all = append(all, s)
		}
	}
	return all
}
