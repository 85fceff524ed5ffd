package facts

import (
	"fmt"
	"net/netip"
	"os/exec"
	"path/filepath"
	"testing"

	"etcpve/agents/firewall"
	"etcpve/agents/firewall/firewalltest"
)

func TestTheNetworkOfTheNodesNameManagesIt(t *testing.T) {
	for address, want := range map[string]string{"10.9.0.1": "[10.7.0.0/20 10.9.0.0/24]", "10.7.0.1": "[10.7.0.0/20]", "192.0.2.1": "[10.7.0.0/20]"} {
		l := newTree(t)
		l.LookUp = func(string) []netip.Addr { return []netip.Addr{netip.MustParseAddr(address)} }
		if got := fmt.Sprint(l.read().Node.LocalNetworks); got != want {
			t.Errorf("named %s: the local networks are %s, want %s", address, got, want)
		}
	}
}

func TestNoRuleCutsTheNodesOffFromEachOther(t *testing.T) {
	l := newTree(t)
	l.write("corosync.conf", "nodelist {\n node {\n name: n1\n nodeid: 1\n ring0_addr: 10.7.0.1\n ring1_addr: 10.8.0.1\n}\n"+
		" node {\n name: n2\n nodeid: 2\n ring0_addr: 10.7.0.2\n ring1_addr: 10.8.0.2\n}\n}\n")
	l.write("datacenter.cfg", "migration: secure,network=10.5.0.1/24\nreplication: secure,network=10.6.0.0/24\n")
	l.write("firewall/cluster.fw", "[OPTIONS]\nenable: 1\npolicy_out: DROP\n[ALIASES]\nlocal_network 10.9.0.0/24\n[RULES]\nIN DROP\nOUT DROP\n")
	rules, _ := firewall.Compile(l.read().Input)
	for to, want := range map[string]firewall.Verdict{
		"10.8.0.2:60050": firewall.Accept, "10.5.0.9:60050": firewall.Accept, "10.6.0.9:60050": firewall.Accept, "10.8.0.3:60050": firewall.Drop,
		"10.8.0.2:8006": firewall.Accept, "10.5.0.9:8006": firewall.Drop, "10.8.0.2:22": firewall.Drop,
	} {
		peer := netip.MustParseAddrPort(to)
		in := firewall.OpeningPacket()
		in.In, in.Source, in.Dest, in.SourcePort, in.DestPort = "eth0", peer.Addr(), netip.MustParseAddr("10.8.0.1"), 40000, int(peer.Port())
		out := in
		out.In, out.Out, out.Source, out.Dest = "", "eth0", in.Dest, in.Source
		for chain, p := range map[string]firewall.Packet{"INPUT": in, "OUTPUT": out} {
			if got := rules.Send(p, firewall.IPv4, "filter", chain, nil); got != want {
				t.Errorf("%s, peer %s: %s, want %s", chain, peer, got, want)
			}
		}
	}
}

func TestNoRuleKeepsANodeOfTheLocalNetworkFromJoining(t *testing.T) {
	l := newTree(t)
	l.write("firewall/cluster.fw", "[OPTIONS]\nenable: 1\n[IPSET blacklist]\n10.7.0.66\n[RULES]\nIN DROP\n")
	rules, _ := firewall.Compile(l.read().Input)
	for from, want := range map[string]firewall.Verdict{
		"10.7.0.33:5405": firewall.Accept, "10.7.0.33:5406": firewall.Drop, "10.7.0.66:5405": firewall.Drop, "192.0.2.1:5405": firewall.Drop,
	} {
		peer := netip.MustParseAddrPort(from)
		p := firewall.OpeningPacket()
		p.In, p.Source, p.Dest, p.SourcePort, p.DestPort = "eth0", peer.Addr(), netip.MustParseAddr("10.7.0.1"), 40000, int(peer.Port())
		if got := rules.Send(p, firewall.IPv4, "filter", "INPUT", nil); got != want {
			t.Errorf("%s to port %d: %s, want %s", peer.Addr(), peer.Port(), got, want)
		}
	}
}

func TestTheLocalNetworkFollowsTheNode(t *testing.T) {
	if !firewalltest.InNamespace(t) {
		return
	}
	l, hosts, named := newTree(t), filepath.Join(t.TempDir(), "hosts"), "127.0.1.1"
	l.Addresses, l.LookUp = nil, func(string) []netip.Addr { return []netip.Addr{netip.MustParseAddr(named)} }
	for _, step := range []struct{ script, named, want string }{
		{"rm corosync.conf; touch $0; mount --bind $0 /etc/hosts; ip link add eth0 up type veth peer name eth1; ip link set eth1 up; ip address add 192.0.2.11/24 dev eth0", named, "[]"},
		{"ip route add default via 192.0.2.1", named, "[192.0.2.0/24]"},
		{"ip address add 10.1.0.1/24 dev eth1; touch -d -2hours $0", "10.1.0.1", "[10.1.0.0/24]"},
		{"ip address flush dev eth1; ip address add 10.2.0.1/24 dev eth1", "10.1.0.1", "[192.0.2.0/24]"},
		{"touch -d -1hour $0", "10.2.0.1", "[10.2.0.0/24]"},
		{"ip address flush dev eth1; ip address flush dev eth0; ip address add 192.0.2.11/32 dev eth0; ip route add default via 192.0.2.1 dev eth0 onlink", named, "[]"},
		{"ip route add 128.0.0.0/1 dev eth1; ip route add blackhole 192.0.2.0/27", named, "[]"},
		{"ip route add 192.0.2.0/26 dev eth0; ip route add 192.0.0.0/16 dev eth0", named, "[192.0.2.0/26]"},
	} {
		shell := exec.Command("sh", "-ec", step.script, hosts)
		shell.Dir, named = l.Tree.Dir(), step.named
		if out, err := shell.CombinedOutput(); err != nil {
			t.Fatalf("%s: %v: %s", step.script, err, out)
		}
		if got := fmt.Sprint(l.read().Node.LocalNetworks); got != step.want {
			t.Errorf("after %q: the local networks are %s, want %s", step.script, got, step.want)
		}
	}
}
