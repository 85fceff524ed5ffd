package unsafedefault

import (
	"slices"
	"strings"

	"etcpve/cfs/format/firewall"
	"etcpve/cfs/format/inherited"
	"etcpve/cfs/format/sdn"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout"
)

var skippedRules = Default{
	Kind: inherited.SkippedRule, Find: findMissingNames, IsKnownToAllNodes: true,
	Summary: "Firewall rules that name a missing security group, IP set or alias are skipped, even if they should drop packets",
}

// findMissingNames returns the rules and entries of IP sets that use a name which is not defined above them.
func findMissingNames(v *view.View) (places []Place, err error) {
	files, err := readRuleFiles(v)
	if err != nil {
		return nil, err
	}
	running, err := v.Text(sdn.RunningFile)
	if err != nil {
		return nil, err
	}
	applied, err := sdn.ParseRunning(running)
	if err != nil {
		applied = sdn.NewConfig(nil) // as for the firewall
	}
	for _, d := range files {
		known := names{d, files[0], applied}
		add := func(object string) {
			places = append(places, Place{Object: object, File: d.File, Remedy: "etcpve edit /etc/pve/" + d.File})
		}
		rules := slices.Clone(d.Rules)
		for _, g := range d.Groups {
			rules = append(rules, g.Rules...)
		}
		for _, r := range rules {
			if r.Enabled && r.Invalid == nil && !known.resolveRule(r) {
				add(inherited.OfRule(d, r))
			}
		}
		for _, set := range d.IPSets {
			for _, e := range set.Entries {
				if !known.resolve(e.Address, e.Line) {
					add(inherited.OfSetEntry(d, set, e))
				}
			}
		}
	}
	return places, nil
}

// readRuleFiles returns the firewall files of a tree, beginning with cluster.fw.
func readRuleFiles(v *view.View) (files []*firewall.Document, err error) {
	paths := []string{layout.ClusterFirewall}
	for _, dir := range []string{"firewall", "sdn/firewall", "nodes"} {
		entries, err := v.List(dir)
		if err != nil {
			return nil, err
		}
		for _, name := range entries {
			path := dir + "/" + name
			if dir == "nodes" {
				path = layout.HostFirewallPath(name)
			}
			if vmid, isOfGuest := layout.FirewallOf(path); path != layout.ClusterFirewall && (!isOfGuest || v.Lists(vmid)) {
				paths = append(paths, path)
			}
		}
	}
	for _, path := range paths {
		scope, isRuleFile := firewall.ScopeOf(path)
		if !isRuleFile {
			continue
		}
		content, err := v.Text(path)
		if err != nil {
			return nil, err
		}
		files = append(files, firewall.Parse(scope, path, content))
	}
	return files, nil
}

// names are what the lines of one file can refer to.
type names struct {
	own, cluster *firewall.Document
	applied      *sdn.Config
}

func (n names) resolveRule(r firewall.Rule) bool {
	if r.Type == "group" {
		_, exists := n.cluster.Group(r.Action)
		return exists
	}
	for _, spec := range []string{r.Source, r.Dest} {
		if a, err := firewall.ParseAddress(spec); spec != "" && err == nil && !n.resolve(a, r.Line) {
			return false
		}
	}
	return true
}

func (n names) resolve(a firewall.Address, line int) bool {
	if a.Where == firewall.SDN {
		vnet, _, _ := strings.Cut(a.Set, "-")
		_, exists := n.applied.VNet(vnet)
		return exists || strings.HasPrefix(a.Set, sdn.GuestSetPrefix)
	}
	if a.Set == "" && a.Alias == "" || a.IsBuiltin() {
		return true
	}
	if own := n.own.DefinedAt(a); own > 0 && own < line {
		return true
	}
	return n.own.Scope != firewall.Cluster && a.Where != firewall.InGuest && n.cluster.DefinedAt(a) > 0
}
