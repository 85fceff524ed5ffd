package spec

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"etcpve/cfs/format/interfaces"
)

func parseAddr(s string) (netip.Addr, error) {
	ip, err := netip.ParseAddr(s)
	if err != nil || ip.Zone() != "" {
		return ip, fmt.Errorf("'%s' is not an IP address", s)
	}
	return ip, nil
}

// addressing adds a stanza's methods, addresses, gateways and commands to a link. The stanza is the
// link's own, or that of an alias.
func (c *converter) addressing(s *stanza, l *Link) {
	for _, from := range s.Stanzas {
		s.applyMethod(l, from)
		s.addAddresses(l, from)
	}
	for _, from := range s.Stanzas {
		s.addGateways(l, from)
	}
	s.commands(l)
	if !l.Kind.HasDevice() && len(l.Addresses)+len(l.DHCP) > 0 {
		s.failf("address", "an interface of type %s cannot have an address", l.Kind)
	}
}

// addAddresses takes those of one stanza. Its nth netmask belongs to its nth address, and the last
// one also to those that follow. The other options describe its first IPv4 address.
func (s *stanza) addAddresses(l *Link, from *interfaces.Stanza) {
	masks, isFirst := s.allIn(from, "netmask"), true
	for n, value := range s.allIn(from, "address") {
		if len(masks) > 0 && !strings.Contains(value, "/") {
			value += "/" + interfaces.Length(masks[min(n, len(masks)-1)])
		}
		a, ok := s.address(value)
		if ok && isFirst && a.Family() == 4 {
			s.describeAddress(&a, from)
			isFirst = false
		}
		if ok && !slices.ContainsFunc(l.Addresses, a.Same) {
			l.Addresses = append(l.Addresses, a)
		}
	}
}

func (s *stanza) addGateways(l *Link, from *interfaces.Stanza) {
	var metric uint64
	for _, value := range s.allIn(from, "metric") {
		var err error
		if metric, err = strconv.ParseUint(value, 10, 32); err != nil {
			s.failf("metric", "'%s' is not a number", value)
		}
	}
	for _, value := range s.allIn(from, "gateway") {
		via, err := parseAddr(value)
		if !s.check("gateway", err) {
			continue
		}
		r := Route{To: defaultDestination(FamilyOf(via)), Via: via, Link: l.Name, Table: MainTable, VRF: s.get("vrf")}
		r.Metric = cmp.Or(uint32(metric), defaultMetric(r.To))
		r.OnLink = !via.IsLinkLocalUnicast() && !slices.ContainsFunc(l.Addresses, func(a Address) bool { return a.Reaches(via) })
		if !slices.ContainsFunc(l.Routes, func(other Route) bool { return other.Key() == r.Key() && other.Via == via }) {
			l.Routes = append(l.Routes, r)
		}
	}
}

func (s *stanza) applyMethod(l *Link, from *interfaces.Stanza) {
	family, method := from.Family, cmp.Or(from.Method, "manual")
	switch {
	case family != interfaces.IPv4 && family != interfaces.IPv6 && family != interfaces.Any:
		s.failf("iface", "the address family '%s' is not supported", family)
	case method == "dhcp" && family == interfaces.IPv6:
		l.DHCP = union(l.DHCP, []Family{6})
	case method == "dhcp":
		l.DHCP = union(l.DHCP, []Family{4})
	case method == "auto" && family == interfaces.IPv6:
		l.Settings["accept-ra"], l.Settings["autoconf"] = cmp.Or(l.Settings["accept-ra"], "2"), cmp.Or(l.Settings["autoconf"], "on")
	case method != "static" && method != "manual" && method != "loopback":
		s.failf("iface", "the method '%s' is not supported", method)
	}
}

// address reads one address.
func (s *stanza) address(value string) (a Address, ok bool) {
	var err error
	if a.Prefix, err = parsePrefix(value); !s.check("address", err) {
		return a, false
	}
	if ip := a.Prefix.Addr(); ip.IsMulticast() || ip.IsUnspecified() {
		if ip.IsMulticast() { // 0.0.0.0 is an old way to say "no address"
			s.failf("address", "%s is a multicast address", ip)
		}
		return a, false
	}
	if s.Type == interfaces.Alias && a.Family() == 4 && len(s.name) <= longestName {
		a.Label = s.name
	}
	return a, true
}

func (s *stanza) describeAddress(a *Address, from *interfaces.Stanza) {
	var err error
	for _, peer := range s.allIn(from, "pointopoint") {
		a.Peer, err = parsePrefix(peer)
		s.check("pointopoint", err)
		a.Prefix = netip.PrefixFrom(a.Prefix.Addr(), 32)
	}
	for _, broadcast := range s.allIn(from, "broadcast") {
		if broadcast != "+" && broadcast != "-" {
			a.Broadcast, err = parseAddr(broadcast)
			s.check("broadcast", err)
		}
	}
}

var phases = map[string]Phase{"pre-up": PreUp, "up": PostUp, "post-up": PostUp, "pre-down": PreDown, "down": PreDown, "post-down": PostDown}

// commands takes the commands of a stanza. Those that only add or delete a route become routes.
func (s *stanza) commands(l *Link) {
	var added []RouteKey
	for _, wantUp := range []bool{true, false} {
		for n, line := range s.lines {
			phase, is := phases[line.key]
			if !is || phase.IsUp() != wantUp {
				continue
			}
			s.lines[n].used = true
			r, deletes, isRoute := parseRouteCommand(l.Name, line.value)
			isRoute = isRoute && (r.Link == "" || r.Link == l.Name)
			switch {
			case isRoute && phase == PostUp && deletes:
				l.NoRoutes = append(l.NoRoutes, r)
			case isRoute && phase == PostUp:
				l.Routes, added = union(l.Routes, []Route{r}), append(added, r.Key())
			case isRoute && deletes && !wantUp && slices.Contains(added, r.Key()): // it is removed with the link
			case line.value != "":
				l.Commands = append(l.Commands, newCommand(phase, line))
			}
		}
	}
}

// newCommand gives a command the options of its stanza that it uses as variables, such as IF_ADDRESS.
func newCommand(phase Phase, l line) Command {
	c := Command{Phase: phase, Text: l.value, Family: l.from.Family, Method: cmp.Or(l.from.Method, "manual")}
	for _, o := range l.from.Lines {
		if name := "IF_" + strings.ToUpper(strings.ReplaceAll(o.Key, "-", "_")); strings.Contains(c.Text, name) {
			value := o.Value
			if o.Key == "address" {
				value, _, _ = strings.Cut(value, "/")
			}
			c.Env = append(c.Env, name+"="+value)
		}
	}
	return c
}

// dropAddressesOfPorts takes addresses, DHCP and routes away from the ports of bridges and bonds, which
// receive no packets themselves. ifupdown2 ignores them too.
func (c *converter) dropAddressesOfPorts() {
	for name, ports := range Ports(c.links) {
		for _, port := range ports {
			l := c.links[port]
			if master := c.links[name]; master == nil || master.Kind == VRF || l == nil || l.Kind.IsOVS() {
				continue
			}
			if s := c.stanzas[port]; len(l.Addresses)+len(l.DHCP) > 0 {
				s.skipped = append(s.skipped, &interfaces.Error{Interface: port, Key: "address", Message: "addresses and DHCP are ignored on a port of " + name})
				l.Addresses, l.DHCP = nil, nil
				l.Routes = slices.DeleteFunc(l.Routes, func(r Route) bool { return r.Type == "" })
			}
		}
	}
}

// finishRoutes gives a route the link of its stanza if that reaches its gateway, and skips the
// second of two routes of which the kernel would keep one.
func (c *converter) finishRoutes() {
	type place struct {
		RouteKey
		vrf string
	}
	owners := map[place]Route{}
	for _, name := range InOrder(c.links) {
		l := c.links[name]
		var routes []Route
		for _, r := range l.Routes {
			if r.Link == "" && slices.ContainsFunc(l.Addresses, func(a Address) bool { return a.Reaches(r.Via) }) {
				r.Link = name
			}
			at := place{r.Key(), r.VRF}
			if first, taken := owners[at]; !taken {
				owners[at], routes = r, append(routes, r)
			} else if first != r { // the link works without it, as with ifupdown2
				s := c.stanzas[name]
				s.skipped = append(s.skipped, &interfaces.Error{Interface: name, Key: "gateway",
					Message: fmt.Sprintf("the route %s is ignored, because the route %s has the same metric", r, first)})
			}
		}
		l.Routes = routes
	}
}
