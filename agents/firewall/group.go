package firewall

import fw "etcpve/cfs/format/firewall"

// ending of a chain's name for each direction of rules.
var ending = map[string]string{"in": "-IN", "out": "-OUT", "forward": "-FWD"}

// groupChain is the name of a group's chain for one direction.
func groupChain(name, way string) string {
	return "GROUP-" + name + ending[way]
}

// groups builds the chains of the groups. A group does not know who asks, so it
// says by a mark that it accepts a packet.
func (b *builder) groups() {
	b.groupsOf(b.in.Vanished) // first, so that a group which exists again replaces its last definition
	b.groupsOf(b.in.Cluster)
}

func (b *builder) groupsOf(doc *fw.Document) {
	if doc == nil {
		return
	}
	for _, g := range doc.Groups {
		if last, _ := doc.Group(g.Name); last.Line != g.Line {
			continue
		}
		for _, way := range []string{"in", "out", "forward"} {
			p := passage{
				chain: groupChain(g.Name, way), way: way, accept: follow(chainSetMark),
				scope: clusterScope(b.in), only: anyInterface,
			}
			c := Chain{rule(clearMark)}
			b.rules(&c, p, doc, g.Rules)
			b.chains[p.chain] = c
		}
	}
}

// callGroup appends a rule of type GROUP. What the group does not decide goes on
// to the next rule.
func (b *builder) callGroup(c *Chain, p passage, doc *fw.Document, r fw.Rule, conditions []Condition) {
	name := groupChain(r.Action, p.way)
	switch missing := (missingName{"group", r.Action}); {
	case defines(b.in.Cluster, r.Action):
	case defines(b.in.Vanished, r.Action):
		b.problems.add(doc, r.Line, r.Type, missing.Error()+keepsLastMeaning)
	case b.in.Inherited.SkipsRule(doc, r):
		b.problems.add(doc, r.Line, r.Type, missing.Error()+staysSkipped)
		return
	default: // it may have dropped any packet
		b.problems.add(doc, r.Line, r.Type, missing.Error()+"; packets that reach this rule are dropped")
		if p.management != nil {
			p.management(c)
		}
		c.add(drop, conditions...)
		return
	}
	c.add(jump(name), conditions...)
	c.add(p.marked, append(conditions[:len(conditions):len(conditions)], marked{})...)
}

func defines(cluster *fw.Document, group string) bool {
	if cluster == nil {
		return false
	}
	_, ok := cluster.Group(group)
	return ok
}
