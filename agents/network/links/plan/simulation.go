package plan

import (
	"maps"
	"slices"

	"etcpve/agents/network/links/kernel"
	"etcpve/agents/network/links/option"
	"etcpve/agents/network/links/ovs"
	"etcpve/agents/network/links/spec"
)

// A simulation is the state of the machine after the steps planned so far.
type simulation struct {
	links    map[string]*kernel.Link // their maps and slices are replaced, never changed
	switched map[string]*ovs.Port
	routes   map[spec.RouteKey][]spec.Route
	children map[string][]string // VLANs and VXLANs, by their device
	members  map[string][]string // observed ports, by their master
}

func (p *planner) simulate() {
	p.links = make(map[string]*kernel.Link, len(p.Kernel.Links))
	p.switched, p.routes = map[string]*ovs.Port{}, map[spec.RouteKey][]spec.Route{}
	p.children, p.members = map[string][]string{}, map[string][]string{}
	maps.Copy(p.switched, p.OVS.Ports)
	for _, name := range sortedKeys(p.Kernel.Links) {
		l := *p.Kernel.Links[name]
		if port := p.switched[name]; port != nil && port.Kind.IsOVS() {
			l.Kind = port.Kind
		}
		if l.Master != "" {
			p.members[l.Master] = append(p.members[l.Master], name)
		}
		p.insert(&l)
	}
	for _, name := range sortedKeys(p.switched) {
		port := p.switched[name]
		p.members[port.Bridge] = append(p.members[port.Bridge], name)
		p.members[name] = append(p.members[name], port.Members...)
	}
	delete(p.members, "")
	for _, r := range p.Kernel.Routes {
		p.routes[r.Key()] = append(p.routes[r.Key()], r)
	}
	c := p.Record.Carried
	p.Intent.Carried = Carried{slices.Clip(c.Guests), slices.Clip(c.Addresses), slices.Clip(c.Routes)}
}

func (p *planner) insert(l *kernel.Link) {
	p.links[l.Name] = l
	if l.Parent != "" && (l.Kind == spec.VLAN || l.Kind == spec.VXLAN) {
		p.children[l.Parent] = append(p.children[l.Parent], l.Name)
	}
}

// insertNew adds a link with the settings that the kernel gives a new one.
func (p *planner) insertNew(name string, kind spec.Kind, parent string) *kernel.Link {
	l := &kernel.Link{Name: name, Kind: kind, Parent: parent, Settings: map[string]string{}}
	maps.Copy(l.Settings, p.Kernel.Defaults)
	for _, o := range slices.Concat(option.In(option.General), option.In(option.Scope(kind))) {
		l.Settings[o.Name] = o.Default
	}
	p.insert(l)
	return l
}

func (p *planner) exists(name string) bool {
	return p.links[name] != nil || p.switched[name] != nil && !p.switched[name].Kind.HasDevice()
}

// kindOf returns the kind of a link that exists.
func (p *planner) kindOf(name string) spec.Kind {
	if port := p.switched[name]; port != nil && port.Kind.IsOVS() {
		return port.Kind
	}
	if l := p.links[name]; l != nil {
		return l.Kind
	}
	return spec.Existing
}

func setValue(l *kernel.Link, name, value string) {
	l.Settings = maps.Clone(l.Settings)
	l.Settings[name] = value
}

// vlansOn returns the VLAN interfaces on a link.
func (p *planner) vlansOn(name string) (vlans []*kernel.Link) {
	for _, child := range p.children[name] {
		if l := p.links[child]; l != nil && l.Kind == spec.VLAN && l.Parent == name && !slices.Contains(vlans, l) {
			vlans = append(vlans, l)
		}
	}
	return vlans
}

// flush simulates taking a link and its VLANs down, which removes all their routes and IPv6 addresses.
// Those that the owner did not configure are recorded, so that they can be restored.
func (p *planner) flush(name string) {
	l := p.links[name]
	if l == nil {
		return
	}
	p.dropAddresses(l, func(a spec.Address) bool { return a.Family() == 6 })
	if l.Index != 0 { // a new link has no routes yet
		for _, r := range p.Kernel.Routes {
			if r.Link == name && slices.Contains(p.routes[r.Key()], r) {
				p.dropRoute(r)
				p.carryRoute(r, name)
			}
		}
	}
	for _, vlan := range p.vlansOn(name) {
		p.flush(vlan.Name)
	}
}

func (p *planner) dropAddresses(l *kernel.Link, lost func(spec.Address) bool) {
	for _, a := range l.Addresses {
		if lost(a) && p.isForeign(l.Name, a) && p.want[l.Name] != nil && !p.isPort(p.want[l.Name]) && p.heirs[l.Name] == "" {
			p.carryAddress(a, l.Name, l.Name)
		}
	}
	l.Addresses = slices.DeleteFunc(slices.Clone(l.Addresses), lost)
}

func (p *planner) dropRoute(r spec.Route) {
	p.routes[r.Key()] = slices.DeleteFunc(p.routes[r.Key()], func(other spec.Route) bool { return other == r })
}

// drop removes a link with all that the kernel deletes with it.
func (p *planner) drop(name string) {
	for _, port := range p.members[name] {
		if on := p.switched[port]; on != nil && on.Bridge == name {
			if delete(p.switched, port); on.Kind.IsOVS() {
				p.drop(port)
			}
		} else if l := p.links[port]; l != nil && l.Master == name {
			p.leaveMaster(l)
		}
	}
	if port := p.switched[name]; port != nil && port.Kind.IsOVS() {
		delete(p.switched, name)
	}
	l := p.links[name]
	if l == nil {
		return
	}
	p.flush(name)
	p.dropAddresses(l, func(spec.Address) bool { return true })
	delete(p.links, name)
	for _, child := range p.children[name] {
		if c := p.links[child]; c != nil && c.Parent == name {
			p.drop(child)
		}
	}
	if l.Kind == spec.Veth {
		p.drop(l.Parent)
	}
}

// leaveMaster does to a link what the kernel does when it leaves its master.
func (p *planner) leaveMaster(l *kernel.Link) {
	switch p.kindOf(l.Master) {
	case spec.Bond:
		l.Up = false
		p.flush(l.Name)
	case spec.VRF:
		p.flush(l.Name)
	}
	l.Master, l.VLANs = "", nil
}

// joinMaster does to a link what the kernel does when it gets a master.
func (p *planner) joinMaster(l *kernel.Link, master string) {
	p.leaveMaster(l)
	l.Master = master
	switch p.kindOf(master) {
	case spec.Bond:
		l.Up = true
	case spec.VRF:
		p.flush(l.Name)
	case spec.Bridge:
		l.VLANs, l.Settings = spec.Access(1), maps.Clone(l.Settings)
		for _, o := range option.In(option.Port) {
			l.Settings[o.Name] = o.Default
		}
	}
}
