// Package cardfilter says what a guest's firewall files mean for its network cards.
//
// The firewall, the agent of VMs and the list of unsafe defaults all ask it, so that they agree.
package cardfilter

import (
	"etcpve/cfs/format/firewall"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/inherited"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout"
)

// A Policy is what the firewall files say about all cards of one guest.
type Policy struct {
	InForce        bool // the firewall is enabled for the cluster and for the guest
	BlocksOutgoing bool // it is in force, and policy_out is DROP or REJECT
}

// Of returns the policy of cluster.fw and a guest's file. Either may be nil.
func Of(cluster, rules *firewall.Document) Policy {
	if !IsEnabled(cluster) || !IsEnabled(rules) {
		return Policy{}
	}
	policy, _ := rules.Option("policy_out")
	return Policy{InForce: true, BlocksOutgoing: policy == "DROP" || policy == "REJECT"}
}

// IsEnabled reports whether the file of the cluster, a guest or a VNet exists and enables its firewall.
func IsEnabled(d *firewall.Document) bool { return d != nil && d.Enabled("enable", false) }

// ReadRules returns a firewall file, which is empty if it does not exist.
func ReadRules(v *view.View, scope firewall.Scope, path string) (*firewall.Document, error) {
	return view.Parsed(v, path, func(content string) *firewall.Document { return firewall.Parse(scope, path, content) })
}

// Read returns the policy of a guest.
func Read(v *view.View, vmid uint32) (Policy, error) {
	rules, err := ReadRules(v, firewall.Guest, layout.FirewallPath(vmid))
	if err != nil {
		return Policy{}, err
	}
	if !IsEnabled(rules) {
		return Policy{}, nil
	}
	cluster, err := ReadRules(v, firewall.Cluster, layout.ClusterFirewall)
	return Of(cluster, rules), err
}

// IsUserMode reports whether a card is a VM's and has no bridge. QEMU then makes the guest's
// connections itself, from the node, and no rule can see them.
func IsUserMode(n guest.Net) bool { return n.Kind == layout.QEMU && n.Bridge == "" }

// IsExempt reports whether a card says firewall=0.
func IsExempt(n guest.Net) bool { return !schema.IsTrue(n.Options["firewall"], true) }

// Restricts reports whether a user-mode card without firewall=0 must reach nothing.
func (p Policy) Restricts(list *inherited.List, vmid uint32, key string) bool {
	return p.BlocksOutgoing && !list.Has(inherited.UnrestrictedCard, inherited.OfGuest(vmid, key))
}

// Restricted returns the keys of those of a guest's cards that must reach nothing. It reads no file
// for a guest without user-mode cards.
func Restricted(v *view.View, vmid uint32, cards []guest.Net) (keys []string, err error) {
	for _, n := range cards {
		if !IsUserMode(n) || IsExempt(n) {
			continue
		}
		policy, err := Read(v, vmid)
		if err != nil {
			return nil, err
		}
		if !policy.BlocksOutgoing {
			return nil, nil
		}
		list, err := v.Inherited()
		if err != nil {
			return nil, err
		}
		if policy.Restricts(list, vmid, n.Key) {
			keys = append(keys, n.Key)
		}
	}
	return keys, nil
}
