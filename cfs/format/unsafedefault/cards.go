package unsafedefault

import (
	"fmt"
	"slices"
	"strings"

	"etcpve/cfs/format/cardfilter"
	"etcpve/cfs/format/firewall"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/inherited"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/format/shellwords"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout"
)

var unfilteredCards = Default{
	Kind: inherited.UnfilteredCard, Find: findCardsWithoutFlag, Always: true,
	Summary: "Network cards say neither firewall=1 nor firewall=0, so the rules of their guest's firewall do not apply to them",
}

var unfilteredTags = Default{
	Kind: inherited.UnfilteredTags, Find: findFilteredBridges,
	Summary: "Frames with a VLAN tag bypass the firewall of network cards or VNets",
}

var unrestrictedCards = Default{
	Kind: inherited.UnrestrictedCard, Find: findUserModeCards,
	Summary: "Network cards without a bridge reach the node and its networks, although their guest's firewall blocks outgoing traffic",
}

// A card belongs to a guest whose firewall is in force.
type card struct {
	guest.Net
	owner  layout.Guest
	policy cardfilter.Policy
}

func (c card) name() string { return inherited.OfGuest(c.owner.VMID, c.Key) }

// settledBy returns the place of an object that only 'etcpve settle' gives the safe default.
func settledBy(kind inherited.Kind, object, file string) Place {
	return Place{Object: object, File: file, Remedy: fmt.Sprintf("etcpve settle %s %s", kind, object)}
}

// cardsBehindFirewalls returns the cards of the guests whose firewall is in force, as of their next start.
func cardsBehindFirewalls(v *view.View) (cards []card, err error) {
	guests, err := v.Guests()
	if err != nil {
		return nil, err
	}
	for _, g := range guests {
		policy, err := cardfilter.Read(v, g.VMID)
		if err != nil {
			return nil, err
		}
		if !policy.InForce {
			continue
		}
		g, config, err := readGuest(v, g)
		if err != nil {
			return nil, err
		}
		for _, n := range guest.Nets(g.Kind, config.NextStart()) {
			cards = append(cards, card{n, g, policy})
		}
	}
	return cards, nil
}

func findCardsWithoutFlag(v *view.View) (places []Place, err error) {
	cards, err := cardsBehindFirewalls(v)
	for _, c := range cards {
		if c.Options["firewall"] != "" {
			continue
		}
		remedy := fmt.Sprintf("%s set %d --%s %s", toolOf(c.owner), c.owner.VMID, c.Key, shellwords.Quote(c.String()+",firewall=1"))
		places = append(places, Place{Object: c.name(), File: c.owner.Path(), Remedy: remedy})
	}
	return places, err
}

func findUserModeCards(v *view.View) (places []Place, err error) {
	cards, err := cardsBehindFirewalls(v)
	for _, c := range cards {
		if c.policy.BlocksOutgoing && cardfilter.IsUserMode(c.Net) && !cardfilter.IsExempt(c.Net) {
			places = append(places, settledBy(inherited.UnrestrictedCard, c.name(), c.owner.Path()))
		}
	}
	return places, err
}

// findFilteredBridges returns the cards and the VNets whose packets are filtered. Each of them can
// get tagged frames: even a bridge without VLANs passes them on, and guests take VLAN 0 for no tag.
func findFilteredBridges(v *view.View) (places []Place, err error) {
	cards, err := cardsBehindFirewalls(v)
	if err != nil {
		return nil, err
	}
	for _, c := range cards {
		if c.Bridge != "" && schema.IsTrue(c.Options["firewall"], false) {
			places = append(places, settledBy(inherited.UnfilteredTags, c.name(), c.owner.Path()))
		}
	}
	vnets, err := findFilteredVNets(v)
	return slices.Concat(places, vnets), err
}

func findFilteredVNets(v *view.View) (places []Place, err error) {
	cluster, err := cardfilter.ReadRules(v, firewall.Cluster, layout.ClusterFirewall)
	if err != nil {
		return nil, err
	}
	names, err := v.List("sdn/firewall")
	if err != nil {
		return nil, err
	}
	for _, name := range names {
		path := "sdn/firewall/" + name
		if _, isRuleFile := firewall.ScopeOf(path); !isRuleFile {
			continue
		}
		rules, err := cardfilter.ReadRules(v, firewall.VNet, path)
		if err != nil {
			return nil, err
		}
		if cardfilter.Of(cluster, rules).InForce {
			places = append(places, settledBy(inherited.UnfilteredTags, inherited.OfVNet(strings.TrimSuffix(name, ".fw")), path))
		}
	}
	return places, nil
}
