package spec

import (
	"cmp"
	"fmt"
	"maps"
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
	for _, family := range s.Families {
		s.applyMethod(l, family)
	}
	for _, value := range s.all("address") {
		if a, ok := s.address(value); ok && !slices.ContainsFunc(l.Addresses, a.Same) {
			l.Addresses = append(l.Addresses, a)
		}
	}
	for _, value := range s.all("gateway") {
		via, err := parseAddr(value)
		if !s.check("gateway", err) {
			continue
		}
		r := Route{To: defaultDestination(FamilyOf(via)), Via: via, Link: l.Name, Table: MainTable, VRF: s.get("vrf")}
		r.Metric = cmp.Or(s.metric(FamilyOf(via)), defaultMetric(r.To))
		r.OnLink = !via.IsLinkLocalUnicast() && !slices.ContainsFunc(l.Addresses, func(a Address) bool { return a.Reaches(via) })
		l.Routes = append(l.Routes, r)
	}
	s.commands(l)
	if !l.Kind.HasDevice() && len(l.Addresses)+len(l.DHCP) > 0 {
		s.failf("address", "an interface of type %s cannot have an address", l.Kind)
	}
}

func (s *stanza) applyMethod(l *Link, family string) {
	method := s.method(family)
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

// address reads one address. The options that describe an address belong to the first of its family.
func (s *stanza) address(value string) (a Address, ok bool) {
	suffix := ""
	if strings.Contains(value, ":") {
		suffix = "6"
	}
	if mask := s.Set["netmask"+suffix]; mask != "" && !strings.Contains(value, "/") {
		value += "/" + mask
	}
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
	if value != s.Set["cidr"] {
		return a, true
	}
	if peer := s.get("pointopoint"); peer != "" {
		a.Peer, err = parsePrefix(peer)
		s.check("pointopoint", err)
		a.Prefix = netip.PrefixFrom(a.Prefix.Addr(), 32)
	}
	if broadcast := s.get("broadcast"); broadcast != "" && broadcast != "+" {
		a.Broadcast, err = parseAddr(broadcast)
		s.check("broadcast", err)
	}
	return a, true
}

// metric returns that of the gateway of a family, or 0.
func (s *stanza) metric(family Family) (metric uint32) {
	for n, l := range s.lines {
		if l.key == "metric" && (l.family == interfaces.Any || (l.family == interfaces.IPv6) == (family == 6)) {
			value, err := strconv.ParseUint(l.value, 10, 32)
			if err != nil {
				s.failf("metric", "'%s' is not a number", l.value)
			}
			s.lines[n].used, metric = true, uint32(value)
		}
	}
	return metric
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
				l.Commands = append(l.Commands, Command{phase, line.value, line.family, s.method(line.family)})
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
	for _, name := range slices.Sorted(maps.Keys(c.links)) {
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
