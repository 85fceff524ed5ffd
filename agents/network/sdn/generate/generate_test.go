package generate

import (
	"net/netip"
	"slices"
	"strings"
	"testing"

	"etcpve/cfs/format/sdn"
)

// files is a tree with the given files of sdn/.
type files map[string]string

func (f files) Text(path string) (string, error) {
	return f[strings.TrimSuffix(strings.TrimPrefix(path, "sdn/"), ".cfg")], nil
}

// generateOn generates for the second of three nodes, whose uplink has jumbo frames.
func generateOn(t *testing.T, f files, localFRR string) *Result {
	t.Helper()
	c, err := sdn.Saved(f)
	if err != nil {
		t.Fatal(err)
	}
	own := netip.MustParseAddr("192.0.2.2")
	return For(c, Host{
		Node: "n2", Members: map[string]netip.Addr{"n1": own.Prev(), "n2": own, "n3": own.Next()}, LocalFRR: localFRR,
		Links: map[string]Link{"eth0": {MTU: 9000, Addresses: []netip.Prefix{netip.PrefixFrom(own, 24)}}, "vmbr0": {Bridge: true, VLANAware: true}},
		Route: func(netip.Addr) Route { return Route{Interfaces: []string{"eth0"}, Source: own} },
	})
}

func TestGatewaysOfLayer2Zones(t *testing.T) {
	const vnet, subnet = "vnet: lan\n\tzone z1\n\ttag 7\n", "subnet: z1-10.0.0.0-24\n\tvnet lan\n\tgateway 10.0.0.1\n\tsnat 1\n"
	const bridge = "\tbridge_stp off\n\tbridge_fd 0\n"
	const tunnel = "\nauto vxlan_lan\niface vxlan_lan\n\tvxlan-id 7\n\tvxlan_remoteip 192.0.2.3\n\tmtu 8950\n"
	mac := "\thwaddress " + DerivedMAC("zone z1") + "\n"
	for name, c := range map[string]struct{ zone, subnet, want string }{
		"none without the new keys": {"vxlan: z1\n\tnodes n2,n3\n", "", "\tbridge_ports vxlan_lan\n" + bridge + "\tmtu 8950\n" + tunnel},
		"anycast": {"vxlan: z1\n\tnodes n2,n3\n\tanycast-gateway 1\n", "",
			"\taddress 10.0.0.1/24\n" + mac + "\tbridge_ports vxlan_lan\n" + bridge + "\tmtu 8950\n\tip-forward on\n" + tunnel},
		"DHCP beside a router": {"vlan: z1\n\tbridge vmbr0\n\tdhcp dnsmasq\n", "\tdhcp-server 10.0.0.2\n", "\taddress 10.0.0.2/24\n" + mac + "\tbridge_ports vmbr0.7\n" + bridge},
	} {
		got := generateOn(t, files{"zones": c.zone, "vnets": vnet, "subnets": subnet + c.subnet}, "").LinkStanzas()
		if want := "#version:0\n\nauto lan\niface lan\n" + c.want; got != want {
			t.Errorf("%s: got\n%s\nwant\n%s", name, got, want)
		}
	}
}

func TestAProblemLeavesTheOtherVNets(t *testing.T) {
	r := generateOn(t, files{
		"zones":   "vlan: z1\n\tbridge vmbr9\n\nsimple: z2\n\nsimple: z3\n\tnodes n1\n",
		"vnets":   "vnet: aa\n\tzone z1\n\ttag 5\n\nvnet: bb\n\tzone z2\n\nvnet: cc\n\tzone z2\n\nvnet: dd\n\tzone z3\n",
		"subnets": "subnet: z2-192.0.2.0-28\n\tvnet cc\n\tgateway 192.0.2.9\n",
	}, "")
	var got []string
	for _, n := range r.Networks {
		got = append(got, n.Name()+": "+n.Problem)
	}
	if want := []string{"aa: bridge 'vmbr9' does not exist", "bb: ", "cc: subnet 192.0.2.0/28 contains the cluster address of node n1"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
	if got := strings.Count(r.Interfaces(), "auto "); got != 1 || r.FRR != "" {
		t.Errorf("got\n%s%s\nwant only the stanza of bb", r.Interfaces(), r.FRR)
	}
}

func TestSecondaryExitNodeOverOpenFabric(t *testing.T) {
	r := generateOn(t, files{
		"zones":       "evpn: z1\n\tcontroller ctl\n\tvrf-vxlan 9\n\texitnodes n1,n2\n\texitnodes-primary n1\n",
		"controllers": "evpn: ctl\n\tasn 65000\n\tfabric ring\n",
		"fabrics": "openfabric_fabric: ring\n\tip_prefix 10.9.0.0/24\n\thello_interval 1\n\nopenfabric_node: ring_n1\n\tip 10.9.0.1\n\n" +
			"openfabric_node: ring_n2\n\tip 10.9.0.2\n\tinterfaces name=eth1\n",
	}, "ip route 10.8.0.0/24 null0\n")
	for _, want := range []string{
		" neighbor VTEP update-source dummy_ring\n neighbor 10.9.0.1 peer-group VTEP\n !\n",
		"router openfabric ring\n net 49.0001.0100.0900.0002.00\nexit\n",
		"interface eth1\n ip router openfabric ring\n openfabric hello-interval 1\nexit\n",
		"route-map MAP_VTEP_OUT permit 1\n match ip address prefix-list only_default\n set metric 200\nexit\n",
		"route-map MAP_VTEP_OUT permit 3\nexit\n",
		"route-map pve_openfabric permit 100\n match ip address pve_openfabric_ring_ips\n set src 10.9.0.2\nexit\n",
	} {
		if !strings.Contains(r.FRR, want) {
			t.Errorf("got\n%s\nwant in it\n%s", r.FRR, want)
		}
	}
	if want := "iface eth1 inet static\n\taddress 10.9.0.2/32\n"; !strings.Contains(r.Interfaces(), want) {
		t.Errorf("got\n%s\nwant in it\n%s", r.Interfaces(), want)
	}
	if want := []string{"bfdd", "bgpd", "fabricd"}; !slices.Equal(r.Daemons, want) {
		t.Errorf("got the daemons %q, want %q", r.Daemons, want)
	}
	if len(r.Warnings) != 1 || !strings.HasPrefix(r.Warnings[0], "frr.conf.local: line 1 is ignored") {
		t.Errorf("got the warnings %q, want one about line 1", r.Warnings)
	}
}
