package firewall

import (
	"slices"

	fw "etcpve/cfs/format/firewall"
)

// isCatchAll reports whether a rule drops or rejects every packet of a direction. It is how many files
// state their policy.
func isCatchAll(r fw.Rule, way string) bool {
	hasSelector := r.Macro+r.Iface+r.Source+r.Dest+r.Proto+r.Dport+r.Sport+r.ICMPType != ""
	return r.Enabled && r.Invalid == nil && r.Type == way && r.Action != "ACCEPT" && !hasSelector
}

// skipCatchAlls sends the SDN's traffic through a copy of the node's rules that lacks the catch-all
// rules, if there are any. It is accepted at the end of that chain, as it is before a policy.
func (b *builder) skipCatchAlls(host *Chain, p passage) {
	var jumps, c Chain
	name := "PVEFW-SDN" + ending[p.way]
	b.openings(&jumps, follow(name), p.way, func(o Opening) bool { return o.SkipsCatchAll })
	if len(jumps) == 0 {
		return
	}
	hasCatchAll := false
	add := func(p passage, doc *fw.Document, rules ...fw.Rule) {
		kept := slices.DeleteFunc(slices.Clone(rules), func(r fw.Rule) bool { return isCatchAll(r, p.way) })
		hasCatchAll = hasCatchAll || len(kept) < len(rules)
		b.rules(&c, p, doc, kept)
	}
	inGroup := p
	inGroup.only = anyInterface
	for _, doc := range []*fw.Document{b.in.Host, b.in.Cluster} {
		for _, r := range rulesOf(doc) {
			if definer := b.definerOfGroup(r); definer != nil && r.Iface == "" { // guests share the group's own chain
				g, _ := definer.Group(r.Action)
				add(inGroup, definer, g.Rules...)
			} else {
				add(p, doc, r)
			}
		}
	}
	if hasCatchAll {
		c.add(p.accept)
		b.chains[name], *host = c, append(*host, jumps...)
	}
}

// definerOfGroup returns the document that defines the group which a rule calls, or nil.
func (b *builder) definerOfGroup(r fw.Rule) *fw.Document {
	switch {
	case r.Type != "group" || !r.Enabled || r.Invalid != nil:
		return nil
	case defines(b.in.Cluster, r.Action):
		return b.in.Cluster
	case defines(b.in.Vanished, r.Action):
		return b.in.Vanished
	}
	return nil
}
