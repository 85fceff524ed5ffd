package ovs

import (
	"encoding/json"
	"maps"
	"slices"
	"strconv"
	"strings"

	"etcpve/agents/network/links/spec"
)

// Fits reports whether the port can become what l asks for without being created again.
func (p *Port) Fits(l *spec.Link) bool {
	if l.OVS == nil || p.Bridge != l.OVS.Bridge {
		return false
	}
	return p.Kind == l.Kind || !p.Kind.IsOVS() && !l.Kind.IsOVS()
}

// Delete returns the arguments that delete a port or a bridge.
func (p *Port) Delete() []string {
	if p.Kind == spec.OVSBridge {
		return []string{"--", "--if-exists", "del-br", p.Name}
	}
	return []string{"--", "--if-exists", "del-port", p.Name}
}

// Add returns the arguments that create a bridge or a port with its settings.
func Add(m Mark, l *spec.Link, userspace bool) []string {
	args := []string{"--", "add-port", l.OVS.Bridge, l.Name}
	switch l.Kind {
	case spec.OVSBridge:
		if args = []string{"--", "add-br", l.Name}; userspace {
			args = append(args, "--", "set", spec.BridgeTable, l.Name, "datapath_type=netdev")
		}
	case spec.OVSBond:
		args = append([]string{"--", "add-bond", l.OVS.Bridge, l.Name}, l.OVS.Members...)
	}
	changes, _ := (&Port{Members: l.OVS.Members}).changes(l, &spec.OVS{})
	return slices.Concat(args, changes, m.args(l.Name))
}

// Update returns the arguments that give an existing port the settings of l, with a description of
// each change; none if it has them. Previous is what the owner's record has, or nil.
func (p *Port) Update(m Mark, l *spec.Link, previous *spec.OVS) (args, described []string) {
	if p.Applied != nil {
		previous = p.Applied
	} else if previous == nil {
		previous = &spec.OVS{}
	}
	if args, described = p.changes(l, previous); args == nil {
		return nil, nil
	}
	return append(args, m.args(l.Name)...), described
}

// A Mark says in the database who has a port, and with which settings. Without settings, nobody has it.
type Mark struct {
	Owner   string
	Applied *spec.OVS
}

func (m Mark) args(port string) []string {
	if m.Applied == nil {
		return []string{"--", "remove", spec.PortTable, port, "external_ids", strings.TrimPrefix(ownerKey, "external_ids:"), strings.TrimPrefix(appliedKey, "external_ids:")}
	}
	applied, _ := json.Marshal(m.Applied) // only strings
	return []string{"--", "set", spec.PortTable, port, ownerKey + "=" + quote(m.Owner), appliedKey + "=" + quote(string(applied))}
}

func quote(s string) string {
	quoted, _ := json.Marshal(s)
	return string(quoted)
}

func (p *Port) changes(l *spec.Link, previous *spec.OVS) (args, described []string) {
	add := func(command ...string) {
		args, described = append(append(args, "--"), command...), append(described, strings.Join(command, " "))
	}
	for _, member := range l.OVS.Members {
		if !slices.Contains(p.Members, member) {
			add("add-bond-iface", l.Name, member)
		}
	}
	for _, member := range p.Members {
		if !slices.Contains(l.OVS.Members, member) {
			add("del-bond-iface", l.Name, member)
		}
	}
	for _, old := range previous.Settings {
		kept := slices.ContainsFunc(l.OVS.Settings, func(s spec.OVSSetting) bool { return s.Table == old.Table && s.Column == old.Column })
		if command := p.reset(old); !kept && command != nil {
			add(command...)
		}
	}
	for _, s := range l.OVS.Settings {
		if !p.has(s, previous) {
			add("set", s.Table, l.Name, s.Column+"="+s.Value)
		}
	}
	if !slices.EqualFunc(l.OVS.Extra, previous.Extra, slices.Equal) {
		for _, command := range l.OVS.Extra {
			add(command...)
		}
	}
	return args, described
}

// reset returns the command that gives a column its default, or nil if it has it.
func (p *Port) reset(s spec.OVSSetting) []string {
	value := p.rows[s.Table].value(s.Column)
	column, key, hasKey := strings.Cut(s.Column, ":")
	switch {
	case value == "", column == "datapath_type": // another datapath may not exist
		return nil
	case hasKey:
		return []string{"remove", s.Table, p.Name, column, key}
	case value == "false", value == "0" && strings.HasSuffix(column, "delay"):
		return nil
	case value == "true":
		return []string{"set", s.Table, p.Name, column + "=false"}
	case strings.HasSuffix(column, "delay"):
		return []string{"set", s.Table, p.Name, column + "=0"}
	case column == "type":
		return []string{"set", s.Table, p.Name, `type=""`}
	case column == "mtu_request" && value != "1500": // without a request, the MTU stays as it is
		return []string{"set", s.Table, p.Name, "mtu_request=1500"}
	case column == "mtu_request":
		return nil
	}
	return []string{"clear", s.Table, p.Name, column}
}

// has reports whether the database has a setting. One that cannot be compared, such as a whole map
// or an abbreviated column, counts as there if it was applied before.
func (p *Port) has(s spec.OVSSetting, previous *spec.OVS) bool {
	stored, isColumn := p.rows[s.Table][s.Column]
	if strings.HasPrefix(s.Value, "{") || !isColumn && !strings.Contains(s.Column, ":") {
		return slices.Contains(previous.Settings, s)
	}
	if value := strings.Trim(s.Value, `"`); len(stored) == 1 && stored[0] == value {
		return true
	}
	var wanted []string
	for _, word := range strings.FieldsFunc(s.Value, func(r rune) bool { return strings.ContainsRune(`[], "`, r) }) {
		from, to, _ := strings.Cut(word, "-")
		first, err := strconv.Atoi(from)
		last, err2 := strconv.Atoi(to)
		if err != nil || err2 != nil || last > 4096 {
			wanted = append(wanted, word)
			continue
		}
		for n := first; n <= last; n++ {
			wanted = append(wanted, strconv.Itoa(n))
		}
	}
	slices.Sort(wanted)
	return slices.Equal(slices.Compact(wanted), stored)
}

// describing are the columns that Spec reads, by table.
var describing = map[string][]string{
	spec.BridgeTable:    {"datapath_type", "fail_mode", "mcast_snooping_enable", "other_config", "rstp_enable", "stp_enable"},
	spec.PortTable:      {"bond_mode", "cvlans", "lacp", "other_config", "tag", "trunks", "vlan_mode"},
	spec.InterfaceTable: {"mac", "mtu_request", "options", "other_config", "type"},
}

// Spec returns the settings that would create the port again.
func (p *Port) Spec() *spec.OVS {
	o := &spec.OVS{Bridge: p.Bridge, Members: p.Members}
	if p.Applied != nil {
		o.Settings, o.Extra = slices.Clone(p.Applied.Settings), p.Applied.Extra
	}
	for _, table := range slices.Sorted(maps.Keys(describing)) {
		for _, column := range slices.Sorted(maps.Keys(p.rows[table])) {
			name, _, _ := strings.Cut(column, ":")
			value := p.rows[table].value(column)
			if !slices.Contains(describing[table], name) || value == "" || value == "false" && name == column || name == "type" && p.Kind == spec.OVSBridge {
				continue
			}
			if name != column || name == "mac" {
				value = quote(value)
			}
			o.Set(table, column, value)
		}
	}
	return o
}

// VLANs returns those of a guest's port as a Linux bridge has them, or nil for a port that carries all.
func (p *Port) VLANs() *spec.VLANs {
	port := p.rows[spec.PortTable]
	tag, _ := strconv.Atoi(port.value("tag"))
	if tag == 0 && len(port["trunks"]) == 0 {
		return nil
	}
	vlans := spec.Access(max(tag, 1))
	for _, trunk := range port["trunks"] {
		if vid, _ := strconv.Atoi(trunk); vid >= 1 && vid <= spec.LastVLAN {
			vlans.Member.Add(vid, vid)
		}
	}
	return vlans
}

// GuestPort returns the settings of a guest's port that has these VLANs on a Linux bridge.
func GuestPort(bridge string, vlans *spec.VLANs) *spec.OVS {
	o := &spec.OVS{Bridge: bridge}
	if vlans == nil {
		return o
	}
	trunks := vlans.Member.Without(vlans.Untagged).String()
	if vlans.PVID > 1 {
		o.Set(spec.PortTable, "tag", strconv.Itoa(vlans.PVID))
	}
	if trunks != "" && trunks != "2-4094" {
		if o.Set(spec.PortTable, "trunks", trunks); vlans.PVID > 1 {
			o.Set(spec.PortTable, "vlan_mode", "native-untagged")
		}
	}
	return o
}
