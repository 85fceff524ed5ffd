package firewall

import (
	"fmt"
	"maps"
	"slices"

	"etcpve/agents/kit/packetmark"
	"etcpve/cfs/format/inherited"
)

// The kernel shows frames with a VLAN tag to iptables either on all bridges or on none. So that only
// the NICs and VNets that ask for it notice the switch, ebtables marks the tagged frames that are not
// for the node, and iptables lets those of all other bridges pass, untracked, before any other rule.
//
// No setting makes the kernel look behind a second tag, so such frames are dropped at filtered ports.
// They are marked when they arrive, because a VLAN-aware bridge may remove the outer tag.

const (
	chainTagged     = "PVEFW-TAGGED"
	chainTaggedNICs = "PVEFW-TAGGED-FWBR"
	chainUnreadable = "PVEFW-UNREADABLE"
)

// The frame types of IEEE 802.1Q and 802.1ad, as /etc/ethertypes names them.
const (
	customerTag frameType = "802_1Q"
	serviceTag  frameType = "S-TAG"
)

// TagSettings returns the kernel's settings that show tagged frames to iptables, with the value "1" or "0".
// The second lets rules go on naming a VLAN interface of the node, such as vmbr0.10.
func TagSettings(value string) []Setting {
	return []Setting{{"net/bridge/bridge-nf-filter-vlan-tagged", value}, {"net/bridge/bridge-nf-pass-vlan-input-dev", value}}
}

// A tagScope says where tagged frames are filtered.
type tagScope struct {
	bridges []string // of NICs
	vnets   []string
	ports   []string // of the NICs on either
}

func (s tagScope) isEmpty() bool { return len(s.bridges)+len(s.vnets) == 0 }

func (in *Input) usesEbtables() bool { return option(in.Cluster, "ebtables", "1") != "0" }

// filtersTags reports whether the tagged frames of a NIC pass its guest's rules.
func (in *Input) filtersTags(g Guest, n NIC) bool {
	return g.filtered() && n.Firewall && !n.HasNoBridge && !in.Inherited.Has(inherited.UnfilteredTags, inherited.OfGuest(g.VMID, n.Key()))
}

func (in *Input) tagScope() (s tagScope) {
	if !in.usesEbtables() {
		return s
	}
	for _, v := range in.filteredVNets() {
		if !in.Inherited.Has(inherited.UnfilteredTags, inherited.OfVNet(v.Name)) {
			s.vnets = append(s.vnets, v.Name)
		}
	}
	for _, g := range in.Guests {
		for _, n := range g.NICs {
			hasOwnRules := in.filtersTags(g, n)
			if len(g.Port(n)) > longestInterface || !hasOwnRules && !slices.Contains(s.vnets, n.Bridge) {
				continue
			}
			s.ports = append(s.ports, g.Port(n))
			if hasOwnRules {
				s.bridges = append(s.bridges, g.Bridge(n))
			}
		}
	}
	return s
}

// DropsTaggedFrames reports whether the node drops the tagged frames that it should filter, because filtering
// them would cut off one of its own interfaces.
func (in *Input) DropsTaggedFrames() bool {
	return len(in.Node.VLANsWithOwnMAC) > 0 && !in.tagScope().isEmpty()
}

// dropTags extends a complete rule set so that it drops all tagged frames of a scope.
func (r *Ruleset) dropTags(s tagScope) {
	at := slices.IndexFunc(r.Tables, func(t Table) bool { return t.Family == Bridge })
	r.Tables[at].prepend("PVEFW-FORWARD", s.frameChains(), rule(jump(chainUnreadable), frameMark(packetmark.Unreadable)))
	r.markFrames(Chain{rule(markFrame(packetmark.Unreadable), customerTag), rule(markFrame(packetmark.Unreadable), serviceTag)})
}

// filterTags extends a complete rule set to the tagged frames of a scope.
func (r *Ruleset) filterTags(s tagScope) {
	for i, t := range r.Tables {
		switch {
		case t.Family == Bridge:
			r.Tables[i].prepend("PVEFW-FORWARD", s.frameChains(), rule(jump(chainUnreadable), frameMark(packetmark.Unreadable)),
				rule(markFrame(packetmark.Tagged), customerTag), rule(markFrame(packetmark.Tagged), serviceTag)) // the bridge may have added the tag
		case t.Name == "raw":
			exempt := Chain{rule(Target{Name: "CT", Options: "--notrack"}, linkType("unicast")), rule(accept)} // the node gets broadcasts too
			chains := s.exemptions(exempt, func(name string) Condition { return inInterface(name) })
			r.Tables[i].prepend("PVEFW-PREROUTING", chains, rule(jump(chainTagged), markedOnBridge(packetmark.Tagged)))
		default:
			chains := s.exemptions(Chain{rule(accept)}, func(name string) Condition { return outInterface(name) })
			r.Tables[i].prepend("PVEFW-FORWARD", chains, rule(jump(chainTagged), markedOnBridge(packetmark.Tagged), bridged{}))
		}
	}
	r.markFrames(Chain{
		rule(markFrame(packetmark.Unreadable), serviceTag),
		rule(markFrame(packetmark.Unreadable), customerTag, behindTag("8100")),
		rule(markFrame(packetmark.Unreadable), customerTag, behindTag("88A8")),
		rule(giveWay, frameForNode{}),
		rule(markFrame(packetmark.Tagged), customerTag),
		rule(markFrame(packetmark.Tagged), serviceTag),
	})
	r.Kernel = append(r.Kernel, TagSettings("1")...)
}

// prepend puts rules at the beginning of a chain, and adds the chains that they lead to.
func (t *Table) prepend(name string, called map[string]Chain, rules ...Rule) {
	maps.Copy(called, t.Chains)
	called[name] = slices.Concat(rules, t.Chains[name])
	t.Chains = called
}

// exemptions returns the chains that treat packets with the rules exempt, unless their bridge is in the scope.
func (s tagScope) exemptions(exempt Chain, on func(name string) Condition) map[string]Chain {
	all, nics := Chain{rule(follow(chainTaggedNICs), on("fwbr+"))}, Chain{}
	for _, name := range s.bridges {
		nics.add(giveWay, on(name))
	}
	for _, name := range s.vnets {
		all.add(giveWay, on(name))
		all.add(giveWay, on(name+".+"))
	}
	return map[string]Chain{chainTagged: append(all, exempt...), chainTaggedNICs: append(nics, exempt...)}
}

func (s tagScope) frameChains() map[string]Chain {
	var c Chain
	for _, port := range s.ports {
		c.add(drop, frameIn(port))
		c.add(drop, frameOut(port))
	}
	c.add(giveWay)
	return map[string]Chain{chainUnreadable: c}
}

// markFrames applies rules to the frames that arrive at any bridge, after it has cleared the marks of an earlier bridge.
func (r *Ruleset) markFrames(rules Chain) {
	unmark := Target{Name: "mark", Options: fmt.Sprintf("--mark-and %#x --mark-target CONTINUE", ^uint32(packetmark.Tagged|packetmark.Unreadable))}
	chain := slices.Concat(Chain{rule(unmark)}, rules, Chain{rule(giveWay)})
	r.Tables = append(r.Tables, Table{Family: Bridge, Name: "nat", Chains: map[string]Chain{"PVEFW-PREROUTING": chain}})
}

func markFrame(bit uint32) Target {
	return Target{Name: "mark", Options: fmt.Sprintf("--mark-or %#x --mark-target CONTINUE", bit)}
}

// A tagCondition is one that only tagged frames meet. The simulator's packets have no tag.
type tagCondition string

func (c tagCondition) String() string             { return string(c) }
func (tagCondition) Holds(*Packet, *Ruleset) bool { return false }

// behindTag holds for the frame type that follows the first tag, in hexadecimal.
func behindTag(kind string) Condition { return tagCondition("--vlan-encap " + kind) }

func frameMark(bit uint32) Condition { return tagCondition(fmt.Sprintf("--mark %#x/%#[1]x", bit)) }

// markedOnBridge holds for a packet with a mark that its present bridge has set.
func markedOnBridge(bit uint32) Condition {
	return tagCondition(fmt.Sprintf("-m mark --mark %#x/%#[1]x -m physdev --physdev-is-in", bit))
}
