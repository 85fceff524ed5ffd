package plan

import (
	"fmt"
	"slices"
	"strings"

	"etcpve/agents/network/links/kernel"
	"etcpve/agents/network/links/option"
	"etcpve/agents/network/links/ovs"
	"etcpve/agents/network/links/spec"
)

// attachPorts gives every link its master: first the new ports, then it takes out the old ones.
func (p *planner) attachPorts() {
	p.eachWanted(func(l *spec.Link) {
		switch {
		case l.Kind == spec.OVSBond:
			p.syncOVSBond(l)
		case l.Switch() != "" && !l.Kind.IsOVS():
			p.syncOVSPort(l)
		case l.Master != "":
			p.syncMaster(l)
			p.syncPort(l)
		}
	})
	for _, name := range p.order { // a bond that does not exist yet is not in eachWanted
		if l := p.want[name]; l.Kind == spec.OVSBond && !p.exists(name) {
			p.syncOVSBond(l)
		}
	}
	for _, name := range slices.Concat(p.order, p.gone) {
		l := p.want[name]
		if l == nil {
			l = &spec.Link{Name: name}
		}
		if port := p.switched[name]; port != nil && !port.Kind.IsOVS() && l.OVS == nil && orNone(p.old[name]).OVS != nil {
			p.leaveSwitch(name)
		}
		if l.Master == "" && p.links[name] != nil && !p.doomed[name] {
			p.syncMaster(l)
		}
	}
}

// attachBuiltPorts gives the Linux bridges and VRFs of an early stage their ports.
func (p *planner) attachBuiltPorts() {
	for _, name := range p.order {
		for _, port := range p.ports[name] {
			if l := p.want[port]; l != nil && l.Master == name && p.links[port] != nil && p.links[name] != nil && (p.started[port] || slices.Contains(p.order, port)) {
				p.syncMaster(l)
				p.syncPort(l)
			}
		}
	}
}

// isPort reports whether a link is to pass its frames on, so that an address on it is useless.
func (p *planner) isPort(l *spec.Link) bool {
	if l.Master != "" {
		return orNone(p.Desired.Links[l.Master]).Kind != spec.VRF && p.kindOf(l.Master) != spec.VRF
	}
	return l.Switch() != "" && !l.Kind.IsOVS() || p.ovsBondOf(l.Name) != ""
}

// needsVRF reports whether a link belongs into a VRF. Outside of it, the link must neither have
// addresses nor forward, or its traffic would use the node's own routing table.
func (p *planner) needsVRF(l *spec.Link) bool { return l.Master != "" && !p.isPort(l) }

func (p *planner) ovsBondOf(name string) string {
	if p.ovsMembers == nil {
		p.ovsMembers = map[string]string{}
		for _, l := range p.want {
			if l.Kind == spec.OVSBond {
				for _, member := range l.OVS.Members {
					p.ovsMembers[member] = l.Name
				}
			}
		}
	}
	return p.ovsMembers[name]
}

// syncMaster attaches a link to its master, or detaches it from one that the owner gave it.
func (p *planner) syncMaster(l *spec.Link) {
	have := p.links[l.Name]
	switch {
	case have.Master == l.Master:
	case l.Master == "":
		takesAddress := len(l.Addresses)+len(l.DHCP) > 0 && !p.AddsOn && p.kindOf(have.Master) != spec.VRF
		ours := orNone(p.old[l.Name]).Master != "" && p.claimed(l.Name, func(o *spec.Link) bool { return o.Master == have.Master }) == ""
		if ours || takesAddress && p.claimed(l.Name, func(o *spec.Link) bool { return o.Master != "" }) == "" {
			p.detach(have)
		}
	case p.links[l.Master] == nil || p.frozen[l.Master] && p.kindOf(l.Master) != spec.VRF:
		p.problemf(l.Name, "cannot be attached to %s, which is not available", l.Master)
	default:
		p.attach(have, l.Master)
	}
}

func (p *planner) attach(have *kernel.Link, master string) {
	p.leaveSwitch(have.Name)
	needs := p.needsOfHeir(have.Name, master)
	if p.kindOf(master) == spec.Bond {
		if p.kindOf(have.Master) == spec.Bond {
			p.detach(have)
		}
		if have.Up { // the kernel refuses a member that is up
			p.setUp(have, false)
			p.Steps[len(p.Steps)-1].Needs = needs
		}
	}
	waitsForSTP := p.links[master].Settings[option.STP] == option.On && p.heirs[have.Name]+p.heirs[have.Master] != ""
	interrupts := waitsForSTP || have.Master != "" && p.heirs[have.Master] == ""
	p.add(Step{Link: have.Name, Action: Attach, Detail: "to " + master, Interrupts: interrupts,
		Operands: Operands{Value: master, Provides: Need{have.Name, attached}, Needs: needs}})
	p.joinMaster(have, master)
}

// needsOfHeir keeps a NIC out of its new master unless the master exists and its addresses have moved.
func (p *planner) needsOfHeir(name, master string) []Need {
	needs := []Need{{master, Exists}}
	if heir := p.heirs[name]; heir != "" {
		needs = append(needs, Need{heir, Exists}, hasAddresses(heir, 4))
	}
	return needs
}

func (p *planner) detach(have *kernel.Link) {
	p.add(Step{Link: have.Name, Action: Detach, Detail: "from " + have.Master, Interrupts: true, Operands: Operands{Needs: p.needsOfHeir(have.Master, have.Name)}})
	p.leaveMaster(have)
}

// syncPort gives a port of a Linux bridge its options and VLANs.
func (p *planner) syncPort(l *spec.Link) {
	have := p.links[l.Name]
	if have.Master != l.Master || p.kindOf(l.Master) != spec.Bridge {
		return
	}
	p.syncSettings(l, option.Port)
	if l.VLANs != nil {
		p.syncVLANs(have, l.VLANs)
	}
}

func (p *planner) syncVLANs(have *kernel.Link, want *spec.VLANs) {
	var now spec.VLANs
	if have.VLANs != nil {
		now = *have.VLANs
	}
	if now == *want {
		return
	}
	var pvid, oldPVID spec.VIDs
	if want.PVID != 0 {
		pvid.Add(want.PVID, want.PVID)
	}
	if now.PVID != 0 && now.PVID != want.PVID {
		oldPVID.Add(now.PVID, now.PVID)
	}
	tagged, nowTagged := want.Member.Without(want.Untagged), now.Member.Without(now.Untagged)
	p.changeVLANs(have.Name, kernel.VLANChange{VIDs: want.Untagged.Without(now.Untagged.Without(oldPVID)).Without(pvid), Untagged: true})
	if want.PVID != now.PVID || want.Untagged.Has(want.PVID) != now.Untagged.Has(want.PVID) {
		p.changeVLANs(have.Name, kernel.VLANChange{VIDs: pvid, Untagged: want.Untagged.Has(want.PVID), SetsThePVID: true})
	}
	p.changeVLANs(have.Name, kernel.VLANChange{VIDs: tagged.Without(nowTagged.Without(oldPVID)).Without(pvid)})
	p.changeVLANs(have.Name, kernel.VLANChange{VIDs: now.Member.Without(want.Member), Delete: true})
	have.VLANs = want
}

func (p *planner) changeVLANs(name string, change kernel.VLANChange) {
	if change.VIDs == (spec.VIDs{}) {
		return
	}
	detail := "add " + change.VIDs.String()
	switch {
	case change.Delete:
		detail = "delete " + change.VIDs.String()
	case change.SetsThePVID:
		detail += " as PVID"
	case change.Untagged:
		detail += " untagged"
	}
	need := Need{name, "VLANs"} // no VLAN is deleted unless the new ones are there
	p.add(Step{Link: name, Action: ChangeVLANs, Detail: "(" + detail + ")", Interrupts: change.Delete && !change.Self,
		Operands: Operands{VLANs: change, Provides: need, Needs: []Need{need, {name, attached}}}})
}

// syncFiltering switches VLAN filtering after the ports and the bridge itself have their VLANs.
func (p *planner) syncFiltering(l *spec.Link, have *kernel.Link) {
	if l.Settings[option.VLANAware] == option.On {
		for _, vlan := range p.vlansOn(l.Name) {
			if !p.doomed[vlan.Name] || vlan.Index == 0 {
				p.addOwnVLAN(vlan)
			}
		}
	}
	o := option.Named(option.VLANAware)
	if value, differs := p.differs(l, o); differs {
		p.set(have, o, value)
	}
}

// addOwnVLAN lets a VLAN-aware bridge receive the frames for a VLAN interface on top of it.
func (p *planner) addOwnVLAN(vlan *kernel.Link) {
	bridge, vid := p.links[vlan.Parent], spec.Number(vlan.Settings, option.VLANID)
	aware := bridge != nil && (bridge.Settings[option.VLANAware] == option.On || orNone(p.want[bridge.Name]).Settings[option.VLANAware] == option.On)
	if !aware || bridge.OwnVLANs.Has(vid) {
		return
	}
	bridge.OwnVLANs.Add(vid, vid)
	p.changeVLANs(bridge.Name, kernel.VLANChange{VIDs: spec.Access(vid).Member, Self: true})
}

func (p *planner) dropOwnVLAN(name string, vid int) {
	bridge := p.links[name]
	if bridge == nil || vid <= 1 || !bridge.OwnVLANs.Has(vid) ||
		slices.ContainsFunc(p.vlansOn(name), func(l *kernel.Link) bool { return spec.Number(l.Settings, option.VLANID) == vid }) {
		return
	}
	bridge.OwnVLANs = bridge.OwnVLANs.Without(spec.Access(vid).Member)
	p.changeVLANs(name, kernel.VLANChange{VIDs: spec.Access(vid).Member, Self: true, Delete: true})
}

// Guests returns the ports of guests on the bridges for which of is true.
func Guests(in Input, of func(bridge string) bool) []Guest {
	p := &planner{Input: in, old: in.Record.Links}
	p.simulate()
	p.Intent.Carried.Guests = nil
	for _, name := range sortedKeys(p.members) {
		if of(name) && p.kindOf(name).IsBridge() {
			p.carryGuests(name, p.guestsOf(name))
		}
	}
	return p.Intent.Carried.Guests
}

func (p *planner) carryGuests(bridge string, guests []string) {
	for _, name := range guests {
		l := p.links[name]
		guest := Guest{Name: name, Bridge: bridge, Index: l.Index, Settings: map[string]string{}}
		if port := p.switched[name]; port != nil {
			guest.VLANs = port.VLANs()
		} else if p.links[bridge].Settings[option.VLANAware] == option.On {
			guest.VLANs = l.VLANs
		}
		for _, o := range option.In(option.Port) {
			if value := l.Settings[o.Name]; value != "" && value != o.Default && (value == option.On || value == option.Off) {
				guest.Settings[o.Name] = value
			}
		}
		p.Intent.Carried.Guests = append(p.Intent.Carried.Guests, guest)
	}
}

// returnGuests puts the ports of guests back into a bridge that was created again.
func (p *planner) returnGuests() {
	for _, guest := range p.Intent.Carried.Guests {
		have, bridge := p.links[guest.Name], p.links[guest.Bridge]
		if bridge == nil || p.want[guest.Bridge] == nil {
			continue
		}
		tagged := guest.VLANs != nil && guest.VLANs.PVID != 1
		switch {
		case have == nil && p.Kernel.Links[guest.Name] != nil:
			p.Problems = append(p.Problems, Problem{Link: guest.Bridge, Once: true,
				Message: fmt.Sprintf("the guest port %s is deleted with Open vSwitch's bridge: restart the guest", guest.Name)})
		case have == nil || have.Index != guest.Index || p.switched[guest.Name] != nil || have.Master != "" && have.Master != guest.Bridge:
		case bridge.Kind == spec.OVSBridge:
			p.addToSwitch(&spec.Link{Name: guest.Name, OVS: ovs.GuestPort(guest.Bridge, guest.VLANs)}, ovs.Mark{})
		case tagged && bridge.Settings[option.VLANAware] != option.On && have.Master == "":
			p.problemf(guest.Bridge, "is not VLAN-aware, so the guest port %s of VLAN %d is left disconnected: restart the guest", guest.Name, guest.VLANs.PVID)
		default:
			p.returnGuest(guest, have, bridge)
		}
	}
}

func (p *planner) returnGuest(guest Guest, have, bridge *kernel.Link) {
	if have.Master == "" {
		p.attach(have, guest.Bridge)
	}
	p.syncSettings(&spec.Link{Name: guest.Name, Settings: guest.Settings}, option.Port)
	if guest.VLANs != nil && bridge.Settings[option.VLANAware] == option.On {
		p.syncVLANs(have, guest.VLANs)
	}
}

// buildOVS creates or updates a bridge or a port that Open vSwitch creates itself.
func (p *planner) buildOVS(l *spec.Link) {
	if l.Kind != spec.OVSBond { // which takes its NICs after their addresses have moved
		p.syncOVSPort(l)
	}
}

func (p *planner) syncOVSBond(l *spec.Link) {
	for _, member := range l.OVS.Members {
		have := p.links[member]
		if have == nil {
			continue
		}
		if !slices.Contains(p.members[l.Name], member) || !p.exists(l.Name) {
			p.leaveSwitch(member)
		}
		if have.Master != "" {
			p.detach(have)
		}
	}
	p.syncOVSPort(l)
}

func (p *planner) syncOVSPort(l *spec.Link) {
	port, mark := p.switched[l.Name], ovs.Mark{Owner: p.Owner, Applied: orNone(p.Goal[l.Name]).OVS}
	if l.Kind != spec.OVSBridge && p.kindOf(l.Switch()) != spec.OVSBridge {
		p.problemf(l.Name, "%s is not an Open vSwitch bridge", l.Switch())
		return
	}
	if port == nil || !port.Fits(l) {
		p.addToSwitch(l, mark)
		return
	}
	if args, described := port.Update(mark, l, orNone(p.old[l.Name]).OVS); args != nil {
		p.add(Step{Link: l.Name, Action: Set, Detail: "in Open vSwitch: " + strings.Join(described, "; "), Interrupts: l.Kind != spec.OVSBridge, Operands: Operands{OVS: args}})
	} else if port.Error != "" {
		p.problemf(l.Name, "Open vSwitch: %s", port.Error)
	}
}

func (p *planner) addToSwitch(l *spec.Link, mark ovs.Mark) {
	step := Step{Link: l.Name, Action: Create, Detail: string(l.Kind), Operands: Operands{OVS: ovs.Add(mark, l, p.OVS.Userspace), Provides: Need{l.Name, Exists}}}
	port := &ovs.Port{Name: l.Name, Kind: l.Kind, Bridge: l.Switch(), Members: l.OVS.Members}
	switch have := p.links[l.Name]; {
	case l.Kind == spec.OVSBridge && p.OVS.Userspace:
		step.Detail += " with the userspace datapath, because the kernel lacks the module openvswitch"
	case l.Kind == spec.OVSBridge:
	case l.Kind.IsOVS():
		step.Detail, step.Needs = fmt.Sprint(l.Kind, " on ", l.Switch()), []Need{{l.Switch(), Exists}}
	default:
		if p.leaveSwitch(l.Name); have.Master != "" {
			p.detach(have)
		}
		step.Action, step.Detail, step.Provides, step.Needs = Attach, "to "+l.Switch(), Need{l.Name, attached}, p.needsOfHeir(l.Name, l.Switch())
		port.Kind = spec.Existing
	}
	p.add(step)
	if p.switched[l.Name] = port; l.Kind.IsOVS() && l.Kind.HasDevice() {
		p.insertNew(l.Name, l.Kind, "")
	}
}

// leaveSwitch takes a link of the kernel out of Open vSwitch, where it is a port or a member of a bond.
func (p *planner) leaveSwitch(name string) {
	if port := p.switched[name]; port != nil && !port.Kind.IsOVS() {
		p.add(Step{Link: name, Action: Detach, Detail: "from " + port.Bridge, Interrupts: true, Operands: Operands{OVS: port.Delete()}})
		delete(p.switched, name)
		return
	}
	for _, bond := range p.OVS.Ports {
		if slices.Contains(bond.Members, name) && p.switched[bond.Name] == bond {
			p.leaveOVSBond(bond, name)
		}
	}
}

func (p *planner) leaveOVSBond(bond *ovs.Port, member string) {
	if p.doomed[bond.Name] {
		p.deleteLink(bond.Name)
		return
	}
	p.add(Step{Link: member, Action: Detach, Detail: "from " + bond.Name, Interrupts: true,
		Operands: Operands{OVS: []string{"--", "--if-exists", "del-bond-iface", bond.Name, member}}})
}
