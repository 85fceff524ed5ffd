package checks

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"etcpve/agents/alerts/problem"
	"etcpve/cfs/format/interfaces"
)

// bonds finds the bonds that have lost a member. The others carry its traffic, so nothing else shows the loss.
func (o Options) bonds(context.Context, *Snapshot) (all []problem.Finding, _ error) {
	members, err := o.bondMembers()
	for _, bond := range slices.Sorted(maps.Keys(members)) {
		var faults []string
		for _, member := range members[bond] {
			if fault := o.memberFault(bond, member); fault != "" {
				faults = append(faults, member+" "+fault)
			}
		}
		if faults != nil {
			p := problem.Problem{Condition: problem.BondDegraded, Node: o.Node, Object: bond}
			all = append(all, found(p, fmt.Sprintf("In the bond %s of node %s, %s", bond, o.Node, strings.Join(faults, ", and "))))
		}
	}
	return all, err
}

// linkValue returns a file of an interface in /sys, or "" if it has none. The carrier of one that is down cannot be read.
func (o Options) linkValue(link, file string) string {
	content, _ := fs.ReadFile(o.Sys, path.Join("class/net", link, file))
	return strings.TrimSpace(string(content))
}

// bondMembers returns the members of each bond. The kernel forgets a card that has vanished, and
// does not know the bonds of Open vSwitch, so those of the node's interfaces file count too.
func (o Options) bondMembers() (map[string][]string, error) {
	members := map[string][]string{}
	lists, _ := fs.Glob(o.Sys, "class/net/*/bonding/slaves") // the pattern is valid
	for _, list := range lists {
		if bond := strings.Split(list, "/")[2]; o.isUp(bond) {
			members[bond] = strings.Fields(o.linkValue(bond, "bonding/slaves"))
		}
	}
	content, err := os.ReadFile(filepath.Join(o.Root, "etc/network/interfaces"))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return members, err
	}
	for name, i := range interfaces.Parse(string(content), nil).Interfaces {
		if inKernel, exists := members[name]; exists {
			members[name] = withNamed(inKernel, interfaces.List(i.Set["slaves"]))
		} else if i.Type == interfaces.OVSBond && o.linkValue(i.Set["ovs_bridge"], "ifindex") != "" {
			members[name] = interfaces.List(i.Set["ovs_bonds"])
		}
	}
	return members, nil
}

// isUp reports whether an interface is switched on, with or without a link.
func (o Options) isUp(link string) bool { return o.linkValue(link, "carrier") != "" }

// withNamed adds the members that a file names, if the kernel has fewer. Otherwise the file has other names for them.
func withNamed(inKernel, named []string) []string {
	named = slices.DeleteFunc(named, func(name string) bool { return name == "none" })
	if len(inKernel) >= len(named) {
		return inKernel
	}
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(inKernel, named))))
}

// memberFault says what is wrong with a member of a bond, or nothing.
func (o Options) memberFault(bond, member string) string {
	isLinuxBond, status := o.linkValue(bond, "bonding/mode") != "", o.linkValue(member, "bonding_slave/mii_status")
	aggregator := o.linkValue(bond, "bonding/ad_aggregator") // empty without LACP
	switch {
	case o.linkValue(member, "ifindex") == "":
		return "is missing"
	case o.linkValue(member, "carrier") != "1":
		return "has no link"
	case isLinuxBond && status == "":
		return "is no member"
	case isLinuxBond && status != "up":
		return "has failed the bond's link monitor"
	case aggregator != "" && o.linkValue(member, "bonding_slave/ad_aggregator_id") != aggregator:
		return "is not in the active LACP group"
	}
	return ""
}
