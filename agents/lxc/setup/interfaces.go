package setup

import (
	"fmt"
	"slices"
	"strings"

	"etcpve/cfs/format/lazyregexp"
)

// interfaces keeps /etc/network/interfaces of ifupdown: the stanzas of our NICs
// are written anew, whatever else stands there stays in its place.
func (c *Container) interfaces() error {
	const file = "/etc/network/interfaces"
	w := stanzas{nics: map[string]NIC{}, auto: map[string]bool{}, done: map[string]bool{}, cidr: c.writesPrefixes()}
	for _, n := range c.NICs {
		if c.Distribution == "alpine" && (n.IP6 == "dhcp" || n.IP6 == "auto") {
			n.IP6 = "manual" // busybox can do neither
		}
		if n.IP6 == "auto" && c.lacksAutoMethod() {
			n.IP6 = "manual" // the kernel accepts router advertisements by itself
		}
		if n.IP != "" || n.IP6 != "" || n.Gateway != "" || n.Via6 != "" {
			w.nics[n.Name] = n
		}
	}
	if len(w.nics) == 0 {
		return nil
	}
	text := ""
	if c.root.IsFile(file) {
		var err error
		if text, err = c.root.Read(file); err != nil {
			return err
		}
	}
	return c.put(file, w.rewrite(text))
}

// lacksAutoMethod reports whether the root has Debian's ifupdown2, whose ifup fails on "inet6 auto".
// Proxmox's has an add-on for it.
func (c *Container) lacksAutoMethod() bool {
	const addons = "/usr/share/ifupdown2/addons"
	return c.root.IsDir(addons) && !c.root.IsFile(addons+"/auto.py")
}

// writesPrefixes reports whether ifupdown reads an address with its prefix.
func (c *Container) writesPrefixes() bool {
	return c.Distribution == "debian" && c.Version.from(10, 0) || c.Distribution == "alpine" && c.Version.from(3, 13)
}

// stanzas is the new text while the old one is read.
type stanzas struct {
	nics map[string]NIC // ours, by name
	auto map[string]bool
	done map[string]bool // "eth0 inet"
	cidr bool

	text    strings.Builder
	open    bool // a stanza of ours is being read
	nic     string
	family  string   // "inet" or "inet6"
	options []string // of that stanza, foreign ones
}

var (
	ifaceLine = lazyregexp.New(`^\s*iface\s+(\S+)\s+(inet6?)\s+\S+\s*$`)
	autoLine  = lazyregexp.New(`^\s*auto\s*(.*)$`)
	otherLine = lazyregexp.New(`^\s*(?:mapping\s|allow-|source\s|source-directory\s)`)
	option    = lazyregexp.New(`^\s*((\S+)\s.*)$`)
	ourBlock  = lazyregexp.New(`^# --- (?:BEGIN|END) PVE ---`)
)

func (w *stanzas) rewrite(old string) string {
	for line := range strings.Lines(old) {
		w.line(strings.TrimSuffix(line, "\n"))
	}
	w.close()
	apart := w.text.Len() > 0 && !strings.HasSuffix(w.text.String(), "\n\n")
	for _, name := range sortedNames(w.nics) {
		n := w.nics[name]
		for _, f := range []struct{ family, address string }{{"inet", n.IP}, {"inet6", n.IP6}} {
			if f.address == "" || w.done[name+" "+f.family] {
				continue
			}
			if apart {
				w.text.WriteByte('\n')
				apart = false
			}
			w.begin(name, f.family)
			w.close()
		}
	}
	if w.auto["lo"] {
		return w.text.String()
	}
	return "auto lo\niface lo inet loopback\niface lo inet6 loopback\n\n" + w.text.String()
}

func (w *stanzas) line(line string) {
	blank := strings.TrimSpace(line) == ""
	iface, auto := ifaceLine.FindStringSubmatch(line), autoLine.FindStringSubmatch(line)
	switch own := option.FindStringSubmatch(line); {
	case ourBlock.MatchString(line):
		if w.open {
			w.options = append(w.options, line)
		}
		return
	case strings.HasPrefix(line, "#"):
	case blank && w.open:
		w.close()
		return
	case blank:
	case iface != nil:
		w.close()
		if _, ours := w.nics[iface[1]]; ours {
			w.begin(iface[1], iface[2])
			return
		}
	case auto != nil:
		for name := range strings.FieldsSeq(auto[1]) {
			w.auto[name] = true
		}
		w.close()
	case otherLine.MatchString(line):
		w.close()
	case w.open && own != nil:
		if !slices.Contains([]string{"address", "netmask", "gateway", "broadcast"}, own[2]) {
			w.options = append(w.options, own[1])
		}
		return
	}
	w.text.WriteString(line + "\n")
}

func (w *stanzas) begin(name, family string) {
	w.open, w.nic, w.family, w.options = true, name, family, nil
}

// close writes the stanza that was read, as it shall be now.
func (w *stanzas) close() {
	if !w.open {
		return
	}
	w.open = false
	w.done[w.nic+" "+w.family] = true
	if !w.auto[w.nic] {
		w.auto[w.nic] = true
		fmt.Fprintf(&w.text, "auto %s\n", w.nic)
	}
	n := w.nics[w.nic]
	address, gateway := n.IP, n.Gateway
	if w.family == "inet6" {
		address, gateway = n.IP6, n.Via6
	}
	switch {
	case address == "":
		return
	case !static(address):
		fmt.Fprintf(&w.text, "iface %s %s %s\n\n", w.nic, w.family, address)
		return
	}
	fmt.Fprintf(&w.text, "iface %s %s static\n", w.nic, w.family)
	w.address(address)
	switch {
	case gateway == "":
	case reachable(gateway, address):
		fmt.Fprintf(&w.text, "\tgateway %s\n", gateway)
	default:
		fmt.Fprintf(&w.text, "%s\t%s\n%s", blockBegin, strings.Join(routes(w.nic, gateway), "\n\t"), blockEnd)
	}
	for _, o := range withoutRoutes(w.options) {
		fmt.Fprintf(&w.text, "\t%s\n", o)
	}
	w.text.WriteByte('\n')
}

func (w *stanzas) address(address string) {
	switch bare, prefix, _ := strings.Cut(address, "/"); {
	case w.cidr:
		fmt.Fprintf(&w.text, "\taddress %s\n", address)
	case w.family == "inet":
		bare, mask := netmask(address)
		fmt.Fprintf(&w.text, "\taddress %s\n\tnetmask %s\n", bare, mask)
	default:
		fmt.Fprintf(&w.text, "\taddress %s\n\tnetmask %s\n", bare, prefix)
	}
}

// routes reach a gateway that is outside of the NIC's network.
func routes(nic, gateway string) []string {
	return []string{
		"post-up ip route add " + gateway + " dev " + nic,
		"post-up ip route add default via " + gateway + " dev " + nic,
		"pre-down ip route del default via " + gateway + " dev " + nic,
		"pre-down ip route del " + gateway + " dev " + nic,
	}
}

var firstRoute = lazyregexp.New(`^post-up\s+ip\s+route\s+add\s+(\S+)\s+dev\s+(\S+)$`)

// withoutRoutes drops the routes that were written here earlier: those in a
// block, else, from the time before there were blocks, the four lines themselves.
func withoutRoutes(options []string) (foreign []string) {
	if slices.ContainsFunc(options, ourBlock.MatchString) {
		inside := false
		for _, o := range options {
			if ourBlock.MatchString(o) {
				inside = strings.Contains(o, "BEGIN")
			} else if !inside {
				foreign = append(foreign, o)
			}
		}
		return foreign
	}
	for i := 0; i < len(options); i++ {
		if m := firstRoute.FindStringSubmatch(options[i]); m != nil && i+4 <= len(options) && slices.EqualFunc(options[i:i+4], routes(m[2], m[1]), sameWords) {
			i += 3
			continue
		}
		foreign = append(foreign, options[i])
	}
	return foreign
}

func sameWords(a, b string) bool { return slices.Equal(strings.Fields(a), strings.Fields(b)) }
