package trace

import (
	"cmp"
	"errors"
	"net/netip"
	"strconv"

	"etcpve/agents/firewall"
	"etcpve/cfs/format/schema"
)

// A Question is a packet that somebody wants to send from one zone to another.
type Question struct {
	Packet   firewall.Packet
	From, To Zone
}

// zoneForm is what a packet of a simulation can come from and go to.
const zoneForm = `(host|outside|nfvm|vm\d+(i\d+)?|ct\d+|([a-zA-Z][a-zA-Z0-9]{0,9})/(\S+))`

// Keys returns the parameters of a question.
func Keys() schema.Keys {
	port := func(whose string) *schema.Property {
		return schema.Integer().Min(1).Max(65535).Help(whose + " port.")
	}
	return schema.Keys{
		"dest":     schema.Named("ip").Help("Destination IP address."),
		"source":   schema.Named("ip").Help("Source IP address."),
		"dport":    port("Destination"),
		"sport":    port("Source"),
		"from":     schema.Matching(zoneForm).Else("outside").Help("The zone that the packet comes from, such as outside, host or vm100."),
		"to":       schema.Matching(zoneForm).Else("host").Help("The zone that the packet goes to, such as outside, host or vm100."),
		"protocol": schema.Matching(`(tcp|udp)`).Else("tcp").Help("IP protocol of the packet."),
	}
}

// Question reads the values of Keys.
func (m Map) Question(value func(key string) string) (q Question, err error) {
	if q.From, err = m.Zone(cmp.Or(value("from"), "outside")); err != nil {
		return q, err
	}
	if q.To, err = m.Zone(cmp.Or(value("to"), "host")); err != nil {
		return q, err
	}
	q.Packet, err = packetOf(value, q.From, q.To, m.Node)
	return q, err
}

// anyAddress stands for an address that the caller did not give: one that
// belongs to nobody here.
var anyAddress = map[bool]netip.Addr{
	true:  netip.MustParseAddr("192.0.2.1"),
	false: netip.MustParseAddr("2001:db8::1"),
}

func packetOf(value func(string) string, from, to Zone, n firewall.Node) (p firewall.Packet, err error) {
	p = firewall.OpeningPacket()
	p.Protocol = cmp.Or(value("protocol"), p.Protocol)
	if p.Source, err = addressOf(value("source"), from, n); err != nil {
		return p, err
	}
	if p.Dest, err = addressOf(value("dest"), to, n); err != nil {
		return p, err
	}
	// An address that was not given is of the family of the one that was.
	switch {
	case value("source") == "" && p.Source.Is4() != p.Dest.Is4():
		p.Source = anyAddress[p.Dest.Is4()]
	case p.Source.Is4() != p.Dest.Is4() && value("dest") == "":
		p.Dest = anyAddress[p.Source.Is4()]
	case p.Source.Is4() != p.Dest.Is4():
		return p, errors.New("source and destination must both be IPv4 or both be IPv6")
	}
	if p.Source.Is6() {
		p.FrameType = "IPv6"
	}
	for _, port := range []struct {
		name  string
		value *int
	}{{"sport", &p.SourcePort}, {"dport", &p.DestPort}} {
		if text := value(port.name); text != "" {
			if *port.value, err = strconv.Atoi(text); err != nil {
				return p, err
			}
		}
	}
	return p, nil
}

// addressOf returns an address that was given, or one that the zone would have.
func addressOf(given string, z Zone, n firewall.Node) (netip.Addr, error) {
	switch {
	case given != "":
		return netip.ParseAddr(given)
	case z.Bridge == "" && len(n.Rings) > 0:
		return n.Rings[0].Own, nil
	}
	return anyAddress[true], nil
}
