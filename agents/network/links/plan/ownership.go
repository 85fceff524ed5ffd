package plan

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"etcpve/agents/network/bridgeport"
	"etcpve/agents/network/links/option"
	"etcpve/agents/network/links/ovs"
	"etcpve/agents/network/links/spec"
)

// selectLinks decides which links the plan changes, and in which order.
func (p *planner) selectLinks() {
	rename := p.altNames()
	p.old, p.want, p.frozen = map[string]*spec.Link{}, map[string]*spec.Link{}, map[string]bool{}
	for name, port := range p.switched { // of an earlier boot
		if port.Owner == p.Owner && port.Applied != nil {
			p.old[name] = &spec.Link{Name: name, Kind: port.Kind, OVS: port.Applied}
		}
	}
	maps.Copy(p.old, renamed(p.Record.Links, rename))
	maps.Copy(p.want, renamed(p.Desired.Links, rename))
	if p.AddsOn {
		p.borrowExisting()
		p.keepBridgesInUse()
	} else if p.Final == nil {
		p.keepBareBridgesInUse()
	}
	p.ports = spec.Ports(p.want)
	oldPorts := spec.Ports(p.old)
	for _, name := range sortedKeys(p.Desired.Invalid) {
		p.freezeWithPorts(cmp.Or(rename[name], name), oldPorts)
		p.problemf(name, "%s", p.Desired.Invalid[name])
	}
	for _, name := range sortedKeys(p.Skipped) {
		p.freezeWithUppers(cmp.Or(rename[name], name), p.Skipped[name])
	}
	for _, name := range sortedKeys(p.want) {
		if problem := p.obstacle(p.want[name]); problem.Message != "" && !p.frozen[name] {
			p.freezeWithPorts(name, oldPorts)
			p.Problems = append(p.Problems, problem)
		}
	}
	for _, name := range sortedKeys(p.old) {
		if p.old[name].OVS != nil && p.OVS.Unavailable != "" && !p.OVS.Missing {
			p.frozen[name] = true
		}
	}
	p.freezeStranded()
	maps.DeleteFunc(p.want, func(name string, _ *spec.Link) bool { return p.frozen[name] })
	for _, name := range sortedKeys(p.old) {
		if p.want[name] == nil && !p.frozen[name] {
			p.gone = append(p.gone, name)
		}
	}
	p.sortLinks()
}

// altNames returns the real name for each altname.
func (p *planner) altNames() map[string]string {
	names := map[string]string{}
	for name, l := range p.links {
		for _, alt := range l.AltNames {
			names[alt] = name
		}
	}
	return names
}

func renamed(links map[string]*spec.Link, names map[string]string) map[string]*spec.Link {
	for alt := range names {
		if links[alt] != nil {
			return spec.Rename(links, func(name string) string { return cmp.Or(names[name], name) })
		}
	}
	return links
}

// borrowExisting makes links that exist, and that the configuration only names, somebody else's.
func (p *planner) borrowExisting() {
	for name, l := range p.want {
		if l.Implied && p.links[name] != nil && orNone(p.old[name]).Kind == spec.Existing {
			l = l.Clone()
			for _, derived := range []string{option.STP, option.ForwardDelay, option.VLANID, option.VLANProtocol} {
				delete(l.Settings, derived)
			}
			l.Kind, l.Parent = spec.Existing, ""
			p.want[name] = l
		}
	}
}

// keepBridgesInUse goes on wanting a bridge that guests use, with the links that connect it.
func (p *planner) keepBridgesInUse() {
	oldPorts := spec.Ports(p.old)
	var keep func(name string)
	keep = func(name string) {
		l := p.old[name]
		if l == nil || p.want[name] != nil {
			return
		}
		p.want[name] = l
		for _, other := range []string{l.Parent, l.Master, l.Switch()} {
			keep(other)
		}
		if l.Kind != spec.VRF {
			for _, port := range oldPorts[name] {
				keep(port)
			}
		}
	}
	for _, name := range sortedKeys(p.old) {
		if guests := p.guestsOf(name); p.Desired.Links[name] == nil && p.old[name].Kind.IsBridge() && len(guests) > 0 {
			keep(name)
			p.reportKept(name, guests)
		}
	}
}

// keepBareBridgesInUse goes on wanting a bridge of the host that guests use. It loses its cards,
// addresses and commands, which the configuration may have given to another bridge.
func (p *planner) keepBareBridgesInUse() {
	for _, name := range sortedKeys(p.old) {
		old, guests := p.old[name], p.guestsOf(name)
		if p.want[name] == nil && old.Kind.IsBridge() && len(guests) > 0 && !p.handedOver(name) {
			bare := old.Clone()
			bare.Master, bare.Addresses, bare.DHCP, bare.Routes, bare.NoRoutes, bare.Commands = "", nil, nil, nil, nil, nil
			maps.DeleteFunc(bare.Settings, func(name, value string) bool { return name == option.MTU && value == option.Auto })
			p.want[name] = bare
			p.reportKept(name, guests)
		}
	}
}

func (p *planner) reportKept(bridge string, guests []string) {
	p.Problems = append(p.Problems, Problem{Link: bridge, Kept: true, Message: "is kept until no guest uses it: it has the ports " + strings.Join(guests, ", ")})
}

// guestsOf returns the ports of a bridge that lead to guests.
func (p *planner) guestsOf(bridge string) []string {
	return slices.DeleteFunc(slices.Clone(p.members[bridge]), func(port string) bool {
		return !bridgeport.IsGuestPort(port) || p.links[port] == nil || p.old[port] != nil || orNone(p.want[port]).Master != ""
	})
}

// claimed returns the other owner that has a link in its record with the wanted property.
func (p *planner) claimed(name string, has func(*spec.Link) bool) string {
	for owner, record := range p.Others {
		if l := record.Links[name]; l != nil && has(l) {
			return owner
		}
	}
	return ""
}

func anyLink(*spec.Link) bool { return true }

// obstacle returns why a link cannot be configured at all.
func (p *planner) obstacle(l *spec.Link) Problem {
	problem, old := Problem{Link: l.Name}, orNone(p.old[l.Name])
	creator := p.claimed(l.Name, func(o *spec.Link) bool { return o.Kind != spec.Existing && !o.Implied })
	user := p.claimed(l.Name, func(o *spec.Link) bool {
		return o.Master+o.Switch() != "" && o.Master+o.Switch() != l.Master+l.Switch()
	})
	kind := p.kindOf(l.Name)
	switch {
	case p.Refused[l.Name].Message != "":
		return p.Refused[l.Name]
	case l.OVS != nil && p.OVS.Unavailable != "":
		if problem.Message = p.OVS.Unavailable; p.OVS.Missing {
			problem.Package = ovs.Package
		}
	case l.Kind != spec.Existing && !l.Implied && old.Kind == spec.Existing && creator != "":
		problem.Message = fmt.Sprintf("the %s configuration already has an interface with this name", creator)
	case l.Master+l.Switch() != "" && old.Master+old.Switch() == "" && user != "":
		problem.Message = fmt.Sprintf("the %s configuration already uses it as a port", user)
	case l.Kind == spec.Existing || !p.exists(l.Name) || kind == l.Kind:
	case kind.IsVirtual() && old.Kind != spec.Existing, kind.IsBridge() && l.Kind.IsBridge() && !p.AddsOn:
	default:
		problem.Message = fmt.Sprintf("cannot be created as %s, because an interface of type %s has this name", l.Kind, cmp.Or(kind, "NIC"))
	}
	return problem
}

func (p *planner) freezeWithPorts(name string, oldPorts map[string][]string) {
	if p.frozen[name] {
		return
	}
	p.frozen[name] = true
	for _, l := range []*spec.Link{orNone(p.want[name]), orNone(p.old[name])} {
		if l.Kind == spec.Veth {
			p.freezeWithPorts(l.Parent, oldPorts)
		}
	}
	if orNone(p.want[name]).Kind == spec.VRF { // its bridges work without it
		return
	}
	for _, port := range slices.Concat(p.ports[name], oldPorts[name]) {
		p.freezeWithPorts(port, oldPorts)
	}
}

// freezeWithUppers also leaves alone what stands on a link, which would compete for its address.
func (p *planner) freezeWithUppers(name, reason string) {
	l := p.want[name]
	if p.frozen[name] {
		return
	}
	if p.frozen[name] = true; l == nil {
		return
	}
	p.problemf(name, "%s", reason)
	for _, upper := range sortedKeys(p.want) {
		if u := p.want[upper]; u.Kind != spec.VRF && slices.Contains(p.ports[upper], name) {
			p.freezeWithUppers(upper, fmt.Sprintf("is left as it is because of its port %s: %s", name, reason))
		}
	}
}

// freezeStranded keeps an address or a route from moving to a link none of whose NICs can be used.
func (p *planner) freezeStranded() {
	var holders map[spec.Address]string
	for _, name := range sortedKeys(p.want) {
		l := p.want[name]
		if p.frozen[name] || len(l.Addresses) == 0 || !p.stranded(l, 0) {
			continue
		}
		if holders == nil {
			holders = p.addressHolders()
		}
		keep := func(what any, holder string) {
			if holder != "" && holder != name && !p.frozen[name] {
				p.freezeWithPorts(name, nil)
				p.freezeWithPorts(holder, spec.Ports(p.old))
				p.problemf(name, "%s stays on %s, because no NIC below %s can be used", what, holder, name)
			}
		}
		for _, a := range l.Addresses {
			keep(a.Prefix, holders[identity(a)])
		}
		for _, r := range l.Routes {
			if existing := p.routes[r.Key()]; len(existing) > 0 && r.VRF == "" {
				keep("the route to "+r.To.String(), existing[0].Link)
			}
		}
	}
}

func (p *planner) stranded(l *spec.Link, depth int) bool {
	lower := p.ports[l.Name]
	switch {
	case depth > 16, l.Kind == spec.Existing:
		return p.links[l.Name] == nil || p.frozen[l.Name]
	case p.frozen[l.Name]:
		return !p.exists(l.Name)
	case l.Kind == spec.VLAN:
		lower = []string{l.Parent}
	}
	return len(lower) > 0 && !slices.ContainsFunc(lower, func(name string) bool {
		return p.want[name] == nil || !p.stranded(p.want[name], depth+1)
	})
}

// sortLinks puts each wanted link after those that have to exist before it.
func (p *planner) sortLinks() {
	seen := map[string]bool{}
	var visit func(name string)
	visit = func(name string) {
		l := p.want[name]
		if l == nil || seen[name] {
			return
		}
		seen[name] = true
		if orNone(p.want[l.Master]).Kind == spec.VRF {
			visit(l.Master)
		}
		if l.Kind.IsOVS() {
			visit(l.Switch())
		}
		if l.Kind != spec.Veth {
			visit(l.Parent)
		}
		if l.Kind != spec.VRF && l.Kind != spec.OVSBridge {
			for _, port := range p.ports[name] {
				visit(port)
			}
		}
		p.order = append(p.order, name)
	}
	for _, name := range spec.InOrder(p.want) {
		visit(name)
	}
}

// findDoomed finds the links to delete: those that are no longer wanted, and those that differ in
// something that the kernel cannot change.
func (p *planner) findDoomed() {
	p.doomed = map[string]bool{}
	var doom func(name string)
	doom = func(name string) {
		if p.doomed[name] || !p.exists(name) {
			return
		}
		p.doomed[name] = true
		for _, child := range p.children[name] {
			doom(child)
		}
		if p.kindOf(name) == spec.Veth {
			doom(p.links[name].Parent)
		}
	}
	for _, name := range p.gone {
		if p.old[name].Kind != spec.Existing && p.kindOf(name).IsVirtual() && !p.handedOver(name) {
			doom(name)
		}
	}
	for _, name := range p.order {
		if l := p.want[name]; l.Kind != spec.Existing && p.exists(name) && !p.fits(l) {
			doom(name)
		}
	}
}

// handedOver reports whether another owner's configuration would create a link, too.
func (p *planner) handedOver(name string) bool {
	return p.claimed(name, func(l *spec.Link) bool { return l.Kind != spec.Existing || l.Implied && p.old[name].Implied }) != ""
}

// fits reports whether an existing link can become l without being created again.
func (p *planner) fits(l *spec.Link) bool {
	if l.Kind.IsOVS() {
		return p.switched[l.Name] != nil && p.switched[l.Name].Fits(l)
	}
	have := p.links[l.Name]
	if have == nil || have.Kind != l.Kind || have.Parent != l.Parent {
		return false
	}
	for _, o := range option.In(option.Scope(l.Kind)) {
		if value := cmp.Or(l.Settings[o.Name], o.Default); o.Change == option.Recreate && value != option.Auto && value != have.Settings[o.Name] {
			return false
		}
	}
	if l.Kind != spec.VXLAN {
		return true
	}
	overIPv6 := func(settings map[string]string, remotes any) bool {
		return strings.Contains(fmt.Sprint(settings[option.VXLANLocal], settings[option.VXLANGroup], remotes), ":")
	}
	lostLocal := l.Settings[option.VXLANLocal] == "" && have.Settings[option.VXLANLocal] != "" && orNone(p.old[l.Name]).Settings[option.VXLANLocal] != ""
	return !lostLocal && overIPv6(l.Settings, l.Remotes) == overIPv6(have.Settings, have.Remotes)
}
