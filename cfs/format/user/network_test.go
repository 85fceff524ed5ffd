package user

import (
	"strings"
	"testing"

	"etcpve/cfs/format/text"
)

func TestAPoolHasTheFieldForNetworksOnlyWithMembers(t *testing.T) {
	const lan = "vnet/office/lan/*"
	for _, c := range []struct {
		before string
		change func(*Pool)
		want   string
	}{
		{"pool:web::100::\n", func(p *Pool) { p.Comment = "a" }, "pool:web:a:100::\n"},
		{"pool:web::100::\n", func(p *Pool) { p.Networks[lan] = true }, "pool:web::100::" + lan + ":\n"},
		{"pool:web::100::" + lan + ":\n", func(p *Pool) { clear(p.Networks) }, "pool:web::100::\n"},
		{"pool:web::100:::\n", func(*Pool) {}, "pool:web::100:::\n"},
		{"pool:web::::" + lan + ",fabric/f1:\n", func(p *Pool) { delete(p.Networks, lan) }, "pool:web::::fabric/f1:\n"},
		{"pool:web::::" + lan + ":future:\n", func(p *Pool) { clear(p.Networks) }, "pool:web:::::future:\n"},
	} {
		got, err := Edit(c.before, func(all *Config) error { c.change(all.Pools["web"]); return nil })
		if err != nil || got != c.want {
			t.Errorf("%q: got %q, %v; want %q", c.before, got, err, c.want)
		}
	}
}

func TestMistypedNetworksAreRefused(t *testing.T) {
	for member, isValid := range map[string]bool{
		"vnet/z/v": true, "vnet/z/v/1": true, "vnet/z/v/4094": true, "vnet/z/v/*": true, "fabric/f1": true,
		"vnet/v": false, "vnet/z/v/": false, "vnet/z/v/0": false, "vnet/z/v/05": false, "vnet/z/v/4095": false, "vnet/z/*": false, "vnet/z/v/5/6": false,
	} {
		r := NewReader(File)
		r.Line(text.Lines("pool:web::::" + member + ":\n")[0])
		refused, warnings := r.End()
		if (refused == nil) != isValid || r.Config().Pools["web"].Networks[member] != isValid {
			t.Errorf("%s: got %v and the members %v, want valid: %t", member, refused, r.Config().Pools["web"].Networks, isValid)
		}
		if isUnknown := !strings.HasPrefix(member, "vnet/"); (warnings != nil) != isUnknown {
			t.Errorf("%s: got the warnings %v", member, warnings)
		}
	}
}
