package user

import (
	"maps"
	"path"
	"slices"
	"strings"

	"etcpve/cfs/format/schema"
)

const (
	vnetPrefix = "vnet/"       // of a pool's member
	zonesPath  = "/sdn/zones/" // of an ACL path

	networksField = 4 // of a pool's line

	// AllTags in the place of a VLAN tag stands for a VNet and each of its tags.
	AllTags = "*"
)

// A Network is a member of a pool, written vnet/ZONE/VNET, vnet/ZONE/VNET/TAG or vnet/ZONE/VNET/*.
type Network struct {
	Zone, VNet string
	Tag        string // "" for the VNet without a tag
}

// ParseNetwork reads a member of a pool. It reports false for all but a valid VNet member.
func ParseNetwork(member string) (Network, bool) {
	if schema.CheckFormat("pve-pool-network", member) != nil {
		return Network{}, false
	}
	parts := append(strings.Split(member, "/"), "")
	return Network{Zone: parts[1], VNet: parts[2], Tag: parts[3]}, true
}

// String returns the member as user.cfg has it.
func (n Network) String() string {
	return strings.TrimSuffix(vnetPrefix+n.Zone+"/"+n.VNet+"/"+n.Tag, "/")
}

// VNetPath returns the ACL path of the member's VNet.
func (n Network) VNetPath() string { return zonesPath + n.Zone + "/" + n.VNet }

// Path returns the ACL path of the member: that of its tag if it is a single one, else that of its VNet.
func (n Network) Path() string {
	if n.Tag == "" || n.Tag == AllTags {
		return n.VNetPath()
	}
	return n.VNetPath() + "/" + n.Tag
}

// NetworksCovering returns the members by which a pool's roles apply to a normalized ACL path.
func NetworksCovering(where string) []string {
	below, isInZone := strings.CutPrefix(where, zonesPath)
	parts := strings.Split(below, "/")
	if !isInZone || len(parts) < 2 || len(parts) > 3 {
		return nil
	}
	return []string{vnetPrefix + below, Network{parts[0], parts[1], AllTags}.String()}
}

// VNets returns the members of a pool that are VNets or their tags, sorted.
func (p *Pool) VNets() (all []Network) {
	for _, member := range slices.Sorted(maps.Keys(p.Networks)) {
		if n, ok := ParseNetwork(member); ok {
			all = append(all, n)
		}
	}
	return all
}

// TagPaths returns the ACL paths of the single VLAN tags that pools and ACL entries name, by the path of their VNet.
func (c *Config) TagPaths() map[string][]string {
	all := map[string][]string{}
	for _, p := range c.Pools {
		for _, n := range p.VNets() {
			if n.Path() != n.VNetPath() {
				all[n.VNetPath()] = append(all[n.VNetPath()], n.Path())
			}
		}
	}
	for g := range c.Grants() {
		if strings.HasPrefix(g.Path, zonesPath) && strings.Count(g.Path, "/") == 5 {
			all[path.Dir(g.Path)] = append(all[path.Dir(g.Path)], g.Path)
		}
	}
	return all
}

// networks reads the last field of a pool's line. A member of an unknown kind is kept, and grants nothing.
func (r *Reader) networks(rec Record, p *Pool) {
	for _, member := range schema.SplitList(rec.Field(networksField)) {
		_, isValid := ParseNetwork(member)
		switch {
		case isValid:
		case strings.HasPrefix(member, vnetPrefix):
			r.refuse(rec, networksField, "expected vnet/ZONE/VNET, optionally followed by /* or by / and a VLAN tag from 1 to 4094, not '"+member+"'",
				"ignore invalid sdn resource entry '%s' in pool '%s'", member, rec.Field(0))
			continue
		default:
			r.warn(rec, networksField, "the pool member '%s' is of an unknown kind and has no effect; expected vnet/ZONE/VNET", member)
		}
		p.Networks[member] = true
	}
}
