package plan

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"

	"etcpve/agents/network/links/dhcp"
	"etcpve/agents/network/links/option"
	"etcpve/agents/network/links/spec"
)

// A lease is an address that DHCP gave to another link.
type lease struct {
	from    string
	address netip.Addr
}

// identity returns the part of an address by which the kernel tells it from others.
func identity(a spec.Address) spec.Address { return spec.Address{Prefix: a.Prefix, Peer: a.Peer} }

func has(l *spec.Link, a spec.Address) bool { return slices.ContainsFunc(orNone(l).Addresses, a.Same) }

// addressHolders returns a link that has each address now and is not to keep it.
func (p *planner) addressHolders() map[spec.Address]string {
	holders := map[spec.Address]string{}
	for name, l := range p.Kernel.Links {
		for _, a := range l.Addresses {
			managed := p.old[name] != nil || p.want[name] != nil && !p.AddsOn
			if key := identity(a); managed && !has(p.want[name], a) && (holders[key] == "" || name < holders[key]) {
				holders[key] = name
			}
		}
	}
	return holders
}

// isForeign reports whether neither the configuration nor the kernel gave a link an address.
func (p *planner) isForeign(link string, a spec.Address) bool {
	return !has(p.old[link], a) && !has(p.want[link], a) && !a.Prefix.Addr().IsLinkLocalUnicast() && !a.Prefix.Addr().IsLoopback()
}

// usedDHCP reports whether a link's addresses of a family that nobody configured are leases.
func (p *planner) usedDHCP(link string, family spec.Family) bool {
	return p.DHCP[dhcp.Client{Link: link, Family: family}] || slices.Contains(orNone(p.old[link]).DHCP, family)
}

func (p *planner) wantsDHCP(link string, family spec.Family) bool {
	return slices.Contains(orNone(p.want[link]).DHCP, family)
}

// findHeirs finds the links whose addresses move to another link, and carries their leases, and the
// addresses and routes that were added by hand, along.
func (p *planner) findHeirs() {
	p.heirs, p.leases, p.moved = map[string]string{}, map[dhcp.Client]lease{}, map[CarriedAddress]bool{}
	holders := p.addressHolders()
	for _, name := range p.order {
		for _, a := range p.want[name].Addresses {
			if from := holders[identity(a)]; from != "" && !p.frozen[from] && p.claimed(from, func(l *spec.Link) bool { return has(l, a) }) == "" {
				p.heirs[from] = cmp.Or(p.heirs[from], name)
				p.moved[CarriedAddress{Link: name, From: from, Address: identity(a)}] = true
			}
		}
		for _, family := range p.want[name].DHCP {
			p.findLease(name, family)
		}
	}
	for _, c := range p.Record.Carried.Addresses { // of an interrupted plan
		if client := (dhcp.Client{Link: c.Link, Family: c.Family()}); c.From != c.Link && p.wantsDHCP(c.Link, c.Family()) && p.leases[client].from == "" {
			p.leases[client] = lease{c.From, c.Prefix.Addr()}
		}
	}
	for _, from := range sortedKeys(p.heirs) {
		if p.doomed[from] || p.want[from] != nil && p.isPort(p.want[from]) || p.usedDHCP(from, 4) && !p.wantsDHCP(from, 4) {
			p.carryAll(from, p.heirs[from])
		}
	}
}

// findLease looks for the lease of a new DHCP client on another link with the same NIC.
func (p *planner) findLease(name string, family spec.Family) {
	if p.DHCP[dhcp.Client{Link: name, Family: family}] {
		return
	}
	nics := lowest(name, p.ports)
	for _, from := range sortedKeys(p.Kernel.Links) {
		if from == name || p.frozen[from] || !p.usedDHCP(from, family) || p.wantsDHCP(from, family) ||
			!slices.ContainsFunc(lowest(from, p.members), func(nic string) bool { return slices.Contains(nics, nic) }) {
			continue
		}
		for _, a := range p.Kernel.Links[from].Addresses {
			if a.Family() == family && p.isForeign(from, a) {
				p.heirs[from], p.leases[dhcp.Client{Link: name, Family: family}] = name, lease{from, a.Prefix.Addr()}
				p.carryAddress(a, from, name)
				return
			}
		}
	}
}

// lowest returns a link and all its ports, theirs included.
func lowest(name string, ports map[string][]string) []string {
	all := []string{name}
	for n := 0; n < len(all); n++ {
		for _, port := range ports[all[n]] {
			if !slices.Contains(all, port) {
				all = append(all, port)
			}
		}
	}
	return all
}

// carryAll carries what somebody else added to a link over to its heir.
func (p *planner) carryAll(from, heir string) {
	for _, a := range p.Kernel.Links[from].Addresses {
		isLease := p.usedDHCP(from, a.Family()) && (a.Lifetime > 0 || a.Family() == 4)
		if p.isForeign(from, a) && !isLease && !p.isWanted(a) && p.claimed(from, func(l *spec.Link) bool { return has(l, a) }) == "" {
			p.carryAddress(a, from, heir)
		}
	}
	for _, r := range p.Kernel.Routes {
		if r.Link == from {
			p.carryRoute(r, heir)
		}
	}
}

// isWanted reports whether the configuration has an address on any link.
func (p *planner) isWanted(a spec.Address) bool {
	if p.wanted == nil {
		p.wanted = map[netip.Addr]bool{}
		for _, l := range p.want {
			for _, a := range l.Addresses {
				p.wanted[a.Prefix.Addr()] = true
			}
		}
	}
	return p.wanted[a.Prefix.Addr()]
}

func (p *planner) carryAddress(a spec.Address, from, to string) {
	carried := &p.Intent.Carried.Addresses
	if from != to {
		a.Label = ""
	}
	if !p.isWanted(a) && !slices.ContainsFunc(*carried, func(c CarriedAddress) bool { return c.Link == to && c.Same(a) }) {
		*carried = append(*carried, CarriedAddress{to, from, a})
	}
}

// needsProbe reports whether a link has to ask the network before it takes an address.
func (p *planner) needsProbe(l *spec.Link, a spec.Address) bool {
	return p.Probed[a.Prefix.Addr()] && l.Settings["dad-attempts"] != "0" && l.Kind != spec.Dummy && l.Name != "lo"
}

// cardsBelow returns the cards on which a link is built, or the link itself if it is one.
func (p *planner) cardsBelow(name string, seen ...string) (cards []string) {
	l, lower := orNone(p.want[name]), p.ports[name]
	switch {
	case slices.Contains(seen, name) || !p.exists(name):
		return nil
	case l.Kind == spec.Existing:
		return []string{name}
	case l.Kind == spec.VLAN:
		lower = []string{l.Parent}
	case l.Kind == spec.OVSInternal:
		lower = []string{l.Switch()}
	}
	for _, next := range lower {
		cards = append(cards, p.cardsBelow(next, append(seen, name)...)...)
	}
	return cards
}

// addEarlyAddresses adds the addresses of a link that may have no ports yet, and so cannot probe. It
// stops at the first that needs a probe, because the order decides which is the primary address.
func (p *planner) addEarlyAddresses(l *spec.Link) {
	n := slices.IndexFunc(l.Addresses, func(a spec.Address) bool { return p.needsProbe(l, a) })
	if n < 0 {
		n = len(l.Addresses)
	}
	p.addOwnAndCarried(l, l.Addresses[:n])
}

func (p *planner) addAddresses(l *spec.Link) { p.addOwnAndCarried(l, l.Addresses) }

func (p *planner) addOwnAndCarried(l *spec.Link, own []spec.Address) {
	if p.links[l.Name] == nil {
		return
	}
	for _, a := range own {
		p.addAddress(l, a, false)
	}
	for _, c := range p.Intent.Carried.Addresses {
		if c.Link == l.Name && !slices.ContainsFunc(p.links[l.Name].Addresses, c.Same) {
			p.addAddress(l, c.Address, true)
			p.moved[CarriedAddress{Link: c.Link, From: c.From, Address: identity(c.Address)}] = true
		}
	}
}

func (p *planner) addAddress(l *spec.Link, a spec.Address, optional bool) {
	have := p.links[l.Name]
	n := slices.IndexFunc(have.Addresses, func(b spec.Address) bool {
		return a.Same(b) || a.Family() == 6 && a.Prefix.Addr() == b.Prefix.Addr() // IPv6 has an address once, with one length
	})
	if n >= 0 && !have.Addresses[n].Same(a) {
		p.deleteAddress(l.Name, have.Addresses[n])
	} else if n >= 0 && have.Addresses[n].Lifetime == 0 {
		return
	}
	step := Step{Link: l.Name, Action: AddAddress, Detail: a.Prefix.String(), Operands: Operands{Address: a, Optional: optional, Provides: hasAddresses(l.Name, a.Family())}}
	if !optional && p.needsProbe(l, a) {
		step.Probe, step.Cards = true, p.cardsBelow(l.Name)
	}
	if p.needsVRF(l) {
		if step.Needs = []Need{{l.Name, attached}}; have.Master != l.Master {
			return
		}
	}
	p.add(step)
	have.Addresses = append(slices.DeleteFunc(slices.Clone(have.Addresses), a.Same), a)
}

// needsOfRemoval returns what has to succeed before a link may lose an address or its gateway.
func (p *planner) needsOfRemoval(link string, family spec.Family) []Need {
	needs := []Need{hasAddresses(link, family), {link, attached}, {p.ovsBondOf(link), Exists}}
	if heir := p.heirs[link]; heir != "" {
		needs = append(needs, Need{heir, Exists}, hasAddresses(heir, family))
	}
	return needs
}

func (p *planner) deleteAddress(link string, a spec.Address) {
	have, heir := p.links[link], p.heirs[link]
	step := Step{Link: link, Action: DeleteAddress, Detail: a.Prefix.String(), Operands: Operands{Address: a, Needs: p.needsOfRemoval(link, a.Family())}}
	step.Interrupts = heir == "" || !p.moved[CarriedAddress{Link: heir, From: link, Address: identity(a)}]
	p.add(step)
	have.Addresses = slices.DeleteFunc(slices.Clone(have.Addresses), a.Same)
}

// deleteAddresses deletes the addresses that the owner no longer wants, those that moved, leases
// that nobody renews any more, and addresses on ports.
func (p *planner) deleteAddresses() {
	movedFrom := map[CarriedAddress]bool{}
	for m := range p.moved {
		if m.From != m.Link && p.links[m.Link] != nil {
			movedFrom[CarriedAddress{From: m.From, Address: m.Address}] = true
		}
	}
	for _, name := range slices.Concat(p.order, p.gone) {
		have, l := p.links[name], orNone(p.want[name])
		if have == nil || p.doomed[name] && p.want[name] == nil {
			continue
		}
		for _, a := range have.Addresses {
			carriedHere := slices.ContainsFunc(p.Intent.Carried.Addresses, func(c CarriedAddress) bool { return c.Link == name && c.Same(a) })
			if has(l, a) || carriedHere || p.claimed(name, func(other *spec.Link) bool { return has(other, a) }) != "" {
				continue
			}
			// A port of Open vSwitch's userspace datapath goes on configuring itself from router advertisements.
			useless := !p.AddsOn && p.isAttached(l) && (l.Master != "" || a.Lifetime == 0 || a.Family() == 4)
			if has(p.old[name], a) || movedFrom[CarriedAddress{From: name, Address: identity(a)}] ||
				p.isForeign(name, a) && (useless || p.endsDHCP(name, a.Family()) && (a.Family() == 4 || a.Prefix.Bits() == 128)) {
				p.deleteAddress(name, a)
			}
		}
	}
}

// isAttached reports whether a link is a port by now.
func (p *planner) isAttached(l *spec.Link) bool {
	if l == none || !p.isPort(l) {
		return false
	}
	return l.Master != "" && p.links[l.Name].Master == l.Master || p.switched[cmp.Or(p.ovsBondOf(l.Name), l.Name)] != nil
}

// endsDHCP reports whether the plan ends a link's use of DHCP.
func (p *planner) endsDHCP(name string, family spec.Family) bool {
	l := p.want[name]
	if !p.usedDHCP(name, family) || p.wantsDHCP(name, family) {
		return false
	}
	static := l != nil && p.old[name] == nil && slices.ContainsFunc(l.Addresses, func(a spec.Address) bool { return a.Family() == family })
	return slices.Contains(orNone(p.old[name]).DHCP, family) || !p.AddsOn && l != nil && (p.isPort(l) || static || p.heirs[name] != "")
}

func (p *planner) stopDHCP() {
	for _, name := range slices.Concat(p.order, p.gone) {
		for _, family := range []spec.Family{4, 6} {
			ends := p.endsDHCP(name, family)
			if intent := p.Intent.Links[name]; ends && !slices.Contains(intent.DHCP, family) { // so that its lease is known as one after the client has gone
				p.Intent.Links[name] = spec.Merge(&spec.Link{DHCP: []spec.Family{family}}, intent)
			}
			if p.DHCP[dhcp.Client{Link: name, Family: family}] && (ends || p.doomed[name]) {
				p.add(Step{Link: name, Action: StopDHCP, Detail: fmt.Sprint("for IPv", family), Operands: Operands{Family: family}})
			}
		}
	}
}

func (p *planner) startDHCP(l *spec.Link) {
	for _, family := range l.DHCP {
		client := dhcp.Client{Link: l.Name, Family: family}
		if l.Down || p.DHCP[client] && p.links[l.Name].Index != 0 {
			continue
		}
		if family == 4 {
			p.makeWayForLease()
		}
		lease := p.leases[client]
		p.add(Step{Link: l.Name, Action: StartDHCP, Detail: fmt.Sprint("for IPv", family), Operands: Operands{Family: family, Metric: l.Metric, Value: lease.from, IP: lease.address}})
	}
}

// announce tells the neighbours about addresses that moved to a link with another MAC address.
func (p *planner) announce() {
	var steps []Step
	for m := range p.moved {
		from, to := p.Kernel.Links[m.From], p.links[m.Link]
		if from == nil || to == nil || from.Settings[option.MAC] == to.Settings[option.MAC] || m.From == m.Link {
			continue
		}
		if now := p.links[m.From]; now == nil || !slices.ContainsFunc(now.Addresses, m.Same) {
			steps = append(steps, Step{Link: m.Link, Action: Announce, Detail: m.Prefix.Addr().String(),
				Operands: Operands{IP: m.Prefix.Addr(), Optional: true, Needs: []Need{hasAddresses(m.Link, m.Family()), {m.From, attached}}}})
		}
	}
	slices.SortFunc(steps, func(a, b Step) int { return cmp.Compare(a.String(), b.String()) })
	p.Steps = append(p.Steps, steps...)
}
