package methods

import (
	"context"
	"maps"
	"slices"

	"etcpve/agents/kit/method"
	"etcpve/cfs/format/firewall"
	"etcpve/cfs/format/schema"
)

// optionKeys are the options of a kind of file; firewall(5) describes them.
func optionKeys(kind firewall.Scope) schema.Keys {
	level := func() *schema.Property { return schema.Choice(firewall.LogLevels...) }
	policy := func() *schema.Property { return schema.Choice("ACCEPT", "REJECT", "DROP") }
	keys := schema.Keys{}
	switch kind {
	case firewall.Cluster:
		keys = schema.Keys{
			"ebtables": schema.Bool().Else(1), "enable": schema.Integer().Min(0).Else(0),
			"policy_in": policy().Else("DROP"), "policy_out": policy().Else("ACCEPT"), "policy_forward": schema.Choice("ACCEPT", "DROP"),
			"log_ratelimit": schema.Nested(schema.Keys{
				"burst": schema.Integer().Min(0).Else(5), "enable": schema.Bool().Else(1).Must().Bare(),
				"rate": schema.Matching(`[1-9][0-9]*\/(second|minute|hour|day)`).Else("1/second"),
			}),
		}
	case firewall.Host:
		keys = schema.Keys{
			"enable": schema.Bool().Else(1), "log_level_forward": level(), "log_level_in": level(), "log_level_out": level(), "log_nf_conntrack": schema.Bool().Else(0),
			"ndp": schema.Bool().Else(1), "nf_conntrack_allow_invalid": schema.Bool().Else(0), "nf_conntrack_helpers": schema.Named("pve-fw-conntrack-helper").Else(""),
			"nf_conntrack_max": schema.Integer().Min(32768).Else(262144), "nf_conntrack_tcp_timeout_established": schema.Integer().Min(7875).Else(432000),
			"nf_conntrack_tcp_timeout_syn_recv": schema.Integer().Min(30).Max(60).Else(60), "nftables": schema.Bool().Else(0), "nosmurfs": schema.Bool(),
			"protection_synflood": schema.Bool().Else(0), "protection_synflood_burst": schema.Integer().Else(1000), "protection_synflood_rate": schema.Integer().Else(200),
			"smurf_log_level": level(), "tcp_flags_log_level": level(), "tcpflags": schema.Bool().Else(0),
		}
	case firewall.Guest:
		keys = schema.Keys{
			"dhcp": schema.Bool().Else(0), "enable": schema.Bool().Else(0), "ipfilter": schema.Bool(), "log_level_in": level(), "log_level_out": level(),
			"macfilter": schema.Bool().Else(1), "ndp": schema.Bool().Else(1), "policy_in": policy().Else("DROP"), "policy_out": policy().Else("ACCEPT"), "radv": schema.Bool(),
		}
	}
	for _, rule := range keys {
		rule.Help("See firewall(5).")
	}
	return keys
}

func (s scope) options(_ context.Context, c *method.Call) (any, error) {
	d, digest, err := s.read(c)
	if err != nil {
		return nil, err
	}
	r, keys := method.Record{"digest": digest}, optionKeys(s.kind)
	for _, o := range d.Options {
		r[o.Name] = method.Typed(keys[o.Name], o.Value)
	}
	return r, nil
}

// setOptions changes the last line of each option: that is the one that counts.
func (s scope) setOptions(ctx context.Context, c *method.Call) error {
	keys := optionKeys(s.kind)
	return s.edit(ctx, c, func(d *firewall.Document) (string, error) {
		gone := schema.SplitList(c.Values["delete"])
		for _, name := range slices.Sorted(maps.Keys(keys)) {
			value, given := c.Values[name]
			if given {
				text, err := setOption(d, name, value)
				if err != nil {
					return "", err
				}
				d = firewall.Parse(s.kind, d.File, text)
				continue
			}
			for i := len(d.Options) - 1; i >= 0 && slices.Contains(gone, name); i-- {
				if d.Options[i].Name == name {
					d = firewall.Parse(s.kind, d.File, d.Delete(d.Options[i].Line))
				}
			}
		}
		return d.String(), nil
	})
}

// setOption returns the text with a value in the last line of an option, or in a new line.
func setOption(d *firewall.Document, name, value string) (string, error) {
	for _, o := range slices.Backward(d.Options) {
		if o.Name == name {
			return d.Splice(o.Line, 1, name+": "+value)
		}
	}
	return d.Add("options", name+": "+value)
}
