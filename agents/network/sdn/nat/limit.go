package nat

import (
	"fmt"
	"slices"

	"etcpve/agents/kit/packetmark"
)

// limitForwarding drops the routed packets that neither enter nor leave a VNet. Its chain ends the
// chain FORWARD, so it sees only what no rule of another program has accepted.
func (b *builder) limitForwarding(version int) {
	tool := map[int]string{4: "iptables", 6: "ip6tables"}[version]
	var rules []string
	pass := func(format string, args ...any) {
		if rule := fmt.Sprintf(format, args...) + " -j RETURN"; !slices.Contains(rules, rule) {
			rules = append(rules, rule)
		}
	}
	pass("-m physdev --physdev-is-bridged")
	pass("-m conntrack --ctstate RELATED,ESTABLISHED")
	pass("-m mark --mark %s", packetmark.Accepted)
	for _, n := range b.Networks {
		for _, name := range n.RoutedInterfaces() {
			pass("-i %s", name)
			pass("-o %s", name)
		}
	}
	for _, in := range b.Fabrics { // a node is also a router between the other nodes
		for _, out := range b.Fabrics {
			pass("-i %s -o %s", in.Name, out.Name)
		}
	}
	for _, f := range b.table(tool, "nat").Forwards {
		if f.IsRelayed {
			pass("-d %s -p %s --dport %d -m conntrack --ctstate DNAT", f.To.Addr(), f.Protocol, f.Port)
		}
	}
	b.table(tool, "filter").Chains["FORWARD"] = append(rules, "-j DROP")
}

// staysLast reports whether the table's jump has to follow all rules of other programs.
func (t Table) staysLast() bool { return t.Name == "filter" && t.Tool != "ebtables" }
