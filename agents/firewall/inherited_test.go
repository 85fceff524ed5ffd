package firewall_test

import (
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"etcpve/agents/firewall"
	fw "etcpve/cfs/format/firewall"
	"etcpve/cfs/format/inherited"
	"etcpve/cfs/format/unsafedefault"
	"etcpve/cfs/format/view"
)

// The expected rules are those of the file without its lines that name something missing.
func TestInheritedLinesStaySkipped(t *testing.T) {
	const working = "IN DROP -source +partly\nIN ACCEPT -source +but\nIN ACCEPT -p tcp -dport 80\n"
	const old = on + "[IPSET partly]\n10.6.0.0/24\ngone\n[IPSET but]\n10.7.0.0/24\n!gone\n[RULES]\n" +
		"GROUP nowhere\nIN DROP -source gone\nIN REJECT -dest +gone\nIN DROP -source +sdn/lost-all\nIN DROP -source below\n" + working
	const aliases = "[ALIASES]\nbelow 10.8.0.1\n"
	in := node(on, "", old+aliases)
	tree := view.New(fstest.MapFS{"firewall/100.fw": {Data: []byte(old + aliases)}})
	entries, err := unsafedefault.Inherited(tree, func(d *unsafedefault.Default) bool { return d.Kind == inherited.SkippedRule })
	if err != nil {
		t.Fatal(err)
	}
	in.Inherited, in.Guests[0].Rules = inherited.NewList(entries...), fw.Parse(fw.Guest, "firewall/100.fw", old+aliases)
	got, problems := firewall.Compile(in)
	want, _ := firewall.Compile(node(on, "", on+"[IPSET partly]\n10.6.0.0/24\n[IPSET but]\n10.7.0.0/24\n[RULES]\n"+working))
	if got.String() != want.String() {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
	for _, p := range problems {
		if !strings.HasSuffix(p.Message, "is skipped, as before the upgrade") || len(problems) != 7 {
			t.Fatalf("got %v, want a warning for each of 7 skipped lines", problems)
		}
	}

	in.Guests[0].Rules = fw.Parse(fw.Guest, "firewall/100.fw", old+"IN DROP -p udp -source gone\n"+aliases)
	if chain := lines(t, in, firewall.IPv4, "filter", "tap100i0-IN"); !slices.Contains(chain, "-A tap100i0-IN -p udp -j DROP") {
		t.Errorf("got %q, want a rule that was saved later to fail closed", chain)
	}
}
