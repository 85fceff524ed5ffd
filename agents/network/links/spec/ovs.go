package spec

import (
	"cmp"
	"slices"
	"strings"

	"etcpve/agents/network/links/option"
	"etcpve/cfs/format/shellwords"
)

// The tables of Open vSwitch's database.
const (
	BridgeTable    = "Bridge"
	PortTable      = "Port"
	InterfaceTable = "Interface"
)

// OVS is what a link has in Open vSwitch's database.
type OVS struct {
	Bridge   string       `json:",omitempty"` // of a port
	Members  []string     `json:",omitempty"` // of a bond
	Settings []OVSSetting `json:",omitempty"`
	Extra    [][]string   `json:",omitempty"` // other commands for ovs-vsctl
}

// An OVSSetting is a value in the record of a table that has the link's name.
type OVSSetting struct {
	Table  string
	Column string // may be followed by a colon and a key
	Value  string // as ovs-vsctl takes it
}

// Set adds a setting, or replaces its value.
func (o *OVS) Set(table, column, value string) {
	name, key, hasKey := strings.Cut(column, ":")
	if column = strings.ToLower(strings.ReplaceAll(name, "-", "_")); hasKey {
		column += ":" + key
	}
	o.Settings = slices.DeleteFunc(o.Settings, func(s OVSSetting) bool { return s.Table == table && s.Column == column })
	o.Settings = append(o.Settings, OVSSetting{table, column, value})
}

var ovsKinds = map[string]Kind{"OVSBridge": OVSBridge, "OVSIntPort": OVSInternal, "OVSBond": OVSBond,
	"OVSTunnel": OVSTunnel, "OVSPatchPort": OVSTunnel, "OVSPort": Existing}

// openVSwitch converts the options of Open vSwitch.
func (c *converter) openVSwitch(s *stanza, l *Link) {
	ovsType := s.get("ovs-type")
	if _, known := ovsKinds[ovsType]; ovsType != "" && !known {
		s.failf("ovs_type", "'%s' is not a type of Open vSwitch interface", ovsType)
	}
	if ovsType != "" || s.has("ovs-bridge") {
		l.OVS = &OVS{Bridge: s.get("ovs-bridge")}
		c.ovsSettings(s, l, ovsType)
		if l.OVS.Bridge != "" {
			c.link(l.OVS.Bridge)
		}
	}
	if s.has("ovs-ports") || l.Kind == OVSBridge {
		for _, key := range []string{"bridge-ports", option.STP, option.ForwardDelay} { // the parser adds them to any vmbrN
			s.all(key)
		}
		for n, port := range union(s.list("ovs-ports"), c.members[l.Name]) {
			c.ovsPort(s, port, n)
		}
	}
	if l.Kind.IsOVS() && l.Kind != OVSBridge && l.OVS.Bridge == "" {
		for name, other := range c.file.Interfaces {
			if slices.Contains(strings.Fields(other.Set["ovs_ports"]), l.Name) {
				l.OVS.Bridge = c.link(name).Name
			}
		}
		if l.OVS.Bridge == "" {
			s.failf("ovs_bridge", "is required")
		}
	}
}

func (c *converter) ovsPort(bridge *stanza, name string, position int) {
	p := c.link(name)
	other := p.Switch()
	if p.Kind != OVSInternal {
		other = cmp.Or(p.Master, other)
	}
	if other != "" && other != bridge.name || p.Kind == OVSBridge {
		bridge.failf("ovs_ports", "%s is already used on interface '%s'", name, cmp.Or(other, name))
		return
	}
	if p.OVS == nil {
		p.OVS = &OVS{}
	}
	p.OVS.Bridge, p.Position = bridge.name, position
}

func (c *converter) ovsSettings(s *stanza, l *Link, ovsType string) {
	o, table := l.OVS, PortTable
	switch ovsType {
	case "OVSBridge":
		table, o.Bridge = BridgeTable, ""
	case "OVSIntPort":
		o.Set(InterfaceTable, "type", "internal")
	case "OVSBond":
		c.ovsBond(s, l)
	case "OVSTunnel":
		o.Set(InterfaceTable, "type", s.required("ovs-tunnel-type"))
		s.ovsAssignments(o, InterfaceTable, "ovs-tunnel-options")
	case "OVSPatchPort":
		o.Set(InterfaceTable, "type", "patch")
		o.Set(InterfaceTable, "options:peer", s.required("ovs-patch-peer"))
	}
	if tag := s.get("ovs-tag"); tag != "" {
		_, err := option.Named(option.VLANID).Canonical(tag)
		s.check("ovs_options", err)
		o.Set(PortTable, "tag", tag)
	}
	s.ovsAssignments(o, table, "ovs-options")
	if l.Kind.IsOVS() { // the switch overwrites what is set with netlink
		if mtu := l.Settings[option.MTU]; mtu != "" && l.Kind.HasDevice() {
			o.Set(InterfaceTable, "mtu_request", mtu)
		}
		if mac := l.Settings[option.MAC]; mac != "" && l.Kind == OVSBridge {
			o.Set(BridgeTable, "other_config:hwaddr", `"`+mac+`"`)
		} else if mac != "" && l.Kind == OVSInternal {
			o.Set(InterfaceTable, "mac", `"`+mac+`"`)
		}
		delete(l.Settings, option.MTU)
		delete(l.Settings, option.MAC)
	}
	for _, extra := range s.all("ovs-extra") {
		s.ovsExtra(l, extra)
	}
}

func (s *stanza) required(key string) string {
	value := s.get(key)
	if value == "" {
		s.failf(key, "is required")
	}
	return value
}

func (c *converter) ovsBond(s *stanza, l *Link) {
	if l.OVS.Members = s.list("ovs-bonds"); len(l.OVS.Members) < 2 {
		s.failf("ovs_bonds", "needs at least two interfaces")
	}
	for _, name := range l.OVS.Members {
		if member, mtu := c.link(name), l.Settings[option.MTU]; mtu != "" {
			member.Settings[option.MTU] = mtu
		}
	}
	if mode := s.get(option.BondMode); mode != "" { // as the parser joins bond_mode and lacp
		mode, lacp := strings.CutPrefix(mode, "lacp-")
		if l.OVS.Set(PortTable, "bond_mode", mode); lacp {
			l.OVS.Set(PortTable, "lacp", "active")
		}
	}
}

// ovsAssignments takes an option that is a list of COLUMN[:KEY]=VALUE.
func (s *stanza) ovsAssignments(o *OVS, table, key string) {
	words, err := shellwords.Split(strings.Join(s.all(key), " "))
	s.check(key, err)
	for _, word := range words {
		if column, value, is := strings.Cut(word, "="); is && column != "" && !strings.HasPrefix(column, "-") {
			o.Set(table, column, value)
		} else {
			s.failf(key, "'%s' is not of the form COLUMN=VALUE", word)
		}
	}
}

// ovsExtra takes commands for ovs-vsctl. Those that set values of the link itself become settings, so
// that the values are removed with the line.
func (s *stanza) ovsExtra(l *Link, text string) {
	words, err := shellwords.Split(strings.NewReplacer("${IFACE}", l.Name, "$IFACE", l.Name).Replace(text))
	s.check("ovs_extra", err)
	for len(words) > 0 {
		command := words
		if end := slices.Index(words, "--"); end >= 0 {
			command = words[:end]
		}
		words = words[min(len(command)+1, len(words)):]
		if len(command) > 0 && !l.OVS.setFromCommand(l.Name, command) {
			l.OVS.Extra = append(l.OVS.Extra, command)
		}
	}
}

func (o *OVS) setFromCommand(name string, command []string) bool {
	if len(command) < 4 || command[0] != "set" || command[2] != name {
		return false
	}
	tables := []string{BridgeTable, PortTable, InterfaceTable}
	table := slices.IndexFunc(tables, func(t string) bool { return strings.EqualFold(t, command[1]) })
	if table < 0 || slices.ContainsFunc(command[3:], func(w string) bool { return !strings.Contains(w, "=") || strings.Contains(w, "@") }) {
		return false
	}
	for _, word := range command[3:] {
		column, value, _ := strings.Cut(word, "=")
		o.Set(tables[table], column, value)
	}
	return true
}
