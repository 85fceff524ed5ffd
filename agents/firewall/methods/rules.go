package methods

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"etcpve/agents/kit/method"
	"etcpve/cfs/format/datacenter"
	"etcpve/cfs/format/firewall"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/format/view"
)

func action() *schema.Property {
	return schema.Matching(`[A-Za-z][A-Za-z0-9\-\_]+`).Short(2).Long(20).Help("ACCEPT, DROP or REJECT. In a rule of type group, the name of the security group.")
}

func direction() *schema.Property {
	return schema.Choice("in", "out", "forward", "group").Help("Direction of the traffic (in, out or forward), or group to insert a security group.")
}

// ruleKeys are the settings of a new rule.
func ruleKeys() schema.Keys {
	return schema.Keys{
		"action": action().Must(), "type": direction().Must(),
		"comment":   schema.Text().Help("A free-form comment."),
		"dest":      schema.Named("pve-fw-addr-spec").Long(512).Help("Destination to match: IP addresses, networks, an alias, or an IP set written as +NAME."),
		"dport":     schema.Named("pve-fw-dport-spec").Help("Destination ports, such as 80,443 or 6000:6010."),
		"enable":    schema.Integer().Min(0).Help("Enable (1) or disable (0) the rule."),
		"icmp-type": schema.Named("pve-fw-icmp-type-spec").Help("The ICMP type to match."),
		"iface":     schema.Named("pve-iface").Long(20).Short(2).Help("The network interface to match. For a guest, use net0, net1 and so on."),
		"log":       schema.Choice(firewall.LogLevels...).Help("Log level for packets that match the rule."),
		"macro":     schema.Text().Long(128).Help("A macro that stands for predefined protocols and ports, such as SSH."),
		"proto":     schema.Named("pve-fw-protocol-spec").Help("The IP protocol to match, such as tcp, udp or icmp."),
		"source":    schema.Named("pve-fw-addr-spec").Long(512).Help("Source to match: IP addresses, networks, an alias, or an IP set written as +NAME."),
		"sport":     schema.Named("pve-fw-sport-spec").Help("Source ports, such as 80,443 or 6000:6010."),
	}
}

// list is the rules that a call is about: those of a group, if it names one.
func list(d *firewall.Document, c *method.Call) ([]firewall.Rule, error) {
	name := strings.ToLower(c.Values["group"])
	if name == "" {
		return d.Rules, nil
	}
	g, found := d.Group(name)
	if !found {
		return nil, fmt.Errorf("no such security group '%s'", name)
	}
	return g.Rules, nil
}

// find returns the rule that a call is about.
func find(d *firewall.Document, c *method.Call) (firewall.Rule, []firewall.Rule, error) {
	all, err := list(d, c)
	if err != nil {
		return firewall.Rule{}, nil, err
	}
	pos, err := strconv.Atoi(c.Values["pos"])
	if err != nil || pos >= len(all) {
		return firewall.Rule{}, nil, fmt.Errorf("no rule at position %s", c.Values["pos"])
	}
	return all[pos], all, nil
}

// shown is a rule as answers have it.
func shown(pos int, u firewall.Rule, digest string) method.Record {
	r := method.Record{"pos": pos, "type": u.Type, "action": u.Action, "enable": method.Flag(u.Enabled), "digest": digest}
	for name, value := range map[string]string{"macro": u.Macro, "iface": u.Iface, "source": u.Source, "dest": u.Dest, "proto": u.Proto, "dport": u.Dport,
		"sport": u.Sport, "icmp-type": u.ICMPType, "log": u.Log, "comment": u.Comment} {
		r.Put(name, value)
	}
	return r
}

func (s scope) listRules(_ context.Context, c *method.Call) (any, error) {
	d, digest, err := s.read(c)
	if err != nil {
		return nil, err
	}
	rules, err := list(d, c)
	all := []method.Record{}
	for i, u := range rules {
		all = append(all, shown(i, u, digest))
	}
	return all, err
}

func (s scope) oneRule(_ context.Context, c *method.Call) (any, error) {
	d, digest, err := s.read(c)
	if err != nil {
		return nil, err
	}
	u, _, err := find(d, c)
	if err != nil {
		return nil, err
	}
	pos, _ := strconv.Atoi(c.Values["pos"]) // it was found
	r := shown(pos, u, digest)
	r["pos"] = strconv.Itoa(pos) // Proxmox VE sends a string here, and the Terraform provider of bpg reads nothing else
	return r, nil
}

// fill writes the settings of a call into a rule.
func fill(u *firewall.Rule, c *method.Call) error {
	for name, to := range map[string]*string{"type": &u.Type, "action": &u.Action, "macro": &u.Macro, "iface": &u.Iface, "source": &u.Source, "dest": &u.Dest,
		"proto": &u.Proto, "dport": &u.Dport, "sport": &u.Sport, "icmp-type": &u.ICMPType, "log": &u.Log, "comment": &u.Comment} {
		if value, given := c.Values[name]; given {
			*to = strings.Join(strings.Fields(value), " ") // a note may have had several lines
		}
		if slices.Contains(schema.SplitList(c.Values["delete"]), name) {
			*to = ""
		}
	}
	if value, given := c.Values["enable"]; given {
		u.Enabled = strings.Trim(value, "0") != ""
	}
	foldNames(u)
	if u.Macro == "" {
		return nil
	}
	m, known := firewall.FindMacro(u.Macro)
	if !known {
		return method.BadParameter(map[string]string{"macro": fmt.Sprintf("unknown macro '%s'", u.Macro)})
	}
	u.Macro = m.Name
	return nil
}

// foldNames writes the security group and the IP sets of a rule in lower case, as their
// definitions are read. The names of the SDN's sets keep their case.
func foldNames(u *firewall.Rule) {
	if u.Type == "group" {
		u.Action = strings.ToLower(u.Action)
	}
	for _, address := range []*string{&u.Source, &u.Dest} {
		if strings.HasPrefix(*address, "+") && !strings.HasPrefix(*address, "+sdn/") {
			*address = strings.ToLower(*address)
		}
	}
}

// insert returns the text with a rule at a position of a list, or at its end.
func insert(d *firewall.Document, c *method.Call, rules []firewall.Rule, pos int, line string) (string, error) {
	switch group, inGroup := d.Group(strings.ToLower(c.Values["group"])); {
	case pos < len(rules):
		return d.Splice(rules[pos].Line, 0, line)
	case inGroup:
		return d.Append(group.Line, line)
	}
	return d.Add("rules", line)
}

func (s scope) addRule(ctx context.Context, c *method.Call) error {
	return s.edit(ctx, c, func(d *firewall.Document) (string, error) {
		rules, err := list(d, c)
		if err != nil {
			return "", err
		}
		u := firewall.Rule{}
		if err := fill(&u, c); err != nil {
			return "", err
		}
		pos, err := s.newRulePosition(c)
		if err != nil {
			return "", err
		}
		return insert(d, c, rules, pos, u.String())
	})
}

// newRulePosition returns where a call wants its rule. Proxmox VE ignores pos, and some of its
// clients rely on that: they move rule 0 afterwards.
func (s scope) newRulePosition(c *method.Call) (int, error) {
	options, err := view.Of(s.Tree).Text(datacenter.File)
	given := c.Values["pos"]
	if c.Has("moveto") || datacenter.Parse(options).Get("firewall-rule-pos") == "ignore" {
		given = c.Values["moveto"]
	}
	pos, _ := strconv.Atoi(given) // 0 if it was not given
	return pos, err
}

func (s scope) setRule(ctx context.Context, c *method.Call) error {
	return s.edit(ctx, c, func(d *firewall.Document) (string, error) {
		u, rules, err := find(d, c)
		if err != nil {
			return "", err
		}
		to, err := strconv.Atoi(c.Values["moveto"])
		if err != nil { // it stays where it is
			if err := fill(&u, c); err != nil {
				return "", err
			}
			return d.Splice(u.Line, 1, u.String())
		}
		// The line in front of which it goes counts while the rule still is where it was.
		line := u.String()
		if to < len(rules) && rules[to].Line <= u.Line {
			return firewall.Parse(s.kind, d.File, d.Delete(u.Line)).Splice(rules[to].Line, 0, line)
		}
		text, err := insert(d, c, rules, to, line)
		return firewall.Parse(s.kind, d.File, text).Delete(u.Line), err
	})
}

func (s scope) removeRule(ctx context.Context, c *method.Call) error {
	return s.edit(ctx, c, func(d *firewall.Document) (string, error) {
		u, _, err := find(d, c)
		return d.Delete(u.Line), err
	})
}
