package firewall

import "slices"

// FiltersBySource reports whether the verdict on a packet to a guest can depend on its source
// address, given cluster.fw and the guest's rule file. In doubt, it does.
func FiltersBySource(cluster, guest *Document) bool {
	if len(cluster.Problems) == 0 && !cluster.Enabled("enable", false) {
		return false
	}
	if len(guest.Problems) > 0 {
		return true
	}
	if !guest.Enabled("enable", false) {
		return false
	}
	hasSource := func(r Rule) bool { return r.Enabled && r.Type == "in" && r.Source != "" }
	blacklist, _ := cluster.IPSet("blacklist")
	return len(blacklist.Entries) > 0 || slices.ContainsFunc(guest.Rules, func(r Rule) bool {
		if r.Enabled && r.Type == "group" {
			g, exists := cluster.Group(r.Action)
			return !exists || slices.ContainsFunc(g.Rules, hasSource)
		}
		return hasSource(r)
	})
}
