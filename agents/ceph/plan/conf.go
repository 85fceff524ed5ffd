package plan

import (
	"maps"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"etcpve/agents/ceph/client"
	"etcpve/agents/ceph/state"
	"etcpve/cfs/format/cephcluster"
	"etcpve/cfs/format/cephconf"
)

// The options of ceph.conf that name networks.
const (
	publicNetwork  = "public_network"
	clusterNetwork = "cluster_network"
)

// confOptions returns the options of ceph.conf that the cluster section can set. Those without a line are empty.
func confOptions(c cephcluster.Cluster) []cephcluster.Setting {
	number := func(n int) string { return strings.TrimPrefix(strconv.Itoa(n), "0") }
	return []cephcluster.Setting{
		{Key: publicNetwork, Value: strings.Join(c.Networks, ",")},
		{Key: clusterNetwork, Value: strings.Join(c.ClusterNetworks, ",")},
		{Key: "osd_pool_default_size", Value: number(c.Size)},
		{Key: "osd_pool_default_min_size", Value: number(c.MinSize)},
	}
}

// WrittenOptions returns the options of ceph.conf that the cluster section sets.
func WrittenOptions(c cephcluster.Cluster) []cephcluster.Setting {
	return slices.DeleteFunc(confOptions(c), func(s cephcluster.Setting) bool { return s.Value == "" })
}

// planConf brings the lines of the cluster section into ceph.conf, and takes back those that are gone.
func (p *planner) planConf(c cephcluster.Cluster) {
	var changes []cephcluster.Setting
	var records []client.Command
	for _, o := range confOptions(c) {
		setting, current := confSetting(o.Key), p.conf.Get("global", o.Key)
		former, isClaimed := p.formerValue(setting)
		switch {
		case o.Value == "" && isClaimed && !isSameList(former, current):
			if o.Value = former; former == "" || p.nodesHaveAddressesFor(o) {
				changes = append(changes, o)
			}
		case o.Value == "":
			p.forgetFormer(setting)
		case !isSameList(o.Value, current) && p.nodesHaveAddressesFor(o):
			changes = append(changes, o)
			records = append(records, p.keepFormer(setting, current)...)
		}
	}
	var monitors []state.Monitor
	if p.Ceph != nil {
		monitors = p.Ceph.MonMap.Mons
	} else {
		records = nil // the edit may be what lets the monitors start
	}
	if SyncedConf(p.Conf, changes, monitors) != p.Conf {
		p.do(Action{Kind: SyncConf, Settings: changes, Commands: records, Step: step("update", "ceph.conf", "its monitors, networks or defaults differ")})
	}
}

// nodesHaveAddressesFor reports whether each daemon could start with an option, and makes the
// section wait if one could not: a daemon exits if its node has no address in Ceph's networks.
func (p *planner) nodesHaveAddressesFor(option cephcluster.Setting) bool {
	if option.Key != publicNetwork && option.Key != clusterNetwork {
		return true
	}
	nodes := map[string]bool{}
	for _, n := range p.Config.Nodes {
		if option.Key == publicNetwork && len(n.Services) > 0 {
			nodes[n.Name] = true
		}
	}
	for _, o := range p.Config.OSDs {
		if o.State != cephcluster.Removed {
			nodes[o.Node] = true
		}
	}
	lacking := slices.DeleteFunc(slices.Sorted(maps.Keys(nodes)), func(node string) bool {
		return len(AddressesIn(p.Addresses[node], splitList(option.Value))) > 0
	})
	if len(lacking) > 0 {
		p.wait("%s is not changed: no address in %s is known on %s, so Ceph's daemons could not start there", option.Key, option.Value, strings.Join(lacking, ", "))
	}
	return len(lacking) == 0
}

// Networks returns those that may be written to ceph.conf: the file's, and the ones from before its lines.
// Ceph is nil if it does not answer.
func Networks(c cephcluster.Cluster, ceph *state.Cluster) []string {
	networks := slices.Concat(c.Networks, c.ClusterNetworks)
	p := planner{Observed: Observed{Ceph: ceph}}
	for _, option := range []string{publicNetwork, clusterNetwork} {
		former, _ := p.formerValue(confSetting(option))
		networks = append(networks, splitList(former)...)
	}
	return networks
}

func confSetting(option string) string { return "conf/" + option }

// AddressesIn returns the addresses that lie in one of the networks.
func AddressesIn(addresses []netip.Addr, networks []string) []netip.Addr {
	return slices.DeleteFunc(slices.Clone(addresses), func(a netip.Addr) bool {
		return !slices.ContainsFunc(networks, func(network string) bool {
			prefix, err := netip.ParsePrefix(network)
			return err == nil && prefix.Contains(a)
		})
	})
}

// isSameList reports whether two values have the same items, whatever their order and separators.
func isSameList(a, b string) bool {
	return slices.Equal(splitList(a), splitList(b))
}

// splitList returns the sorted items of a value of ceph.conf.
func splitList(value string) []string {
	return slices.Sorted(strings.FieldsFuncSeq(value, func(r rune) bool { return strings.ContainsRune(" ,;", r) }))
}

// SyncedConf returns ceph.conf with options in its section global, of which an empty one is deleted,
// and with the monitors, unless that list is empty. All other lines stay as they are.
func SyncedConf(content string, options []cephcluster.Setting, monitors []state.Monitor) string {
	conf := cephconf.Parse(content)
	var hosts, sections []string
	for _, m := range monitors {
		hosts, sections = append(hosts, m.Hosts()...), append(sections, "mon."+m.Name)
		if conf.Get("mon."+m.Name, "public_addr") == "" {
			conf.Set("mon."+m.Name, "public_addr", m.IP())
		}
	}
	if len(hosts) > 0 {
		options = append(slices.Clone(options), cephcluster.Setting{Key: "mon_host", Value: strings.Join(hosts, " ")})
	}
	for _, o := range options {
		if o.Value == "" {
			conf.Delete("global", o.Key)
		} else if !isSameList(o.Value, conf.Get("global", o.Key)) {
			conf.Set("global", o.Key, o.Value)
		}
	}
	for _, name := range conf.Sections() {
		if len(monitors) > 0 && strings.HasPrefix(name, "mon.") && !slices.Contains(sections, name) && conf.Get(name, "public_addr") != "" {
			conf.DeleteSection(name)
		}
	}
	return conf.String()
}
