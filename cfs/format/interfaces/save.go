package interfaces

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"regexp"
	"slices"
	"strings"

	"etcpve/cfs/format/text"
)

// Check returns why a file cannot be saved as nodes/NODE/interfaces, and what is doubtful in it.
// It does not know the node's hardware, so an interface of unknown type counts as a network card.
func Check(content string) (refused, warnings []text.Error) {
	c := checker{places: map[[2]string]statement{}}
	eachStatement(content, c.statement)
	if len(c.refused) > 0 {
		return c.refused, c.warnings
	}
	f := Parse(content, nil)
	for _, i := range f.Interfaces {
		if i.Type == Unknown {
			i.Type = Ethernet
		}
	}
	c.addressing(f)
	f.enlist()
	if wrong, ok := errors.AsType[*Error](f.check()); ok {
		if port, missing := strings.CutSuffix(wrong.Message, " is not an interface of this node"); missing {
			port = strings.Trim(port, "'")
			wrong.Message = fmt.Sprintf("%s has no stanza; add the line 'iface %s inet manual'", port, port)
		}
		c.refused = append(c.refused, c.problem(wrong.Interface, wrong.Key, wrong.Message))
	}
	return c.refused, c.warnings
}

// IsEmpty reports whether a file has no stanza at all.
func IsEmpty(content string) bool {
	return !slices.ContainsFunc(statements(content), func(s statement) bool { return s.word == "iface" })
}

// A checker collects the problems of a file.
type checker struct {
	refused, warnings []text.Error

	places    map[[2]string]statement // by interface and setting; "" is the line "iface"
	starts    []statement
	family    string // of the stanza that is being read
	last      string // the interface of the previous stanza
	inMapping bool
}

func (c *checker) refuse(s statement, format string, a ...any) {
	c.refused = append(c.refused, text.Error{Line: s.number, Key: s.word, Message: fmt.Sprintf(format, a...)})
}

// problem places a message at a setting of an interface, or else at its stanza.
func (c *checker) problem(name, key, message string) text.Error {
	s, found := c.places[[2]string{name, key}]
	if !found {
		s = c.places[[2]string{name, ""}]
		s.word = strings.ReplaceAll(key, "_", "-")
	}
	return text.Error{Line: s.number, Key: s.word, Message: name + ": " + message}
}

// outsideStanzas are the keywords of ifupdown that the parser keeps without knowing them.
var outsideStanzas = []string{"rename", "no-auto-down", "no-scripts"}

func (c *checker) statement(name string, s statement) {
	switch {
	case s.text == "" || s.isComment() || slices.Contains(outsideStanzas, s.word):
	case s.word == "iface":
		c.last, c.inMapping = name, false
		c.stanza(name, s)
	case s.endsStanza():
		if c.inMapping = s.word == "mapping"; s.startsInterfaces() {
			c.starts = append(c.starts, s)
		}
	case name != "":
		c.option(name, s)
	case c.inMapping:
	case c.last != "":
		c.refuse(s, "this line is outside of a stanza; an empty line or an 'auto' line has ended that of %s", c.last)
	default:
		c.refuse(s, "expected 'auto NAME' or 'iface NAME inet METHOD'")
	}
}

var (
	validName    = regexp.MustCompile(`^\w[\w.:-]*$`)
	methods      = []string{"loopback", "manual", "static", "dhcp", "auto"}
	otherMethods = []string{"ppp", "wvdial", "bootp", "tunnel", "ipv4ll", "v4tunnel", "6to4", "dynamic"}
)

// longestName is the kernel's limit. Alternative names of network cards may be longer.
const longestName = 15

func (c *checker) stanza(name string, s statement) {
	words := append(strings.Fields(s.rest), "", "", "")
	if _, known := c.places[[2]string{name, ""}]; !known {
		c.places[[2]string{name, ""}] = s
	}
	c.family = words[1]
	switch method := words[2]; {
	case !validName.MatchString(name):
		c.refuse(s, "'%s' is not a valid interface name", name)
	case len(name) > longestName && !hardware.MatchString(name):
		c.refuse(s, "the name %s is longer than %d characters", name, longestName)
	case c.family == Any:
	case !slices.Contains([]string{IPv4, IPv6, "can", "ipx"}, c.family):
		c.refuse(s, "'%s' is not an address family; expected inet or inet6", c.family)
	case slices.Contains(otherMethods, method):
		c.warnings = append(c.warnings, text.Error{Line: s.number, Key: s.word, Message: fmt.Sprintf("%s: the method %s is left to ifupdown", name, method)})
	case !slices.Contains(methods, method):
		c.refuse(s, "'%s' is not a method; expected one of %s", method, strings.Join(methods, ", "))
	}
}

// ranges are the options whose value is a number, with its limits.
var ranges = map[string][2]int{
	"mtu": {68, 65535}, "ovs-mtu": {68, 65535}, "vlan-id": {1, 4094}, "bridge-access": {1, 4094}, "bridge-pvid": {1, 4094},
	"vxlan-id": {1, 1<<24 - 1}, "vxlan-port": {1, 65535}, "bond-miimon": {0, 1<<31 - 1}, "metric": {0, 1<<31 - 1},
}

func (c *checker) option(name string, s statement) {
	option := s.option()
	key := names[option]
	if (key == "address" || key == "gateway") && strings.Contains(s.rest, ":") {
		key += "6"
	}
	if before, repeated := c.places[[2]string{name, key}]; repeated && option == "gateway" && before.rest != s.rest {
		c.refuse(s, "%s: line %d already sets its default gateway", name, before.number)
	} else if key != "" {
		c.places[[2]string{name, key}] = s
	}
	if reason := c.checkValue(option, s.rest); reason != "" {
		c.refuse(s, "%s: %s", name, reason)
	}
}

// checkValue returns what is wrong with the value of an option, or "".
func (c *checker) checkValue(option, value string) string {
	if r, isNumber := ranges[option]; isNumber && !isBetween(value, r[0], r[1]) {
		return fmt.Sprintf("'%s' is not a number between %d and %d", value, r[0], r[1])
	}
	switch option {
	case "address", "gateway":
		return checkAddress(value, c.family, option == "address")
	case "vxlan-local-tunnelip", "vxlan-svcnodeip":
		return checkAddress(value, Any, false)
	case "netmask":
		dotted := net.IPMask(net.ParseIP(value).To4())
		if _, bits := dotted.Size(); bits == 0 && !isBetween(value, 0, map[bool]int{true: 32, false: 128}[c.family == IPv4]) {
			return fmt.Sprintf("'%s' is neither a netmask nor a prefix length", value)
		}
	case "bridge-vids":
		return checkVLANs(value)
	case "ovs-options":
		for word := range strings.FieldsSeq(value) {
			if tag, is := strings.CutPrefix(word, "tag="); is && !isBetween(tag, 0, 4094) {
				return fmt.Sprintf("the VLAN tag '%s' is not between 0 and 4094", tag)
			}
		}
	case "ovs-type":
		if !slices.Contains([]string{OVSBridge, OVSBond, OVSPort, OVSInt, "OVSPatchPort", "OVSTunnel"}, value) {
			return fmt.Sprintf("'%s' is not a type of Open vSwitch", value)
		}
	case "bond-mode":
		if !slices.Contains(modes, value) && !isBetween(value, 0, len(modes)-1) {
			return fmt.Sprintf("'%s' is not a bonding mode; expected one of %s", value, strings.Join(modes, ", "))
		}
	case "hwaddress":
		if mac, err := net.ParseMAC(strings.TrimSpace(strings.TrimPrefix(value, "ether "))); value != "random" && (err != nil || mac[0]&1 != 0) {
			return fmt.Sprintf("'%s' is not a unicast MAC address", value)
		}
	}
	return ""
}

func checkAddress(value, family string, mayHavePrefix bool) string {
	address, err := netip.ParseAddr(value)
	if prefix, e := netip.ParsePrefix(value); e == nil && mayHavePrefix {
		address, err = prefix.Addr(), nil
	}
	switch {
	case err != nil:
		return fmt.Sprintf("'%s' is not an IP address", value)
	case family == IPv4 && !address.Is4():
		return fmt.Sprintf("%s is an IPv6 address, which belongs in a stanza of the family inet6", value)
	case family == IPv6 && address.Is4():
		return fmt.Sprintf("%s is an IPv4 address, which belongs in a stanza of the family inet", value)
	}
	return ""
}

func checkVLANs(list string) string {
	for _, item := range List(list) {
		first, last, isRange := strings.Cut(item, "-")
		if !isBetween(first, 1, 4094) || isRange && !isBetween(last, 1, 4094) {
			return fmt.Sprintf("'%s' is not a VLAN ID or a range between 1 and 4094", item)
		}
		if isRange && cmp.Or(len(first)-len(last), strings.Compare(first, last)) > 0 {
			return fmt.Sprintf("the range %s ends before it begins", item)
		}
	}
	return ""
}

// HasOption reports whether an interface has an option without a name in the API that begins with a prefix.
func (i *Interface) HasOption(prefix string) bool {
	return slices.ContainsFunc(slices.Concat(i.Options, i.Options6), func(line string) bool { return strings.HasPrefix(line, prefix) })
}

// addressing refuses a second default gateway, and warns of lines without effect.
func (c *checker) addressing(f *File) {
	warn := func(name, key, message string) { c.warnings = append(c.warnings, c.problem(name, key, message)) }
	inFileOrder := func(a, b string) int { return f.Interfaces[a].Priority - f.Interfaces[b].Priority }
	gateways := map[string]string{}
	for _, name := range slices.SortedFunc(maps.Keys(f.Interfaces), inFileOrder) {
		i := f.Interfaces[name]
		for _, key := range []string{"gateway", "gateway6"} {
			switch {
			case i.Set[key] == "" || i.HasOption("metric") || i.HasOption("vrf"):
			case gateways[key] != "":
				c.refused = append(c.refused, c.problem(name, key, fmt.Sprintf("a default gateway already exists on interface '%s'; remove one, or give it a metric", gateways[key])))
			default:
				gateways[key] = name
			}
		}
		if i.Set["bridge_stp"] == "on" && !isBetween(i.Set["bridge_fd"], 2, 30) && i.Set["bridge_fd"] != "0" {
			warn(name, "bridge_fd", "with STP, the forward delay must be between 2 and 30 seconds")
		}
		for _, port := range List(i.Set["bridge_ports"]) {
			if p := f.Interfaces[port]; p != nil && p.Set["method"] == "dhcp" {
				warn(port, "", fmt.Sprintf("DHCP has no effect on a port of the bridge %s; use the method manual", name))
			}
		}
	}
	for _, s := range c.starts {
		for name := range strings.FieldsSeq(s.rest) {
			if f.Interfaces[name] == nil {
				c.warnings = append(c.warnings, text.Error{Line: s.number, Key: s.word, Message: name + " has no stanza in this file"})
			}
		}
	}
}

// IsKnownMethod reports whether a method of a stanza can be applied without ifupdown.
func IsKnownMethod(method string) bool { return slices.Contains(methods, method) }
