package methods

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"

	"etcpve/agents/kit/host"
	"etcpve/agents/kit/method"
	"etcpve/agents/kit/method/methodtest"
	"etcpve/agents/kit/task"
	"etcpve/agents/network/hostnet"
	"etcpve/agents/rest/resttest"
	"etcpve/cfs/format/interfaces"
	"etcpve/cfs/format/secret"
)

func TestMethodsAreThoseOfProxmoxVE(t *testing.T) {
	known := map[string]string{}
	for _, at := range []string{"POST /nodes/{node}/network: ", "PUT /nodes/{node}/network/{iface}: "} {
		known[at+"dhcp"] = "Proxmox VE can only keep DHCP"
		for _, key := range []string{"comments", "comments6", "ovs_options"} {
			known[at+key+" accepts"] = "what ifupdown would run is refused for others than root"
		}
	}
	methodtest.Check(t, slices.DeleteFunc(Table(Options{}), func(m method.Method) bool { return strings.HasPrefix(m.Path(), "/etcpve/") }), known)
}

const before = `auto lo
iface lo inet loopback

iface eth0 inet manual

auto vmbr0
iface vmbr0 inet static
	address 10.0.0.2/24
	gateway 10.0.0.1
	bridge-ports eth0
	bridge-stp off
	bridge-fd 0
	post-up echo 1 > /proc/sys/net/ipv4/ip_forward

source /etc/network/interfaces.d/*
`

func options(t *testing.T, tree *resttest.Tree) Options {
	return Options{Host: hostnet.Node{Tree: tree.Mount, Name: "n1", Root: tree.Mount.Dir(), StateDir: t.TempDir(), RunDir: t.TempDir()}, Run: host.System{},
		FilterRules: func(context.Context) hostnet.RuleCounts { return nil },
		Links: func() ([]hostnet.Link, error) {
			return []hostnet.Link{{Name: "lo"}, {Name: "eth0", Link: interfaces.Link{Hardware: true, Active: true}},
				{Name: "eth1", Link: interfaces.Link{Hardware: true}}, {Name: "vmbr0", Link: interfaces.Link{Active: true}}}, nil
		}}
}

// TestChangesWait until they are applied or forgotten.
func TestChangesWait(t *testing.T) {
	tree := resttest.NewTree(t)
	tree.Put("etc/network/interfaces", before)
	s := tree.Serve(Table(options(t, tree)))
	vmbr1 := "iface=vmbr1&type=bridge&autostart=1&bridge_ports=eth1&cidr=10.1.0.1/24&comments=for+guests%0Awith+care"
	s.Want([][3]string{
		{"GET /nodes/n1/network?type=any_bridge", `[{"active":1,"address":"10.0.0.2","autostart":1,"bridge_fd":"0","bridge_ports":"eth0","bridge_stp":"off","cidr":"10.0.0.2/24",` +
			`"families":["inet"],"gateway":"10.0.0.1","iface":"vmbr0","method":"static","method6":"manual","netmask":"24",` +
			`"options":["post-up echo 1 > /proc/sys/net/ipv4/ip_forward"],"priority":4,"type":"bridge"}]}`, `[]}`},
		{"POST /nodes/n1/network " + vmbr1, `null}`, `null,"message":"Permission check failed (/nodes/n1, Sys.Modify)"`},
		{"POST /nodes/n1/network " + vmbr1, `null,"message":"Parameter verification failed.\n","errors":{"iface":"interface already exists"}`, ""},
		{"POST /nodes/n1/network iface=vmbr2&type=bridge&bridge_ports=eth1", `null,"message":"vmbr2: bridge_ports: eth1 is already used on interface 'vmbr1'","errors":{"bridge_ports":"vmbr2: eth1 is already used on interface 'vmbr1'"}`, ""},
		{"POST /nodes/n1/network iface=vmbr2&type=bridge&gateway=10.0.0.1", `null,"message":"Parameter verification failed.\n","errors":{"gateway":"Default gateway already exists on interface 'vmbr0'."}`, ""},
		{"POST /nodes/n1/network iface=vlan7&type=vlan&vlan-raw-device=eth9", `null,"message":"vlan7: vlan-raw-device: 'eth9' is not an interface of this node","errors":{"vlan-raw-device":"vlan7: 'eth9' is not an interface of this node"}`, ""},
		{"PUT /nodes/n1/network/vmbr1 type=bridge&autostart=1&bridge_ports=eth1&cidr6=fd00::1/64&delete=comments", `null}`, ""},
		{"PUT /nodes/n1/network/vmbr7 type=bridge", `null,"message":"Parameter verification failed.\n","errors":{"iface":"interface does not exist"}`, ""},
		{"GET /nodes/n1/network/vmbr1", `{"address6":"fd00::1","autostart":1,"bridge_fd":"0","bridge_ports":"eth1","bridge_stp":"off","cidr6":"fd00::1/64","families":["inet6"]`, ""},
		{"GET /nodes/n1/network?type=bond", `[],"changes":"--- ` + tree.Mount.Dir() + `/etc/network/interfaces\n+++ `, ""},
	})
	if got := tree.Read("etc/network/interfaces"); got != before {
		t.Errorf("changed before it is applied:\n%s", got)
	}
	for _, kept := range []string{"\tpost-up echo 1 > /proc/sys/net/ipv4/ip_forward\n", "\nsource /etc/network/interfaces.d/*\n",
		"auto vmbr1\niface vmbr1 inet6 static\n\taddress fd00::1/64\n\tbridge-ports eth1\n\tbridge-stp off\n\tbridge-fd 0\n\n"} {
		if got := tree.Read("etc/network/interfaces.new"); !strings.Contains(got, kept) {
			t.Errorf("%q is missing in\n%s", kept, got)
		}
	}
	s.Want([][3]string{
		{"DELETE /nodes/n1/network/vmbr1", `null}`, ""},
		{"DELETE /nodes/n1/network", `null}`, ""},
		{"DELETE /nodes/n1/network", `null}`, ""},
		{"GET /nodes/n1/network?type=bond", `[]}`, ""},
	})
}

// TestStagedChangesStartFromTheTree keeps an editor's comments, and never undoes a later edit.
func TestStagedChangesStartFromTheTree(t *testing.T) {
	tree := resttest.NewTree(t)
	tree.Put("nodes/n1/interfaces", "# rack 4\n"+before)
	o := options(t, tree)
	s := tree.Serve(Table(o))
	s.Want([][3]string{
		{"POST /nodes/n1/network iface=vmbr1&type=bridge", `null}`, ""},
		{"GET /etcpve/nodes/n1/network", `{"managed":1,"state":"pending","timeout":60}}`, `null,"message":"Permission check failed (/nodes/n1, Sys.Audit)"`},
		{"POST /etcpve/nodes/n1/network/confirm", `null,"message":"no network change is waiting for confirmation"`, `null,"message":"Permission check failed (/nodes/n1, Sys.Modify)"`},
	})
	if got := tree.Read("etc/network/interfaces.new"); !strings.Contains(got, "# rack 4\n") || !strings.Contains(got, "10.0.0.2/24") {
		t.Errorf("the staged file lacks the tree's comment or address:\n%s", got)
	}
	tree.Put("nodes/n1/interfaces", before+"iface vmbr2 inet manual\n")
	err := Reload(o, nil)(t.Context(), task.Request{Type: Task, ID: networking}, &task.Log{})
	if want := "nodes/n1/interfaces was changed after the pending changes were made"; err == nil || !strings.HasPrefix(err.Error(), want) {
		t.Errorf("got %v, want %s", err, want)
	}
}

func TestABridgeTakesOverItsPort(t *testing.T) {
	const settings = "\tbridge-ports eth0\n\tbridge-stp off\n\tbridge-fd 0\n"
	const static = "allow-hotplug eth0\niface eth0 inet static\n\taddress 10.0.0.2/24\n\tgateway 10.0.0.1\n"
	for name, c := range map[string]struct{ file, sourced, values, want string }{
		"DHCP": {file: "allow-hotplug eth0\niface eth0 inet dhcp\niface eth0 inet6 auto\n",
			want: "allow-hotplug eth0\niface eth0 inet manual\n\nauto vmbr0\niface vmbr0 inet dhcp\n" + settings + "\niface vmbr0 inet6 auto\n\n"},
		"typed address": {file: "auto eth0\niface eth0 inet dhcp\n", values: "&cidr=10.0.0.3/24&gateway=10.0.0.1",
			want: "auto eth0\niface eth0 inet manual\n\nauto vmbr0\niface vmbr0 inet static\n\taddress 10.0.0.3/24\n\tgateway 10.0.0.1\n" + settings + "\n"},
		"static": {file: static + "\tpre-up ethtool -K eth0 tso off\n\tup ip route add 10.5.0.0/16 dev eth0\n\nauto eth0:1\niface eth0:1 inet static\n\taddress 10.1.0.1/24\n", values: "&cidr=10.0.0.2/24&gateway=10.0.0.1",
			want: "allow-hotplug eth0\niface eth0 inet manual\n\tpre-up ethtool -K eth0 tso off\n\nauto vmbr0\niface vmbr0 inet static\n\taddress 10.0.0.2/24\n\tgateway 10.0.0.1\n" + settings +
				"\tup ip route add 10.5.0.0/16 dev vmbr0\n\nauto vmbr0:1\niface vmbr0:1 inet static\n\taddress 10.1.0.1/24\n\n"},
		"sourced": {file: "source interfaces.d/*\n", sourced: static,
			want: "source interfaces.d/*\n\nauto vmbr0\niface vmbr0 inet static\n\taddress 10.0.0.2/24\n\tgateway 10.0.0.1\n" + settings + "\n"},
		"asked for DHCP": {file: "iface eth0 inet manual\n", values: "&dhcp=1&autostart=1", want: "iface eth0 inet manual\n\nauto vmbr0\niface vmbr0 inet dhcp\n" + settings + "\n"},
	} {
		t.Run(name, func(t *testing.T) {
			tree := resttest.NewTree(t)
			tree.Put("etc/network/interfaces", c.file)
			tree.Put("etc/network/interfaces.d/eth0", c.sourced)
			tree.Serve(Table(options(t, tree))).Want([][3]string{{"POST /nodes/n1/network iface=vmbr0&type=bridge&bridge_ports=eth0" + c.values, `null}`, ""}})
			if got := tree.Read("etc/network/interfaces.new"); got != c.want {
				t.Errorf("got\n%s\nwant\n%s", got, c.want)
			}
		})
	}
}

func TestRulesForThePortStopATakeOver(t *testing.T) {
	const accept, foreign, order = "iptables -A INPUT -i $IFACE -j ACCEPT", "the packet filter has rules for eth0", "cannot be given to vmbr0 in their order"
	const nat = "iptables -t nat -C POSTROUTING -o eth0 -j MASQUERADE || iptables -t nat -A POSTROUTING -o eth0 -j MASQUERADE"
	for _, c := range []struct {
		commands string
		rules    hostnet.RuleCounts
		want     string
	}{
		{accept, hostnet.RuleCounts{"eth0": 1}, "<nil>"},
		{accept, hostnet.RuleCounts{"eth0": 2}, foreign},
		{accept, hostnet.RuleCounts{"eth0": 2, "vmbr0": 1}, "<nil>"},
		{accept, hostnet.RuleCounts{"eth0": 3, "vmbr0": 1}, foreign},
		{nat, hostnet.RuleCounts{"eth0": 1}, "<nil>"},
		{nat, hostnet.RuleCounts{"eth0": 2}, foreign},
		{"true\niface down0\nup " + nat, hostnet.RuleCounts{"eth0": 1}, foreign},
		{"true", hostnet.RuleCounts{"eth+": 1}, foreign},
		{"true", hostnet.RuleCounts{"+": 1, "veth*": 1}, "<nil>"},
		{accept + "\nup iptables -C INPUT -j DROP || iptables -A INPUT -j DROP", hostnet.RuleCounts{"eth0": 1}, "<nil>"},
		{accept + "\nup sleep 1; iptables -A INPUT -j DROP", hostnet.RuleCounts{"eth0": 1}, order},
		{"nft add rule inet filter input iifname eth0 accept", hostnet.RuleCounts{"eth0": 1}, order},
		{"nft add rule inet filter input iifname eth0 accept", hostnet.RuleCounts{"eth0": 1, "vmbr0": 1}, "<nil>"},
	} {
		d := domain{Options{FilterRules: func(context.Context) hostnet.RuleCounts { return c.rules }}}
		f := interfaces.Parse("iface eth0 inet dhcp\nup "+c.commands, map[string]interfaces.Link{"eth0": {Active: true}})
		if err := d.checkFilterRules(t.Context(), f, "eth0", "vmbr0"); !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("%q with the rules %v: got %v, want %s", c.commands, c.rules, err, c.want)
		}
	}
}

func TestARefusedTakeOverStagesNothing(t *testing.T) {
	tree := resttest.NewTree(t)
	tree.Put("etc/network/interfaces", "auto eth0\niface eth0 inet dhcp\n")
	o := options(t, tree)
	o.FilterRules = func(context.Context) hostnet.RuleCounts { return hostnet.RuleCounts{"eth0": 1} }
	tree.Serve(Table(o)).Want([][3]string{
		{"POST /nodes/n1/network iface=vmbr0&type=bridge&bridge_ports=eth0", `null,"message":"the packet filter has rules for eth0`, ""},
		{"GET /nodes/n1/network?type=bridge", `[]}`, ""},
	})
}

func TestFilesThatNameThePortAreFound(t *testing.T) {
	tree := resttest.NewTree(t)
	tree.Put("etc/nftables.conf", "iifname \"eth0\" drop\n")
	tree.Put("etc/sysctl.conf", "#net.ipv4.conf.eth0.rp_filter=1\nnet.ipv4.conf.eth0/5.rp_filter=1\n")
	tree.Put("nodes/n1/host.fw", "[RULES]\nIN DROP -i eth0\n")
	if got, want := (domain{options(t, tree)}).filesNaming("eth0"), []string{"/etc/nftables.conf", "nodes/n1/host.fw"}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestKeysOfWirelessCardsAreHidden(t *testing.T) {
	tree := resttest.NewTree(t)
	tree.Put("etc/network/interfaces", "iface wlan0 inet manual\n\twpa-psk sesame\n")
	tree.Serve(Table(options(t, tree))).Want([][3]string{{"GET /nodes/n1/network/wlan0", `{"families":["inet"],"method":"manual","method6":"manual","options":["wpa-psk ` + secret.Mask + `"]`, ""}})
}

// TestAnAppliedTextIsNoLongerPending covers a change that was rolled back, and then replaced in the tree.
func TestAnAppliedTextIsNoLongerPending(t *testing.T) {
	tree := resttest.NewTree(t)
	tree.Put("etc/network/interfaces.new", before)
	tree.Put("etc/network/.interfaces.new.base", before)
	tree.Put("nodes/n1/interfaces", before+"iface bond7 inet manual\n")
	if text, isStaged, err := (domain{options(t, tree)}).text(); err != nil || isStaged || !strings.Contains(text, "bond7") {
		t.Errorf("got staged = %v, %v and\n%s\nwant the tree's text", isStaged, err, text)
	}
}

func TestOnlyRootPassesCommandsToIfupdown(t *testing.T) {
	c := &method.Call{Caller: method.Caller{User: "admin@pve"}, From: "192.0.2.1"}
	for value, allowed := range map[string]bool{"tag=5 trunks=[1,2]": true, "tag=$(id)": false} {
		if c.Values = map[string]string{"ovs_options": value, "comments": "costs $5; (old)"}; (checkCommands(c) == nil) != allowed {
			t.Errorf("%s: got %v, want allowed = %v", value, checkCommands(c), allowed)
		}
	}
}

func TestVRFAndForwardingOfAnInterface(t *testing.T) {
	tree := resttest.NewTree(t)
	tree.Put("etc/network/interfaces", before)
	s := tree.Serve(Table(options(t, tree)))
	for _, c := range [][3]string{
		{"vrf=vrf_red&ip-forward=1", "iface eth0 inet manual\n\tip-forward on\n\tvrf vrf_red\n\n", `"ip-forward":1,`},
		{"ip-forward=0&delete=vrf", "iface eth0 inet manual\n\tip-forward off\n\n", `"ip-forward":0,`},
	} {
		s.Want([][3]string{{"PUT /nodes/n1/network/eth0 type=eth&" + c[0], `null}`, ""}})
		_, answer := s.Ask("GET", "/api2/json/nodes/n1/network/eth0", resttest.Root, nil)
		if got := tree.Read("etc/network/interfaces.new"); !strings.Contains(got, c[1]) || !strings.Contains(answer, c[2]) {
			t.Errorf("%s: got %s and\n%s\nwant %s and in the file\n%s", c[0], answer, got, c[2], c[1])
		}
	}
}

func TestConsequencesNameZonesGuestsAndMistakes(t *testing.T) {
	tree := resttest.NewTree(t)
	tree.Put("etc/network/interfaces", before+"auto vmbr3\niface vmbr3 inet manual\n\tbridge-ports none\n")
	tree.Put("sdn/.running-config", `{"zones":{"ids":{"vl":{"type":"vlan","bridge":"vmbr3"}}},"vnets":{"ids":{"vl10":{"type":"vnet","zone":"vl","tag":10}}}}`)
	tree.Put("nodes/n1/lxc/101.conf", "net0: name=eth0,bridge=vl10\n")
	tree.Put("nodes/n1/qemu-server/102.conf", "net0: virtio,bridge=vmbr0\n")
	const ask, cutOff = "GET /etcpve/nodes/n1/network/consequences", `{"guests":[101],"warnings":[],"zones":["vl"]}`
	s := tree.Serve(Table(options(t, tree)))
	s.Want([][3]string{
		{ask, `{"guests":[],"warnings":[],"zones":[]}`, `null,"message":"Permission check failed`},
		{ask + "?remove=vmbr3", cutOff, ""},
		{"DELETE /nodes/n1/network/vmbr3", `null}`, ""},
		{ask, cutOff, ""},
		{"DELETE /nodes/n1/network", `null}`, ""},
		{"POST /nodes/n1/network iface=vmbr1&type=bridge&cidr=10.0.0.2/16", `null}`, ""},
		{"PUT /nodes/n1/network/vmbr3 type=bridge&gateway6=fe80::1", `null}`, ""},
		{ask, `{"guests":[],"warnings":["vmbr0 and vmbr1 both have the address 10.0.0.2"]`, ""},
		{"PUT /nodes/n1/network/vmbr0 type=bridge&gateway=10.0.0.1", `null}`, ""},
		{ask, `{"guests":[],"warnings":["vmbr0 has a gateway, but no address"]`, ""},
		{"DELETE /nodes/n1/network", `null}`, ""},
		{"PUT /nodes/n1/network/vmbr0 type=bridge&cidr=10.0.0.2/24&mtu=1450", `null}`, ""},
	})
	if _, body := s.Ask("GET", "/api2/json/nodes/n1/network", resttest.Root, nil); !strings.Contains(body, "@@ iface vmbr0 inet static") {
		t.Errorf("the diff does not name the interface: %s", body)
	}
}
