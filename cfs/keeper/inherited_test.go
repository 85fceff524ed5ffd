package keeper

import (
	"fmt"
	"slices"
	"testing"

	"etcpve/cfs/command"
	"etcpve/cfs/format/holding"
	"etcpve/cfs/format/inherited"
	"etcpve/cfs/format/sdn"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout"
)

// wantSkipped compares the objects of the kind skipped-rule in the list.
func (n *node) wantSkipped(when string, want ...string) {
	n.t.Helper()
	entries, err := inherited.Parse(n.read(inherited.File))
	n.must(err)
	var got []string
	for _, e := range entries {
		if e.Kind == inherited.SkippedRule {
			got = append(got, e.Object)
		}
	}
	if slices.Sort(got); !slices.Equal(got, want) {
		n.t.Errorf("%s: the list has %q, want %q", when, got, want)
	}
}

const (
	oldClusterRules = "[ALIASES]\nnear 10.0.0.1\n[group web]\nIN DROP -source gone\nIN DROP -source near\n"
	oldGuestRules   = "[IPSET own]\nnear\n!far\n[RULES]\nGROUP lost # why\nGROUP web\n|GROUP off\nIN DROP -source +management\nIN DROP -dest below\n[ALIASES]\nbelow 10.0.0.2\n"
	laterRules      = "[RULES]\nGROUP misspelled\n"
)

var oldSkipped = []string{"100/group lost", "100/in drop -dest below", "100/ipset own !far", "cluster.fw/in drop -source gone"}

func TestOnlyRulesFromBeforeTheUpgradeAreInherited(t *testing.T) {
	for name, first := range map[string]func(*node){
		"the start":        func(n *node) { n.Sweep() },
		"a save":           func(n *node) { n.save("firewall/101.fw", laterRules) },
		"the guest agents": func(n *node) { n.commit(&command.Command{Op: command.Mkdir, Path: holding.Dir}) },
	} {
		n := newNode(t, layout.ClusterFirewall, oldClusterRules, "firewall/100.fw", oldGuestRules)
		first(n)
		n.wantSkipped("after "+name, oldSkipped...)
		n.save("firewall/100.fw", oldGuestRules+laterRules)
		n.Sweep()
		n.wantSkipped("after "+name+" and another save", oldSkipped...)
	}

	n := newNode(t, "firewall/100.fw", "[RULES]\n")
	n.Sweep()
	n.want("no name is missing", inherited.RecordedFile, "")
	n.save("firewall/100.fw", laterRules)
	n.Sweep()
	n.wantSkipped("a later rule")

	n = newNode(t, holding.MarkerPath("n1", layout.QEMU), "\n", "firewall/100.fw", oldGuestRules)
	n.Sweep()
	n.wantSkipped("a tree whose rules have failed closed before")
}

func TestTheListOfTheLastReleaseIsTakenOver(t *testing.T) {
	const list = `{"format":1,"lines":{"100.fw":["group lost","in drop -dest below","ipset own !far"],"cluster.fw":["in drop -source gone"]}}` + "\n"
	n := newNode(t, holding.MarkerPath("n1", layout.QEMU), "\n", inherited.EarlierRulesFile, list,
		layout.ClusterFirewall, oldClusterRules, "firewall/100.fw", oldGuestRules, "firewall/101.fw", laterRules)
	before, err := inherited.Read(view.New(n.Tree.FS()))
	n.must(err)
	if !before.Has(inherited.SkippedRule, oldSkipped[0]) || before.Has(inherited.SkippedRule, "101/group misspelled") {
		t.Error("before the recording, the rules that are skipped are not those of the earlier list")
	}
	n.Sweep()
	n.wantSkipped("recorded", oldSkipped...)
}

func TestAnEntryEndsWithItsObjectButNotWithItsFile(t *testing.T) {
	n := newNode(t, layout.ClusterFirewall, oldClusterRules, "firewall/100.fw", oldGuestRules)
	n.Sweep()
	n.remove("firewall/100.fw")
	n.save("firewall/100.fw", oldGuestRules)
	n.wantSkipped("removed and written again", oldSkipped...)
	n.save("firewall/100.fw", "[RULES]\nGROUP lost\n")
	n.save("firewall/100.fw", oldGuestRules)
	n.wantSkipped("deleted and added again", oldSkipped[0], oldSkipped[3])
	n.remove(inherited.File)
	n.wait(keyDelay)
	n.wantSkipped("the list was removed", oldSkipped[0], oldSkipped[3])
}

func TestCardsAndZonesOfAnOlderTreeAreInheritedUntilTheyGo(t *testing.T) {
	const (
		on, config = "[OPTIONS]\nenable: 1\npolicy_out: DROP\n", "nodes/n1/qemu-server/100.conf"
		bridged    = "net0: virtio,bridge=vmbr0,firewall=1\n"
		zone       = `{"zones":{"ids":{"lab":{"type":"simple"}}},"vnets":{"ids":{"lan":{"type":"vnet","zone":"lab"}}},
			"subnets":{"ids":{"lab-10.1.0.0-24":{"type":"subnet","vnet":"lan","gateway":"10.1.0.1"}}}}`
	)
	n := newNode(t, layout.ClusterFirewall, on, "firewall/100.fw", on, config, bridged+"net1: virtio\n", sdn.RunningFile, zone)
	wantEntries := func(when, want string) {
		t.Helper()
		if entries, err := inherited.Parse(n.read(inherited.File)); fmt.Sprint(entries) != want || err != nil {
			t.Errorf("%s: got %v, %v; want %s", when, entries, err, want)
		}
	}
	n.save(config, bridged+"net1: virtio\nnet2: virtio,bridge=vmbr0,firewall=1\nnet3: virtio\n")
	wantEntries("two more cards", "[unfiltered-tags 100/net0 unrestricted-card 100/net1 open-forwarding lab]")
	n.save(config, bridged)
	n.save(sdn.RunningFile, "{}")
	n.save(sdn.RunningFile, zone)
	wantEntries("a card was removed, and the zone replaced", "[unfiltered-tags 100/net0]")
}
