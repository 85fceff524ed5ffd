package iptables

import (
	"fmt"
	"net/netip"
	"os"
	"testing"

	"etcpve/agents/firewall"
	"etcpve/agents/firewall/firewalltest"
	"etcpve/agents/kit/host"
	fw "etcpve/cfs/format/firewall"
)

// vnetTree has a VNet with DHCP, on which the guests 100 and 101 have an address.
var vnetTree = map[string]string{
	"nodes/n1/.keep": "",
	"sdn/.running-config": `{"version": 1,
		"zones": {"ids": {"z1": {"type": "vxlan", "peers": "192.0.2.1,192.0.2.2", "dhcp": "dnsmasq", "ipam": "pve"}}},
		"vnets": {"ids": {"v1": {"type": "vnet", "zone": "z1", "tag": 100}}},
		"subnets": {"ids": {"z1-10.1.0.0-24": {"type": "subnet", "vnet": "v1", "gateway": "10.1.0.1",
			"dhcp-range": ["start-address=10.1.0.11,end-address=10.1.0.20"]}}},
		"fabrics": {"ids": {"f1": {"type": "ospf_fabric", "area": "0"}, "f1_n1": {"type": "ospf_node", "interfaces": ["name=outside"]}}}}`,
	"sdn/pve-ipam-state.json": `{"zones": {"z1": {"subnets": {"10.1.0.0/24": {"ips": {
		"10.1.0.1": {"gateway": 1}, "10.1.0.10": {"vmid": "100"}, "10.1.0.11": {"vmid": 101}}}}}}}`,
	"firewall/cluster.fw": "[OPTIONS]\nenable: 1\n[RULES]\nIN ACCEPT -source +sdn/v1-all -p tcp -dport 7000:7001\n",
	"sdn/firewall/v1.fw": `[OPTIONS]
enable: 1
policy_forward: DROP
[RULES]
FORWARD DROP -source +sdn/guest-ipam-999
FORWARD ACCEPT -source +sdn/guest-ipam-100 -dest +sdn/guest-ipam-101 -p tcp -dport 80
FORWARD ACCEPT -source +sdn/v1-dhcp -p tcp -dport 443
FORWARD ACCEPT -dest +sdn/v1-no-gateway -p tcp -dport 25
FORWARD ACCEPT -dest +sdn/v1-gateway -p tcp -dport 7000
FORWARD ACCEPT -source +sdn/gone-all
`,
}

func TestAVNetFiltersBridgedRoutedAndLocalPackets(t *testing.T) {
	if !firewalltest.InNamespace(t) {
		return
	}
	at := buildVNet(t)
	in := readTree(t, vnetTree)
	rules, problems := firewall.Compile(in)
	if got, want := fmt.Sprint(len(problems), len(in.Node.Openings)), "2 7"; got != want {
		t.Errorf("got %s problems and openings, want %s: %v", got, want, problems)
	}
	driver := &Driver{Runner: host.System{}}
	reach(t, driver, rules)
	if again := reach(t, driver, rules); len(again) > 0 {
		t.Errorf("the same rules again: %v", again)
	}
	for _, c := range []struct {
		from, to, protocol, address string
		want                        firewall.Verdict
	}{
		{"g100", "g101", "tcp", "10.1.0.11:80", firewall.Accept},
		{"g101", "g100", "tcp", "10.1.0.10:80", firewall.Drop},
		{"g100", "g101", "tcp", "10.1.0.11:81", firewall.Drop},
		{"g101", "outside", "tcp", "192.0.2.2:443", firewall.Accept},
		{"g100", "outside", "tcp", "192.0.2.2:443", firewall.Drop},
		{"outside", "g100", "tcp", "10.1.0.10:25", firewall.Accept},
		{"outside", "g100", "tcp", "10.1.0.10:26", firewall.Drop},
		{"host", "g100", "tcp", "10.1.0.10:25", firewall.Accept},
		{"host", "g100", "tcp", "10.1.0.10:26", firewall.Drop},
		{"g100", "host", "tcp", "10.1.0.1:7000", firewall.Accept},
		{"g100", "host", "tcp", "10.1.0.1:7001", firewall.Drop}, // the node's rules alone would accept it
		{"g100", "host", "udp", "10.1.0.1:53", firewall.Accept},
		{"g100", "host", "udp", "10.1.0.1:67", firewall.Accept},
		{"g100", "host", "udp", "192.0.2.1:4789", firewall.Drop},
		{"outside", "host", "udp", "192.0.2.1:4789", firewall.Accept},
		{"outside", "host", "udp", "10.1.0.1:53", firewall.Drop},
	} {
		send, wait := deliverTCP, patience
		if c.protocol == "udp" {
			send = deliverUDP
		}
		if c.want == firewall.Accept {
			wait = morePatience
		}
		if got := send(t, firewall.Packet{Source: at[c.from]}, c.from, c.to, c.address, wait); got != c.want {
			t.Errorf("from %s to %s/%s: got %s, want %s", c.from, c.address, c.protocol, got, c.want)
		}
	}
}

func TestAGuestCannotAvoidItsRulesThroughItsOwnBridge(t *testing.T) {
	if !firewalltest.InNamespace(t) {
		return
	}
	at := buildVNet(t)
	// The NIC's bridge takes the gateway's address, so that the guest sends everything to it.
	bridge(t, "fwbr100i0")
	for _, line := range []string{"ip addr flush dev v1", "ip link set g100 master fwbr100i0", "ip addr add 10.1.0.1/24 dev fwbr100i0"} {
		sh(t, line)
	}
	rules, _ := firewall.Compile(firewall.Input{
		Cluster: fw.Parse(fw.Cluster, "cluster.fw", "[OPTIONS]\nenable: 1\npolicy_in: ACCEPT\n"),
		Guests: []firewall.Guest{{VMID: 100, NICs: []firewall.NIC{{Firewall: true}},
			Rules: fw.Parse(fw.Guest, "100.fw", "[OPTIONS]\nenable: 1\npolicy_out: DROP\n[RULES]\nOUT ACCEPT -p tcp -dport 80\n")}},
	})
	reach(t, &Driver{Runner: host.System{}}, rules)
	for _, to := range []string{"host", "outside"} {
		from := firewall.Packet{Source: at["g100"]}
		allowed := deliverTCP(t, from, "g100", to, at[to].String()+":80", morePatience)
		if other := deliverTCP(t, from, "g100", to, at[to].String()+":81", patience); allowed != firewall.Accept || other != firewall.Drop {
			t.Errorf("to %s: got %s and %s, want ACCEPT and DROP", to, allowed, other)
		}
	}
}

// buildVNet makes the test's namespace a router between two guests on the bridge v1 and the outside.
func buildVNet(t *testing.T) (addresses map[string]netip.Addr) {
	if err := os.MkdirAll("/run/netns", 0o755); err != nil {
		t.Fatal(err)
	}
	sh(t, "mount -t tmpfs none /run/netns")
	sh(t, "sysctl -q -w net.ipv4.ip_forward=1")
	bridge(t, "v1")
	sh(t, "ip addr add 10.1.0.1/24 dev v1")
	addresses = map[string]netip.Addr{"host": netip.MustParseAddr("10.1.0.1")}
	for _, m := range [][3]string{{"g100", "10.1.0.10", "10.1.0.1"}, {"g101", "10.1.0.11", "10.1.0.1"}, {"outside", "192.0.2.2", "192.0.2.1"}} {
		name, address, gateway := m[0], m[1], m[2]
		addresses[name] = netip.MustParseAddr(address)
		sh(t, "ip netns add "+name)
		sh(t, "ip link add "+name+" up type veth peer name lan netns "+name)
		sh(t, "ip -n "+name+" link set lan up")
		sh(t, "ip -n "+name+" addr add "+address+"/24 dev lan")
		sh(t, "ip -n "+name+" route add default via "+gateway)
		if name == "outside" {
			sh(t, "ip addr add "+gateway+"/24 dev outside")
		} else {
			sh(t, "ip link set "+name+" master v1")
		}
	}
	return addresses
}
