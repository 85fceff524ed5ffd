package dnsmasq

import (
	"net/netip"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"etcpve/agents/network/sdn/generate"
	"etcpve/cfs/format/sdn"
)

func TestConfigure(t *testing.T) {
	ip, prefix := netip.MustParseAddr, netip.MustParsePrefix
	v4, v6 := prefix("10.0.0.0/24"), prefix("fd00::/64")
	n := generate.Network{
		VNet: sdn.VNet{Section: sdn.Section{ID: "lan"}}, Zone: sdn.Zone{Section: sdn.Section{ID: "z1", Type: "vlan"}, DHCP: "dnsmasq"},
		Subnets: []sdn.Subnet{
			{Zone: "z1", Prefix: v4, Gateway: ip("10.0.0.1"), DHCPServer: ip("10.0.0.2"), DNSZonePrefix: "office"},
			{Zone: "z1", Prefix: v6, Gateway: ip("fd00::1"), DHCPServer: ip("fd00::2")},
			{Zone: "z1", Prefix: prefix("10.1.0.0/24")},
		},
	}
	c, problems, ok := NewZone(n.Zone, n.Subnets, []sdn.Address{
		{Zone: "z1", Subnet: v4, IP: ip("10.0.0.1"), Gateway: true},
		{Zone: "z1", Subnet: v4, IP: ip("10.0.0.5"), MAC: "BC:24:11:00:00:05", Hostname: "web.example.com"},
		{Zone: "z1", Subnet: v4, IP: ip("10.0.0.6"), MAC: "no\naddress", Hostname: "two\nlines"},
		{Zone: "z1", Subnet: v6, IP: ip("fd00::5"), MAC: "bc:24:11:00:00:05", Hostname: "web"},
		{Zone: "z2", Subnet: v4, IP: ip("10.0.0.7"), MAC: "BC:24:11:00:00:07", Hostname: "other"},
	}).Configure(n, generate.Host{})
	if want := []string{"subnet 10.1.0.0/24: no DHCP: the node has no address in it; set a gateway or dhcp-server"}; !ok || !slices.Equal(problems, want) {
		t.Errorf("got %v and %q, want %q", ok, problems, want)
	}
	if want := "bc:24:11:00:00:05,10.0.0.5,[fd00::5]\n"; c.Ethers != want {
		t.Errorf("got the reservations %q, want %q", c.Ethers, want)
	}
	if want := "10.0.0.5 web.office.z1.internal web\nfd00::5 web.z1.internal web\n"; c.Hosts != want {
		t.Errorf("got the names %q, want %q", c.Hosts, want)
	}
	for _, want := range []string{"option:router,10.0.0.1\n", "option:dns-server,10.0.0.2\n", "ra-param=lan,0,0\n"} {
		if !strings.Contains(c.Options, want) {
			t.Errorf("got\n%s\nwant in it %q", c.Options, want)
		}
	}
	if _, err := exec.LookPath("dnsmasq"); err != nil {
		t.Skip(err)
	}
	check := exec.Command("dnsmasq", "--test", "--conf-file=-")
	check.Stdin = strings.NewReader(c.Options)
	if out, err := check.CombinedOutput(); err != nil {
		t.Errorf("%v: %s\n%s", err, out, c.Options)
	}
}

func TestOnlyAnAddressThatChangesHandsIsRevoked(t *testing.T) {
	got := revokedAddresses("a,10.0.0.1,[fd00::1]\nb,10.0.0.2\nc,10.0.0.3\n", "a,10.0.0.1\nb,10.0.0.2,[fd00::2]\nd,10.0.0.3\n")
	if len(got) != 2 || !got[netip.MustParseAddr("fd00::1")] || !got[netip.MustParseAddr("10.0.0.3")] {
		t.Errorf("got %v, want fd00::1 and 10.0.0.3", got)
	}
}

func TestDoubtfulNamesAreReported(t *testing.T) {
	var addresses []sdn.Address
	for i, name := range []string{"db", "DB.customer.example", "wpad", "old"} {
		ip := netip.AddrFrom4([4]byte{10, 0, 0, byte(2 + i)})
		addresses = append(addresses, sdn.Address{Zone: "z1", IP: ip, VMID: uint32(100 + i), Hostname: name, IsFormer: name == "old"})
	}
	z := NewZone(sdn.Zone{Section: sdn.Section{ID: "z1"}}, nil, addresses)
	want := []string{"the guests 100 and 101 both have the name DB.z1.internal", "the name wpad of guest 102 is not published, because clients would send their traffic there"}
	if !slices.Equal(z.Warnings, want) || strings.Count(z.hosts, "\n") != 2 {
		t.Errorf("got %q and\n%s\nwant %q and two names", z.Warnings, z.hosts, want)
	}
}
