package iptables

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"net"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
	"time"

	"golang.org/x/sys/unix"

	"etcpve/agents/firewall"
	"etcpve/agents/firewall/facts"
	"etcpve/agents/firewall/firewalltest"
	"etcpve/agents/kit/host"
	"etcpve/cfs/format/inherited"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout/pvefs"
	"etcpve/fixtures/debiankernel"
	"etcpve/fixtures/system"
)

// loadTree brings the rules that the agent of n1 finds in some files into the kernel.
func loadTree(t *testing.T, files map[string]string) {
	t.Helper()
	tree := fstest.MapFS{}
	for path, content := range files {
		tree[path] = &fstest.MapFile{Data: []byte(content)}
	}
	reader := facts.Reader{Tree: pvefs.At(t.TempDir()), Node: "n1", Ruled: true}
	if err := os.CopyFS(reader.Tree.Dir(), tree); err != nil {
		t.Fatal(err)
	}
	texts, err := facts.ReadTexts(view.Of(reader.Tree), "n1", true)
	if err != nil {
		t.Fatal(err)
	}
	found, _, err := reader.Look(texts)
	if err != nil {
		t.Fatal(err)
	}
	rules, _ := firewall.Compile(found.Input)
	driver := &Driver{Runner: host.System{}}
	reach(t, driver, rules)
	if again := reach(t, driver, rules); len(again) > 0 {
		t.Errorf("the same rules again: %v", again)
	}
}

// A wire sends and receives raw frames on the interface of a machine.
type wire struct {
	socket int
	mac    net.HardwareAddr
}

func openWire(t *testing.T, name string) (w wire) {
	t.Helper()
	const allFrames = unix.ETH_P_ALL << 8 // in network byte order
	err := within(t, name, func() error {
		lan, err := net.InterfaceByName("lan")
		if err != nil {
			return err
		}
		w.mac = lan.HardwareAddr
		if w.socket, err = unix.Socket(unix.AF_PACKET, unix.SOCK_RAW|unix.SOCK_CLOEXEC, 0); err != nil {
			return err
		}
		t.Cleanup(func() { unix.Close(w.socket) })
		if err := unix.SetsockoptTimeval(w.socket, unix.SOL_SOCKET, unix.SO_RCVTIMEO, new(unix.NsecToTimeval(int64(morePatience)))); err != nil {
			return err
		}
		return unix.Bind(w.socket, &unix.SockaddrLinklayer{Protocol: allFrames, Ifindex: lan.Index})
	})
	if err != nil {
		t.Fatal(err)
	}
	return w
}

func words(values ...uint16) []byte {
	encoded, _ := binary.Append(nil, binary.BigEndian, values) // a list of numbers can be encoded
	return encoded
}

func checksum(data []byte) uint16 {
	sum := 0
	for pair := range slices.Chunk(data, 2) {
		sum += int(binary.BigEndian.Uint16(pair))
	}
	for sum > 0xffff {
		sum = sum>>16 + sum&0xffff
	}
	return ^uint16(sum)
}

// The payloads of frames, each with its frame type. Those of UDP have no checksum, which nobody here verifies.
func ipv4(protocol uint16, transport []byte) []byte {
	header := words(0x4500, uint16(20+len(transport)), 0, 0, 64<<8|protocol, 0, 0x0a09, 1, 0x0a09, 2)
	binary.BigEndian.PutUint16(header[10:], checksum(header))
	return slices.Concat(words(unix.ETH_P_IP), header, transport)
}

func udp4(port uint16) []byte { return ipv4(unix.IPPROTO_UDP, words(40000, port, 8, 0)) }

func udp6(port uint16) []byte {
	return words(unix.ETH_P_IPV6, 0x6000, 0, 8, unix.IPPROTO_UDP<<8|64, 0xfd09, 0, 0, 0, 0, 0, 0, 1, 0xfd09, 0, 0, 0, 0, 0, 0, 2, 40000, port, 8, 0)
}

var (
	// invalidTCP has the flags SYN and FIN, for which connection tracking calls it invalid.
	invalidTCP = ipv4(unix.IPPROTO_TCP, words(40000, 80, 0, 1, 0, 0, 0x5003, 512, 0, 0))
	foreignARP = words(unix.ETH_P_ARP, 1, unix.ETH_P_IP, 0x0604, 2, 0, 0, 0, 0x0a09, 0x63, 0, 0, 0, 0x0a09, 2)
)

func vlan(id uint16, payload []byte) []byte { return append(words(unix.ETH_P_8021Q, id), payload...) }

func serviceVLAN(id uint16, payload []byte) []byte {
	return append(words(unix.ETH_P_8021AD, id), payload...)
}

// passes sends a frame and then one that no rule drops, and reports whether the first has arrived before the second.
func passes(t *testing.T, from, to wire, payload []byte) (hasArrived bool) {
	t.Helper()
	const experimental = 0x88b5
	last := append(words(experimental), "the last frame"...)
	for _, p := range [][]byte{payload, last} {
		if _, err := unix.Write(from.socket, slices.Concat(to.mac, from.mac, p)); err != nil {
			t.Fatal(err)
		}
	}
	for frame := make([]byte, 2000); ; {
		n, err := unix.Read(to.socket, frame)
		switch {
		case err == unix.EINTR:
		case err != nil:
			t.Fatal(err)
		case bytes.HasSuffix(frame[:n], last):
			return hasArrived
		case bytes.HasSuffix(frame[:n], payload[len(payload)-16:]):
			hasArrived = true
		}
	}
}

type frameCase struct {
	what, from, to string
	payload        []byte
	passes         bool
}

func checkFrames(t *testing.T, cases []frameCase) {
	t.Helper()
	for _, c := range cases {
		if got := passes(t, openWire(t, c.from), openWire(t, c.to), c.payload); got != c.passes {
			t.Errorf("%s from %s to %s: arrived %v, want %v", c.what, c.from, c.to, got, c.passes)
		}
	}
}

const (
	enabled    = "[OPTIONS]\nenable: 1\n"
	onlyPort80 = enabled + "policy_out: DROP\n[RULES]\nIN ACCEPT -p udp -dport 80\nOUT ACCEPT -p udp -dport 80\n"
)

func TestTaggedFramesAreFilteredOnNewCards(t *testing.T) {
	if !firewalltest.InNamespace(t) {
		return
	}
	buildNetwork(t)
	sh(t, "sysctl -q -w net.netfilter.nf_conntrack_checksum=0")
	files := map[string]string{
		"firewall/cluster.fw": enabled, "firewall/100.fw": onlyPort80, "firewall/101.fw": onlyPort80, "firewall/201.fw": enabled + "ipfilter: 1\n",
		"nodes/n1/qemu-server/100.conf": "net0: virtio=0e:0b:38:b8:b3:21,bridge=vmbr0,firewall=1\n",
		"nodes/n1/qemu-server/101.conf": "net0: virtio=0e:0b:38:b8:b3:22,bridge=vmbr0,firewall=1\n",
		"nodes/n1/lxc/201.conf":         "net0: name=eth0,hwaddr=0e:18:24:41:2c:44,bridge=vmbr0,firewall=1,ip=10.9.0.1/24\n",
		inherited.File:                  "unfiltered-tags 101/net0\n",
	}
	loadTree(t, files)
	for _, ends := range [][2]string{{"outside", "vm100"}, {"vm100", "outside"}, {"vm101", "vm100"}} {
		from, to := ends[0], ends[1]
		checkFrames(t, []frameCase{
			{"an open port in a VLAN", from, to, vlan(20, udp4(80)), true},
			{"an open port of IPv6 in a VLAN", from, to, vlan(20, udp6(80)), true},
			{"a closed port", from, to, udp4(81), false},
			{"a closed port in a VLAN", from, to, vlan(20, udp4(81)), false},
			{"a closed port of IPv6 in a VLAN", from, to, vlan(20, udp6(81)), false},
			{"a closed port in VLAN 0", from, to, vlan(0, udp4(81)), false},
			{"two tags", from, to, vlan(0, vlan(20, udp4(81))), false},
			{"a service tag", from, to, serviceVLAN(20, udp4(81)), false},
			{"a service tag before a tag", from, to, serviceVLAN(20, vlan(30, udp4(81))), false},
			{"a service tag behind a tag", from, to, vlan(20, serviceVLAN(30, udp4(81))), false},
		})
	}
	checkFrames(t, []frameCase{
		{"ARP in a VLAN", "vm100", "outside", vlan(20, foreignARP), true},
		{"ARP for a foreign address in a VLAN, with ipfilter", "ct201", "outside", vlan(0, foreignARP), false},
		{"a closed port of an inherited card", "outside", "vm101", udp4(81), false},
	})

	// Tagged frames of all others pass as before, even if the policy is DROP, as Docker sets it.
	sh(t, "iptables -P FORWARD DROP")
	for _, other := range []string{"vm101", "nfvm", "ct200"} {
		checkFrames(t, []frameCase{
			{"a closed port in a VLAN", "outside", other, vlan(20, udp4(82)), true},
			{"a closed port of IPv6 in a VLAN", other, "outside", vlan(20, udp6(82)), true},
			{"an invalid packet in a VLAN", "outside", other, vlan(20, invalidTCP), true},
			{"two tags", other, "outside", vlan(20, vlan(30, udp4(82))), true},
		})
	}
	if tracked, err := os.ReadFile("/proc/net/nf_conntrack"); err == nil && bytes.Contains(tracked, []byte("dport=82")) {
		t.Errorf("the connections of others are tracked:\n%s", tracked)
	}

	files["firewall/cluster.fw"] = "[OPTIONS]\nenable: 0\n"
	loadTree(t, files)
	checkFrames(t, []frameCase{{"a VLAN after the firewall was disabled", "outside", "vm100", vlan(20, udp4(81)), true}})
}

// vnetFiles are those of the guests of buildVNet, which have no rules of their own.
func vnetFiles() map[string]string {
	return map[string]string{
		"firewall/cluster.fw":           enabled,
		"sdn/firewall/v1.fw":            enabled + "policy_forward: DROP\n[RULES]\nFORWARD ACCEPT -p udp -dport 80\n",
		"nodes/n1/qemu-server/100.conf": "net0: virtio=0e:0b:38:b8:b3:21,bridge=v1\n",
	}
}

func TestTaggedFramesAreFilteredOnNewVNets(t *testing.T) {
	if !firewalltest.InNamespace(t) {
		return
	}
	buildVNet(t)
	sh(t, "ip link set g100 down")
	sh(t, "ip link set g100 name tap100i0 up")
	files := vnetFiles()
	for _, list := range []string{"", "unfiltered-tags vnet/v1\n"} {
		files[inherited.File] = list
		loadTree(t, files)
		checkFrames(t, []frameCase{
			{"an open port in a VLAN", "g100", "g101", vlan(20, udp4(80)), true},
			{"a closed port", "g100", "g101", udp4(81), false},
			{"a closed port in a VLAN", "g100", "g101", vlan(20, udp4(81)), list != ""},
			{"two tags", "g100", "g101", vlan(20, vlan(30, udp4(81))), list != ""},
			{"two tags", "g101", "g100", vlan(20, vlan(30, udp4(81))), list != ""},
		})
	}
}

// vlanMachines has a VLAN-aware bridge. The node is in VLAN 10, VM 100 has a trunk, and the guest g101
// is on the VNet v1, which is VLAN 30.
const vlanMachines = `link add vmbr0 up type bridge vlan_filtering 1
link add eth0 up master vmbr0 type veth peer name lan netns outside
link add fwbr100i0 up type bridge
link add tap100i0 up master fwbr100i0 type veth peer name lan address 0e:0b:38:b8:b3:21 netns vm100
link add fwln100i0 up master fwbr100i0 type veth peer name fwpr100p0
link set fwpr100p0 up master vmbr0
link add v1 up type bridge
link add tap101i0 up master v1 type veth peer name lan netns g101
link add vmbr0.30 link vmbr0 up master v1 type vlan id 30
link add vmbr0.10 link vmbr0 up type vlan id 10
address add 10.0.10.1/24 dev vmbr0.10`

// TestVLANsOfTheNodeGoOnWhileTagsAreFiltered needs VLAN interfaces and a VLAN-aware bridge.
func TestVLANsOfTheNodeGoOnWhileTagsAreFiltered(t *testing.T) {
	system.Test(t)
	if !debiankernel.Enter(t) {
		return
	}
	batch := func(tool, lines string) {
		t.Helper()
		if _, err := (host.System{}).Run(t.Context(), host.Command{Argv: append(strings.Fields(tool), "-batch", "-"), Stdin: []byte(lines + "\n")}); err != nil {
			t.Fatal(err)
		}
	}
	inVLAN := func(id, host int) string {
		return fmt.Sprintf("\nlink add lan.%d link lan up type vlan id %[1]d\naddress add 10.0.%[1]d.%d/24 dev lan.%[1]d", id, host)
	}
	sh(t, "modprobe br_netfilter")
	batch("ip", "netns add outside\nnetns add vm100\nnetns add g101\n"+vlanMachines)
	batch("bridge", "vlan add dev eth0 vid 10-30\nvlan add dev fwpr100p0 vid 20\nvlan add dev vmbr0 vid 10-30 self")
	batch("ip -n outside", "link set lan up"+inVLAN(10, 2)+inVLAN(11, 2)+inVLAN(20, 2)+inVLAN(30, 2))
	batch("ip -n vm100", "link set lan up"+inVLAN(20, 1))
	batch("ip -n g101", "link set lan up\naddress add 10.0.30.1/24 dev lan")
	sh(t, "iptables -t nat -A PREROUTING -i vmbr0.10 -p tcp --dport 8080 -j REDIRECT --to-ports 80")
	const web = "[RULES]\nIN ACCEPT -p tcp -dport 80\n"
	files := map[string]string{
		"firewall/cluster.fw": enabled + web, "firewall/100.fw": enabled + web,
		"sdn/firewall/v1.fw":            enabled + "policy_forward: DROP\n[RULES]\nFORWARD ACCEPT -p tcp -dport 80\n",
		"nodes/n1/qemu-server/100.conf": "net0: virtio=0e:0b:38:b8:b3:21,bridge=vmbr0,trunks=20,firewall=1\n",
	}
	loadTree(t, files)
	check := func(from, to, address string, want firewall.Verdict) {
		t.Helper()
		wait := map[firewall.Verdict]time.Duration{firewall.Accept: morePatience, firewall.Drop: time.Second}[want]
		if got := deliverTCP(t, firewall.Packet{}, from, to, address, wait); got != want {
			t.Errorf("from %s to %s: got %s, want %s", from, address, got, want)
		}
	}
	check("outside", "host", "10.0.10.1:80", firewall.Accept)
	check("host", "outside", "10.0.10.2:81", firewall.Accept)
	check("outside", "vm100", "10.0.20.1:80", firewall.Accept)
	check("vm100", "outside", "10.0.20.2:81", firewall.Accept)
	check("outside", "vm100", "10.0.20.1:81", firewall.Drop)
	check("outside", "g101", "10.0.30.1:80", firewall.Accept)
	check("g101", "outside", "10.0.30.2:80", firewall.Accept)
	check("outside", "g101", "10.0.30.1:81", firewall.Drop)
	checkRedirection(t)

	// The node keeps a VLAN interface with a MAC address of its own, and the trunk is closed instead.
	batch("ip", "link add vmbr0.11 link vmbr0 address 02:00:00:00:00:11 up type vlan id 11\naddress add 10.0.11.1/24 dev vmbr0.11")
	loadTree(t, files)
	check("outside", "host", "10.0.11.1:80", firewall.Accept)
	check("host", "outside", "10.0.11.2:81", firewall.Accept)
	check("outside", "vm100", "10.0.20.1:81", firewall.Drop)
	check("outside", "g101", "10.0.30.1:80", firewall.Accept)
}

// checkRedirection connects to the port that a NAT rule for the node's VLAN interface redirects.
func checkRedirection(t *testing.T) {
	listener, err := net.Listen("tcp", "10.0.10.1:80")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	err = within(t, "outside", func() error {
		c, err := net.DialTimeout("tcp", "10.0.10.1:8080", morePatience)
		if err == nil {
			c.Close()
		}
		return err
	})
	if err != nil {
		t.Errorf("a NAT rule for the node's VLAN interface: %v", err)
	}
}
