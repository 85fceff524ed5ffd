package unsafedefault

import (
	"slices"
	"testing"
	"testing/fstest"

	"etcpve/cfs/format/inherited"
	"etcpve/cfs/format/view"
)

func TestCardsAndZonesAreListedOnlyWhereTheDefaultMatters(t *testing.T) {
	const (
		on    = "[OPTIONS]\nenable: 1\n"
		cards = "net0: virtio,bridge=vmbr0,firewall=1\nnet1: virtio,bridge=vmbr0\nnet2: virtio,bridge=vmbr0,firewall=0\nnet3: virtio,firewall=1\nnet4: virtio,firewall=0\n"
		zones = `{"zones":{"ids":{"nat":{"type":"simple"},"plain":{"type":"vlan","bridge":"vmbr0"}}},
			"vnets":{"ids":{"v1":{"type":"vnet","zone":"nat"},"v2":{"type":"vnet","zone":"plain","tag":5}}},
			"subnets":{"ids":{"nat-10.1.0.0-24":{"type":"subnet","vnet":"v1","gateway":"10.1.0.1"},"plain-10.2.0.0-24":{"type":"subnet","vnet":"v2","gateway":"10.2.0.1"}}}}`
	)
	tree := fstest.MapFS{}
	for path, content := range map[string]string{
		"firewall/cluster.fw": on, "firewall/100.fw": on + "policy_out: REJECT\n", "firewall/101.fw": "[OPTIONS]\npolicy_out: DROP\n", "firewall/200.fw": on,
		"nodes/n1/qemu-server/100.conf": cards, "nodes/n1/qemu-server/101.conf": cards, "nodes/n1/qemu-server/102.conf": cards,
		"nodes/n1/lxc/200.conf": "net1: name=eth1,bridge=vmbr1,trunks=2;3\n",
		"sdn/firewall/v1.fw":    on, "sdn/firewall/v2.fw": "[RULES]\n", "sdn/.running-config": zones,
	} {
		tree[path] = &fstest.MapFile{Data: []byte(content)}
	}
	kinds := []inherited.Kind{inherited.UnfilteredCard, inherited.UnfilteredTags, inherited.UnrestrictedCard, inherited.OpenForwarding}
	wantRemedies := func(when string, want ...string) {
		t.Helper()
		found, err := Find(view.New(tree), func(d *Default) bool { return slices.Contains(kinds, d.Kind) })
		var got []string
		for _, f := range found {
			got = append(got, f.Remedy)
		}
		if err != nil || !slices.Equal(got, want) {
			t.Errorf("%s: got %q, %v; want %q", when, got, err, want)
		}
	}
	wantRemedies("the firewall is on",
		"qm set 100 --net1 virtio,bridge=vmbr0,firewall=1", "pct set 200 --net1 'name=eth1,bridge=vmbr1,trunks=2;3,firewall=1'",
		"etcpve settle unfiltered-tags 100/net0", "etcpve settle unfiltered-tags vnet/v1",
		"etcpve settle unrestricted-card 100/net3", "etcpve settle open-forwarding nat")
	delete(tree, "firewall/cluster.fw")
	wantRemedies("it is off", "etcpve settle open-forwarding nat")
}
