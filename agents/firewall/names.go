package firewall

import (
	"net/netip"

	fw "etcpve/cfs/format/firewall"
	"etcpve/cfs/format/inherited"
)

// A scope is what the names in a piece of a rule file stand for. What stands
// in a guest's file finds the guest's own names first, then the cluster's; all
// else knows the cluster's only. A name must be defined above its use, and
// cluster.fw is above all other files.
type scope struct {
	cluster *fw.Document
	guest   *fw.Document // nil outside of guests
	vmid    uint32
	node    *Node

	vanished []document // last definitions of names that the files have lost, the guest's first

	inherited *inherited.List
	// isInherited is set for a line that is skipped if a name in it is not defined above it.
	isInherited bool

	// below is set where a name also counts that is defined below its use.
	below bool

	// tell takes notes on names that are missing. It may be nil.
	tell func(note string)

	own  *fw.Document // the file in which names are used
	line int          // and where
}

// clusterScope is for host.fw, the rules of networks, and cluster.fw itself.
func clusterScope(in *Input) scope {
	return scope{cluster: in.Cluster, node: &in.Node, inherited: in.Inherited, vanished: []document{{in.Vanished, 0}}}
}

func guestScope(in *Input, g Guest) scope {
	s := clusterScope(in)
	s.guest, s.vmid = g.Rules, g.VMID
	s.vanished = append([]document{{g.Vanished, g.VMID}}, s.vanished...)
	return s
}

// at returns the scope as seen from a line of a file.
func (s scope) at(own *fw.Document, line int) scope {
	s.own, s.line = own, line
	return s
}

// A document is one to look in, and whose it is.
type document struct {
	*fw.Document
	vmid uint32
}

// documents returns where to look for a name, in order.
func (s scope) documents(where fw.Where) (list []document) {
	if s.guest != nil && (where == fw.Anywhere || where == fw.InGuest) {
		list = append(list, document{s.guest, s.vmid})
	}
	if s.cluster != nil && (where == fw.Anywhere || where == fw.Datacenter) {
		list = append(list, document{s.cluster, 0})
	}
	return list
}

// find returns the first place that defines a name. Some place has to define it
// above its use; since returns from which line on a document does.
func (s scope) find(where fw.Where, since func(*fw.Document) (int, bool)) (first document, ok bool) {
	for _, p := range s.documents(where) {
		line, defined := since(p.Document)
		if !defined {
			continue
		}
		if first.Document == nil {
			first = p
		}
		if p.Document != s.own || line < s.line || s.below {
			return first, true
		}
	}
	return document{}, false
}

// alias returns the network that an alias stands for.
func (s scope) alias(a fw.Address) (fw.Range, error) {
	since := func(d *fw.Document) (int, bool) { found, ok := d.Alias(a.Alias); return found.Since, ok }
	if p, ok := s.find(a.Where, since); ok {
		s.noteFallThrough(a, "alias", p, since)
		found, _ := p.Alias(a.Alias)
		return found.Address.Ranges[0], nil
	}
	if p, ok := s.findVanished(a, "alias", since); ok {
		found, _ := p.Alias(a.Alias)
		return found.Address.Ranges[0], nil
	}
	if a.Alias == localNetwork && a.Where != fw.InGuest && len(s.node.LocalNetworks) > 0 {
		return rangeOf(s.node.LocalNetworks[0]), nil
	}
	return fw.Range{}, missingName{"alias", a.String()}
}

// set returns the file that defines an IP set, if one does, and the set's name in the kernel.
func (s scope) set(a fw.Address) (in document, name string, err error) {
	if a.Where == fw.SDN {
		if members, ok := s.node.SDN[a.Set]; ok {
			if len(members) == 0 && IsGuestSet(a.Set) {
				s.note("the IP set '" + a.String() + "' is empty, because that guest has no address from the IPAM")
			}
			return document{}, sdnPrefix + a.Set, nil
		}
		return document{}, "", missingName{"IP set", a.String()}
	}
	since := func(d *fw.Document) (int, bool) { found, ok := d.IPSet(a.Set); return found.Since, ok }
	if p, ok := s.find(a.Where, since); ok {
		s.noteFallThrough(a, "IP set", p, since)
		return p, a.Set, nil
	}
	if p, ok := s.findVanished(a, "IP set", since); ok {
		return p, vanishedPrefix + a.Set, nil
	}
	if a.Set == management && a.Where != fw.InGuest {
		return document{}, management, nil
	}
	if a.Set == blacklist && a.Where != fw.InGuest {
		return document{}, "", errNoBlacklist
	}
	return document{}, "", missingName{"IP set", a.String()}
}

// Names with a meaning of their own.
const (
	localNetwork = "local_network" // alias: from where the node is managed
	management   = "management"    // IP set: who may manage the node
	blacklist    = "blacklist"     // IP set: who may nothing
	sdnPrefix    = "sdn-"          // before the names of the SDN's sets
)

// HasManagers reports whether an address is known from which the node is managed.
func (in *Input) HasManagers() bool {
	if in.Cluster != nil {
		if _, isDefined := in.Cluster.IPSet(management); isDefined {
			return true
		}
	}
	return len(in.localNetworks()) > 0
}

// localNetworks returns the networks from which the node is managed.
func (in *Input) localNetworks() []netip.Prefix {
	if in.Cluster != nil {
		if a, ok := in.Cluster.Alias(localNetwork); ok && a.Address.IsNetwork() {
			return []netip.Prefix{a.Address.Ranges[0].Prefix}
		}
	}
	return in.Node.LocalNetworks
}

func rangeOf(p netip.Prefix) fw.Range { return fw.Range{First: p.Addr(), Prefix: p.Masked()} }
