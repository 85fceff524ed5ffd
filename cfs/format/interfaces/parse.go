package interfaces

import (
	"cmp"
	"maps"
	"net"
	"slices"
	"strconv"
	"strings"

	"etcpve/cfs/format/text"
)

// names are the settings that the API knows, by their option in the file. Underscores and
// hyphens are the same there.
var names = func() map[string]string {
	all := map[string]string{"bond-slaves": "slaves", "ovs-mtu": "mtu"}
	for _, name := range []string{"address", "netmask", "gateway", "broadcast", "mtu",
		"bridge_ports", "bridge_stp", "bridge_fd", "bridge_vlan_aware", "bridge_vids", "bridge-disable-mac-learning",
		"bridge-access", "bridge-learning", "bridge-arp-nd-suppress", "bridge-unicast-flood", "bridge-multicast-flood",
		"slaves", "bond_mode", "bond_miimon", "bond_xmit_hash_policy", "bond-primary", "uplink-id", "link-type",
		"vlan-raw-device", "vlan-id", "vlan-protocol", "vxlan-id", "vxlan-svcnodeip", "vxlan-physdev", "vxlan-local-tunnelip", "vxlan-remoteip",
		"ovs_type", "ovs_ports", "ovs_bridge", "ovs_bonds", "ovs_options"} {
		all[strings.ReplaceAll(name, "_", "-")] = name
	}
	return all
}()

// lists are settings of which each line has a part.
var lists = []string{"bridge_ports", "slaves", "vxlan-remoteip", "ovs_ports", "ovs_bonds"}

// Modes are what bonds call their numbers.
var modes = []string{"balance-rr", "active-backup", "balance-xor", "broadcast", "802.3ad", "balance-tlb", "balance-alb"}

// A parser is at a line of the file.
type parser struct {
	*File
	place  int        // of the stanza or line that was last
	at     *Interface // the stanza it is in, or nil
	family string
	starts map[string]bool // names after "auto"

	comments string // between stanzas, since the last interface
}

// A statement is a line with the lines that continue it, without blanks around it.
type statement struct {
	number     int // of its first line
	text       string
	word, rest string
}

func statements(content string) (all []statement) {
	before, first := "", 0
	end := func(line string) {
		word, rest, _ := strings.Cut(strings.ReplaceAll(line, "\t", " "), " ")
		all = append(all, statement{first, line, word, strings.TrimSpace(rest)})
		before, first = "", 0
	}
	for _, line := range text.Lines(content) {
		first = cmp.Or(first, line.Number)
		words := before + strings.TrimSpace(line.Words())
		if rest, goesOn := strings.CutSuffix(words, `\`); goesOn && !strings.HasPrefix(words, "#") {
			before = rest
		} else {
			end(words)
		}
	}
	end(strings.TrimSpace(before))
	return all
}

func (s statement) isComment() bool { return strings.HasPrefix(s.text, "#") }

// startsInterfaces reports whether the statement lists interfaces to bring up.
func (s statement) startsInterfaces() bool {
	return s.word == "auto" || strings.HasPrefix(s.word, "allow-")
}

// endsStanza reports whether the statement cannot be a part of the stanza before it.
func (s statement) endsStanza() bool {
	return s.text == "" || s.startsInterfaces() || slices.Contains([]string{"iface", "mapping", "source", "source-directory"}, s.word)
}

// option returns the first word in the spelling with hyphens.
func (s statement) option() string { return strings.ReplaceAll(s.word, "_", "-") }

// eachStatement calls visit with each statement and the interface whose stanza it is in, or "".
func eachStatement(content string, visit func(name string, s statement)) {
	name := ""
	for _, s := range statements(content) {
		if s.word == "iface" {
			name, _, _ = strings.Cut(s.rest, " ")
		} else if s.endsStanza() {
			name = ""
		}
		visit(name, s)
	}
}

// Parse reads the file, and joins what the kernel has. A line that is neither known nor an
// option of a stanza is kept where it is.
func Parse(content string, links map[string]Link) *File {
	p := &parser{File: &File{Interfaces: map[string]*Interface{}, above: map[string]string{}, isCRLF: strings.Contains(content, "\r\n")}, place: 1, starts: map[string]bool{}}
	for _, s := range statements(content) {
		p.line(s)
	}
	p.above[""] = p.comments
	p.join(links)
	for _, name := range slices.Sorted(maps.Keys(p.Interfaces)) {
		settle(name, p.Interfaces[name])
	}
	for name, i := range p.Interfaces {
		if i.Type == VLAN { // is there where its device is
			parent := p.Interfaces[i.Set["vlan-raw-device"]]
			i.Exists = parent != nil && parent.Exists
		}
		i.Autostart = p.starts[name]
	}
	p.Lines = slices.DeleteFunc(p.Lines, p.implied)
	if p.Interfaces["lo"] == nil {
		lo := New(Loopback)
		lo.Set["method"], lo.Autostart, lo.Priority = "loopback", true, 1
		p.Interfaces["lo"] = lo
	}
	return p.File
}

// line takes the next statement.
func (p *parser) line(s statement) {
	line, word, rest := s.text, s.word, s.rest
	class, allowed := strings.CutPrefix(word, "allow-")
	switch {
	case line == "":
		p.at = nil
	case strings.HasPrefix(line, "#"):
		if p.at != nil {
			p.at.Set["comments"+p.second()] += strings.TrimRight(line[1:], " \t") + "\n"
		} else if line == "#" && p.comments != "" || !strings.Contains(header, line+"\n") {
			p.comments += line + "\n"
		}
	case word == "auto", allowed && slices.Contains([]string{"auto", "ovs", "hotplug"}, class):
		p.at = nil
		for name := range strings.FieldsSeq(rest) {
			p.starts[name] = true
		}
	case word == "iface" && rest != "":
		p.stanza(strings.Fields(rest))
	case word == "mapping", word == "source", word == "source-directory", allowed, p.at == nil:
		p.foreign(line, word == "mapping")
	default:
		p.option(word, rest, line)
	}
}

// foreign keeps a line that belongs to no interface. Those of a mapping stay together.
func (p *parser) foreign(line string, begins bool) {
	if n := len(p.Lines); !begins && n > 0 && strings.HasPrefix(p.Lines[n-1].Text, "mapping ") && p.Lines[n-1].Priority == p.place && !strings.HasPrefix(line, "source") {
		p.Lines[n-1].Text += "\n\t" + line
		return
	}
	p.at = nil
	p.place++
	p.Lines = append(p.Lines, Line{p.place, line})
}

// implied reports whether a line starts ports with their bridge, which names them itself.
func (p *parser) implied(l Line) bool {
	words := strings.Fields(l.Text)
	name, allowed := strings.CutPrefix(words[0], "allow-")
	bridge := p.Interfaces[name]
	return allowed && bridge != nil && bridge.Type == OVSBridge && !slices.ContainsFunc(words[1:], func(port string) bool {
		return !slices.Contains(List(bridge.Set["ovs_ports"]), port)
	})
}

// stanza begins one: NAME [FAMILY METHOD].
func (p *parser) stanza(words []string) {
	i := p.Interfaces[words[0]]
	if i == nil {
		p.place++
		i = New("")
		i.Families, i.Priority = nil, p.place
		p.Interfaces[words[0]] = i
	}
	p.at, p.family = i, Any
	p.above[words[0]], p.comments = p.above[words[0]]+p.comments, ""
	if len(words) > 1 {
		p.family = words[1]
	}
	if len(words) > 2 {
		i.Set["method"+suffix(p.family)] = words[2]
	}
	if !slices.Contains(i.Families, p.family) {
		i.Families = append(i.Families, p.family)
	}
}

// suffix ends the names of settings of IPv6.
func suffix(family string) string {
	if family == IPv6 {
		return "6"
	}
	return ""
}

// second is the suffix of what stands once for each stanza.
func (p *parser) second() string {
	if len(p.at.Families) > 1 && p.family == p.at.Families[1] {
		return "6"
	}
	return ""
}

// option takes one of a stanza.
func (p *parser) option(word, value, line string) {
	set := p.at.Set
	name, known := names[strings.ReplaceAll(word, "_", "-")]
	if name == "address" || name == "netmask" || name == "gateway" || name == "broadcast" {
		family := p.family
		if family == Any && strings.Contains(value, ":") {
			family = IPv6
		}
		name += suffix(family)
	}
	switch {
	case known && slices.Contains(lists, name):
		if value == "none" {
			value = ""
		}
		set[name] = strings.TrimSpace(set[name] + " " + value)
	case known && (set[name] == "" || !strings.HasPrefix(name, "address")):
		set[name] = value
	case p.second() != "":
		p.at.Options6 = append(p.at.Options6, line)
	default:
		p.at.Options = append(p.at.Options, line)
	}
}

// join adds what the kernel has.
func (p *parser) join(links map[string]Link) {
	for _, name := range slices.Sorted(maps.Keys(links)) {
		link := links[name]
		at := name
		for _, other := range link.Names {
			if p.Interfaces[name] == nil && p.Interfaces[other] != nil {
				at = other
			}
		}
		p.links = append(p.links, name)
		isHardware := link.Hardware || hardware.MatchString(name)
		i := p.Interfaces[at]
		if i == nil && isHardware {
			i = New("")
			p.Interfaces[at] = i
		}
		if i != nil {
			i.Exists, i.Active = isHardware, link.Active
		}
	}
}

// settle gives the settings of an interface the form that the API shows.
func settle(name string, i *Interface) {
	i.Type = typeOf(name, i)
	set := i.Set
	for _, end := range []string{"", "6"} {
		address(set, end)
	}
	switch i.Type {
	case Bridge:
		set["bridge_stp"] = map[bool]string{true: "on", false: "off"}[set["bridge_stp"] == "on" || set["bridge_stp"] == "yes"]
		set["bridge_fd"] = cmp.Or(set["bridge_fd"], "0")
		set["bridge_ports"] += ""
		if _, aware := set["bridge_vlan_aware"]; aware {
			set["bridge_vlan_aware"] = "1" // whatever was said: it is what the tools do
		}
	case Bond:
		if n, err := strconv.Atoi(set["bond_mode"]); err == nil && n >= 0 && n < len(modes) {
			set["bond_mode"] = modes[n]
		}
	case VLAN:
		if c := children.FindStringSubmatch(name); c != nil {
			set["vlan-raw-device"], set["vlan-id"] = cmp.Or(set["vlan-raw-device"], c[1]), c[3]
		} else if c := numbered.FindStringSubmatch(name); c != nil {
			set["vlan-id"] = cmp.Or(set["vlan-id"], c[1])
		}
	case OVSPort, OVSInt:
		take(set, "tag", "ovs_tag")
	case OVSBond:
		take(set, "tag", "ovs_tag")
		take(set, "bond_mode", "bond_mode")
		if take(set, "lacp", "lacp"); set["lacp"] == "active" && strings.HasPrefix(set["bond_mode"], "balance-") {
			set["bond_mode"] = "lacp-" + set["bond_mode"]
			delete(set, "lacp")
		} else if set["lacp"] != "" {
			set["ovs_options"] = strings.TrimSpace(set["ovs_options"] + " lacp=" + set["lacp"])
			delete(set, "lacp")
		}
	}
}

// take moves a part of ovs_options to a setting of its own.
func take(set map[string]string, option, name string) {
	var rest []string
	for _, word := range strings.Fields(set["ovs_options"]) {
		if value, is := strings.CutPrefix(word, option+"="); is {
			set[name] = value
		} else {
			rest = append(rest, word)
		}
	}
	if set["ovs_options"] = strings.Join(rest, " "); len(rest) == 0 {
		delete(set, "ovs_options")
	}
}

// address splits an address from its prefix, and says both together.
func address(set map[string]string, end string) {
	whole, mask, _ := strings.Cut(set["address"+end], "/")
	if whole == "" {
		return
	}
	set["address"+end] = whole
	if mask = cmp.Or(mask, set["netmask"+end]); mask == "" {
		set["cidr"+end] = whole + "/" + map[string]string{"": "32", "6": "128"}[end]
		return
	}
	mask = Length(mask)
	set["netmask"+end], set["cidr"+end] = mask, whole+"/"+mask
}

// Length returns a mask as the length of its network: 255.255.255.0 is 24.
func Length(mask string) string {
	if dotted := net.ParseIP(mask).To4(); dotted != nil {
		ones, _ := net.IPMask(dotted).Size()
		return strconv.Itoa(ones)
	}
	return mask
}
