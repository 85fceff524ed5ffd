package ipam

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"etcpve/agents/kit/reconcile"
	"etcpve/cfs/format/sdn"
)

// The verbs of actions.
const (
	addSubnet    = "add"
	removeSubnet = "remove"
	reserve      = "reserve"
	update       = "update"
	release      = "release"
	assign       = "assign"
)

// An Action is one change of the addresses of a zone.
type Action struct {
	verb, object, reason string

	zone     Zone
	network  Network           // addSubnet
	subnet   sdn.ManagedSubnet // removeSubnet
	change   Replacement       // reserve, update, release
	nic      NIC               // assign
	versions []int             // assign
}

func (a Action) String() string {
	return fmt.Sprintf("%s %s in zone %s", a.verb, a.object, a.zone.Name)
}

// Describe returns the action as a step of a plan.
func (a Action) Describe() reconcile.Step {
	return reconcile.Step{Object: a.object, Verb: a.verb, Reason: a.reason}
}

// Observed is the stored addresses, and what the machine says about their guests.
type Observed struct {
	content   []byte // of the file; nil if there is none
	addresses []sdn.Address
	subnets   []sdn.ManagedSubnet
	elsewhere map[uint32]bool   // guests of other nodes, whose agents look after them
	inUse     map[uint32]string // guests that may still use an address without its device, and why
	running   map[uint32]bool   // guests of this node that have a former address and still run
	expired   map[zoneIP]bool   // addresses that have been unneeded for the grace period
	trashed   map[zoneIP]bool   // addresses of deleted guests that may be restored
}

type zoneIP struct {
	zone string
	ip   netip.Addr
}

// A zonePlan is what has to happen in a zone.
type zonePlan struct {
	actions  []Action
	pending  []reconcile.Pending
	problems []string
	unneeded []zoneIP // released after the grace period
}

type planner struct {
	zonePlan
	Zone
	Observed
	guests     map[uint32]Guest // of this node
	nics       []NIC            // of these guests, on the zone's VNets
	byIP       map[netip.Addr]sdn.Address
	byMAC      map[string][]sdn.Address // in lower case
	byVNet     map[string][]Network
	isAssigned map[[2]string]bool // by VNet and MAC address in lower case
}

// planZone is pure. Every node plans subnets and gateways, and the addresses of its own guests and of deleted ones.
func planZone(z Zone, guests map[uint32]Guest, o Observed) zonePlan {
	p := planner{Zone: z, Observed: o, guests: guests, byIP: map[netip.Addr]sdn.Address{}, byMAC: map[string][]sdn.Address{}}
	p.byVNet, p.isAssigned = map[string][]Network{}, map[[2]string]bool{}
	for _, n := range z.Networks {
		p.byVNet[n.VNet] = append(p.byVNet[n.VNet], n)
	}
	p.addresses = slices.DeleteFunc(slices.Clone(o.addresses), func(a sdn.Address) bool { return a.Zone != z.Name })
	p.subnets = slices.DeleteFunc(slices.Clone(o.subnets), func(s sdn.ManagedSubnet) bool { return s.Zone != z.Name })
	for _, vmid := range slices.Sorted(maps.Keys(guests)) {
		for _, nic := range guests[vmid].NICs {
			if p.byVNet[nic.Bridge] != nil {
				p.nics = append(p.nics, nic)
			}
		}
	}
	for _, a := range p.addresses {
		if p.byIP[a.IP] = a; !a.IsFormer {
			p.byMAC[strings.ToLower(a.MAC)] = append(p.byMAC[strings.ToLower(a.MAC)], a)
		}
	}
	p.planNetworks()
	for _, a := range p.addresses {
		p.planStored(a)
	}
	p.planGateways()
	for _, nic := range p.nics { // before any address is chosen
		p.planStatic(nic)
	}
	for _, nic := range p.nics {
		p.planDynamic(nic)
	}
	p.planOldSubnets()
	return p.zonePlan
}

func (p *planner) add(a Action) {
	a.zone = p.Zone
	p.actions = append(p.actions, a)
}

func (p *planner) replace(verb, reason string, old, next sdn.Address) {
	ip := next.IP
	if delete(p.byIP, old.IP); ip.IsValid() {
		p.byIP[ip] = next
	} else {
		ip = old.IP
	}
	if !isSame(old, next) {
		p.add(Action{verb: verb, object: "address " + ip.String(), reason: reason, change: Replacement{Old: old, New: next}})
	}
}

func (p *planner) planNetworks() {
	for _, n := range p.Networks {
		isManaged := func(s sdn.ManagedSubnet) bool { return s.Prefix == n.Prefix && s.Registered.IPAM == p.externalIPAM(n) }
		if !slices.ContainsFunc(p.subnets, isManaged) {
			p.add(Action{verb: addSubnet, object: "subnet " + n.Prefix.String(), reason: "IPAM " + n.Settings.IPAM + " manages its addresses", network: n})
		}
	}
}

func (p *planner) planOldSubnets() {
	isUsed := map[netip.Prefix]bool{}
	for _, n := range p.Networks {
		isUsed[n.Prefix] = true
	}
	for _, a := range p.byIP {
		isUsed[a.Subnet] = true
	}
	for _, s := range p.subnets {
		if !isUsed[s.Prefix] {
			p.add(Action{verb: removeSubnet, object: "subnet " + s.Prefix.String(), reason: "it is no longer configured", subnet: s})
		}
	}
}

// planStored keeps, updates or releases a stored address.
func (p *planner) planStored(a sdn.Address) {
	n, isManaged := p.NetworkOf(a.IP)
	next := a
	switch {
	case a.Gateway && !slices.Contains(n.Reserved, a.IP):
		p.replace(release, "it is no longer a gateway", a, sdn.Address{})
		return
	case p.elsewhere[a.VMID] || !isManaged && a.VMID == 0: // a reservation outlives its subnet
		return
	case a.IsFormer && p.running[a.VMID] && isManaged && !p.isStatic(a.IP):
	case a.IsFormer:
		p.replace(release, fmt.Sprintf("guest %d no longer uses its former address", a.VMID), a, sdn.Address{})
		return
	case a.VMID != 0:
		nic, isNeeded := p.userOf(a, n)
		if !isNeeded && p.isKeptForRestore(a, n) {
			nic = NIC{VMID: a.VMID} // its name is free for another guest
		} else if !isNeeded {
			p.planRelease(a)
			return
		}
		if p.isSuperseded(a, n, nic) {
			p.replace(release, nic.String()+" has another address", a, sdn.Address{})
			return
		}
		next.VMID, next.Hostname = nic.VMID, nic.Hostname
	}
	p.replace(update, "its name, subnet or servers have changed", a, p.Place(n, next))
}

// userOf returns the device that has an address. A guest takes over the addresses of a deleted
// guest with the same MAC address, such as itself under its previous VMID.
func (p *planner) userOf(a sdn.Address, n Network) (NIC, bool) {
	nics := p.nics
	if owner, exists := p.guests[a.VMID]; exists {
		nics = owner.NICs
	}
	i := slices.IndexFunc(nics, func(nic NIC) bool { return nic.Bridge == n.VNet && strings.EqualFold(nic.MAC, a.MAC) })
	if i < 0 || n.VNet == "" {
		return NIC{}, false
	}
	return nics[i], true
}

// isKeptForRestore reports whether an address stays with its guest in the trash. It gives way to the
// static address of another guest.
func (p *planner) isKeptForRestore(a sdn.Address, n Network) bool {
	return p.trashed[zoneIP{p.Name, a.IP}] && n.VNet != "" && !p.isStatic(a.IP)
}

// isStatic reports whether the file of one of the node's guests sets an address.
func (p *planner) isStatic(ip netip.Addr) bool {
	return slices.ContainsFunc(p.nics, func(nic NIC) bool { return slices.Contains(nic.Static, ip) })
}

// isSuperseded reports whether a device has a static address or a reservation instead of the assigned one.
func (p *planner) isSuperseded(a sdn.Address, n Network, nic NIC) bool {
	if static, ok := staticOf(nic, versionOf(a.IP)); ok {
		return static != a.IP
	}
	return slices.ContainsFunc(p.addressesOf(nic, versionOf(a.IP)), func(o sdn.Address) bool { return o.VMID == 0 && n.IsApplied })
}

func (p *planner) planRelease(a sdn.Address) {
	key, reason := zoneIP{p.Name, a.IP}, p.inUse[a.VMID]
	if p.guests[a.VMID].IsLocked {
		reason = "the guest is locked"
	}
	switch {
	case reason != "":
		p.pending = append(p.pending, reconcile.Pending{Key: "address " + a.IP.String(), Reason: fmt.Sprintf("kept for guest %d: %s", a.VMID, reason)})
	case p.expired[key]:
		p.unneeded = append(p.unneeded, key)
		p.replace(release, fmt.Sprintf("guest %d no longer needs it", a.VMID), a, sdn.Address{})
	default:
		p.unneeded = append(p.unneeded, key)
		p.pending = append(p.pending, reconcile.Pending{Key: "address " + a.IP.String(), Reason: "it is about to be released"})
	}
}

func (p *planner) planGateways() {
	for _, n := range p.Networks {
		for _, ip := range n.Reserved {
			if holder, taken := p.byIP[ip]; !taken {
				p.replace(reserve, "it is the gateway or DHCP server of subnet "+n.Prefix.String(), sdn.Address{}, p.Place(n, sdn.Address{IP: ip, Gateway: true}))
			} else if !holder.Gateway {
				p.problems = append(p.problems, fmt.Sprintf("subnet %s: the gateway or DHCP server %s is already %s", n.ID, ip, Holder(holder)))
			}
		}
	}
}

// Holder says who has an address, as in "the address of guest 100".
func Holder(a sdn.Address) string {
	switch {
	case a.Gateway:
		return "a gateway"
	case a.IsFormer:
		return fmt.Sprintf("the former address of guest %d, which may use it until it stops", a.VMID)
	case a.VMID != 0:
		return fmt.Sprint("the address of guest ", a.VMID)
	}
	return "reserved"
}

func staticOf(nic NIC, version int) (netip.Addr, bool) {
	for _, ip := range nic.Static {
		if versionOf(ip) == version {
			return ip, true
		}
	}
	return netip.Addr{}, false
}

// addressesOf returns the stored addresses of one IP version that a device's MAC address has on its VNet.
func (p *planner) addressesOf(nic NIC, version int) []sdn.Address {
	return slices.DeleteFunc(slices.Clone(p.byMAC[strings.ToLower(nic.MAC)]), func(a sdn.Address) bool {
		n, _ := p.NetworkOf(a.IP)
		_, isKept := p.byIP[a.IP]
		return !isKept || n.VNet != nic.Bridge || versionOf(a.IP) != version
	})
}

// planStatic reserves the addresses that a guest's file sets, so that no other guest gets them.
func (p *planner) planStatic(nic NIC) {
	for _, ip := range nic.Static {
		n, _ := p.NetworkOf(ip)
		switch holder, taken := p.byIP[ip]; {
		case n.VNet != nic.Bridge || !n.IsApplied || n.Settings.DHCP == "" && p.externalIPAM(n) != "": // others keep that IPAM
		case !taken:
			a := sdn.Address{IP: ip, VMID: nic.VMID, Hostname: nic.Hostname, MAC: nic.MAC}
			p.replace(reserve, "it is the static address of "+nic.String(), sdn.Address{}, p.Place(n, a))
		case slices.Contains(p.unneeded, zoneIP{p.Name, ip}): // it is free in a moment
		case holder.Gateway || holder.VMID != nic.VMID && (holder.VMID != 0 || holder.MAC != "" && !strings.EqualFold(holder.MAC, nic.MAC)):
			p.problems = append(p.problems, fmt.Sprintf("%s: its static address %s is already %s", nic, ip, Holder(holder)))
		}
	}
}

// planDynamic assigns the addresses that DHCP hands out.
func (p *planner) planDynamic(nic NIC) {
	var versions []int
	for _, version := range []int{4, 6} {
		offered := slices.DeleteFunc(slices.Clone(p.byVNet[nic.Bridge]), func(n Network) bool {
			return n.Settings.DHCP == "" || versionOf(n.Prefix.Addr()) != version
		})
		_, isStatic := staticOf(nic, version)
		switch known := p.addressesOf(nic, version); {
		case len(offered) == 0 || isStatic:
		case len(known) > 0:
			if owner := p.byIP[known[0].IP].VMID; owner != 0 && owner != nic.VMID {
				p.problems = append(p.problems, fmt.Sprintf("%s: guest %d has the same MAC address %s, and so the address %s", nic, owner, nic.MAC, known[0].IP))
			}
		case !offered[0].IsApplied:
			p.pending = append(p.pending, reconcile.Pending{Key: nic.String(), Reason: "subnet " + offered[0].Prefix.String() + " is not applied yet"})
		default:
			versions = append(versions, version)
		}
	}
	if key := [2]string{nic.Bridge, strings.ToLower(nic.MAC)}; versions != nil && !p.isAssigned[key] {
		p.isAssigned[key] = true
		p.add(Action{verb: assign, object: "an address to " + nic.String(), reason: "VNet " + nic.Bridge + " has DHCP", nic: nic, versions: versions})
	}
}
