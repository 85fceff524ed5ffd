package links

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"

	"etcpve/fixtures/debiankernel"
)

// A generator makes random files for a machine with the NICs eth0 to eth3.
type generator struct {
	*rand.Rand
	full bool // also what only Debian's kernel has
	ovs  bool

	stanzas map[string][]string
	free    []string // links that are not ports yet
}

func (g *generator) maybe(name string, options ...string) {
	if n := g.IntN(len(options) + 2); n < len(options) {
		g.stanzas[name] = append(g.stanzas[name], options[n])
	}
}

func (g *generator) add(name string, options ...string) {
	g.stanzas[name], g.free = options, append(g.free, name)
}

// take returns up to n free links whose names have one of the prefixes.
func (g *generator) take(n int, prefixes ...string) (taken []string) {
	g.Shuffle(len(g.free), func(i, j int) { g.free[i], g.free[j] = g.free[j], g.free[i] })
	g.free = slices.DeleteFunc(g.free, func(name string) bool {
		fits := len(taken) < n && slices.ContainsFunc(prefixes, func(p string) bool { return strings.HasPrefix(name, p) })
		if fits {
			taken = append(taken, name)
		}
		return fits
	})
	return taken
}

func (g *generator) lowerLinks() {
	for n := range 4 {
		if name := fmt.Sprint("eth", n); g.IntN(5) > 0 {
			g.add(name)
			g.maybe(name, "alias one", "alias two")
		}
	}
	if g.full && g.IntN(3) > 0 {
		if members := g.take(1+g.IntN(2), "eth"); members != nil {
			g.add("bond0", "bond-slaves "+strings.Join(members, " "))
			g.maybe("bond0", "bond-mode active-backup; bond-primary "+members[0], "bond-mode 802.3ad; bond-lacp-rate fast", "bond-mode 802.3ad", "bond-mode 2; bond-xmit-hash-policy layer3+4")
			g.maybe("bond0", "bond-miimon 50; bond-updelay 120", "mtu 9000")
		}
	}
	for n, vni := range g.Perm(3)[:g.IntN(3)] {
		name := fmt.Sprint("vx", n)
		g.add(name, fmt.Sprint("vxlan-id ", vni+1))
		g.maybe(name, "vxlan-remoteip 10.0.0.8", "vxlan-remoteip 10.0.0.8; vxlan-remoteip 10.0.0.9", "vxlan-remoteip fd00::8", "vxlan-local-tunnelip 10.0.0.1", "vxlan-local-tunnelip 10.0.0.2")
		g.maybe(name, "mtu 1450", "vxlan-learning off")
	}
	if peer := fmt.Sprint("pr", g.IntN(2)); g.IntN(2) == 0 {
		g.add("ln0", "link-type veth", "veth-peer-name "+peer)
		g.add(peer, "link-type veth", "veth-peer-name ln0")
	}
	if g.full && len(g.free) > 0 && g.IntN(2) == 0 {
		g.add("vl0", "vlan-raw-device "+g.free[0], fmt.Sprint("vlan-id ", 10+g.IntN(2)))
		g.maybe("vl0", "vlan-protocol 802.1ad")
	}
}

func (g *generator) bridge(name string) {
	ports := g.take(g.IntN(3), "eth", "vx", "ln", "pr", "bond", "vl")
	if g.ovs && g.IntN(2) == 0 {
		g.ovsBridge(name, ports)
		return
	}
	g.add(name, "bridge-ports "+strings.Join(append(ports, "none")[:max(1, len(ports))], " "))
	g.maybe(name, "bridge-stp on; bridge-fd 4", "bridge-bridgeprio 4096", "bridge-mcsnoop no", "mtu 1400")
	aware := g.full && g.IntN(2) == 0
	for _, port := range ports {
		g.maybe(port, "bridge-learning off", "bridge-arp-nd-suppress on", "bridge-port-isolation on")
		if aware {
			g.maybe(port, "bridge-access 5", "bridge-vids 5 7-9; bridge-pvid 7", "bridge-allow-untagged no")
		}
	}
	if aware {
		g.stanzas[name] = append(g.stanzas[name], "bridge-vlan-aware yes", []string{"bridge-vids 2-20", "bridge-vids 5 30"}[g.IntN(2)])
		g.add(fmt.Sprint(name, ".", 5+g.IntN(2)))
	}
}

func (g *generator) ovsBridge(name string, ports []string) {
	if bond := "ob" + name[4:]; g.IntN(2) == 0 {
		if members := g.take(2, "eth"); len(members) == 2 {
			g.stanzas[bond], ports = []string{"ovs_type OVSBond", "ovs_bridge " + name, "ovs_bonds " + strings.Join(members, " ")}, append(ports, bond)
			g.maybe(bond, "ovs_options bond_mode=balance-slb", "ovs_options tag=3 other_config:bond-miimon-interval=50")
		}
	}
	if internal := "in" + name[4:]; g.IntN(2) == 0 {
		g.add(internal, "ovs_type OVSIntPort", "ovs_bridge "+name)
		g.maybe(internal, "ovs_options tag=5", "ovs_options trunks=5,7-9 vlan_mode=trunk")
	}
	g.add(name, "ovs_type OVSBridge", "ovs_mtu 1500")
	if len(ports) > 0 {
		g.stanzas[name] = append(g.stanzas[name], "ovs_ports "+strings.Join(ports, " "))
	}
	g.maybe(name, "ovs_options rstp_enable=true", "ovs_extra set Bridge ${IFACE} other_config:mac-aging-time=60")
}

func (g *generator) file() string {
	g.stanzas, g.free = map[string][]string{}, nil
	g.lowerLinks()
	for _, n := range g.Perm(3)[:g.IntN(4)] {
		g.bridge(fmt.Sprint("vmbr", n))
	}
	for subnet, name := range g.take(3, "") {
		g.stanzas[name] = append(g.stanzas[name], fmt.Sprintf("address 10.0.%d.%d/24", subnet, 1+g.IntN(2)))
		g.maybe(name, fmt.Sprintf("address fd00:%d::1/64", subnet), fmt.Sprintf("address fd00:%d::1/48; up ip -6 route add fd09:%[1]d::/64 via fd00:%[1]d::9", subnet))
		g.maybe(name, "ip-forward on", fmt.Sprintf("up ip route add 10.9.%d.0/24 via 10.0.%[1]d.9", subnet), fmt.Sprintf("address 10.0.%d.3/24", subnet))
		if subnet == 0 {
			g.maybe(name, "gateway 10.0.0.254", "gateway 10.0.0.253", "gateway 10.8.0.1")
		} else if g.full && g.IntN(3) == 0 {
			g.stanzas[name] = slices.DeleteFunc(append(g.stanzas[name], "vrf red"), func(o string) bool { return strings.Contains(o, "route add") })
			g.stanzas["red"] = []string{"vrf-table auto", "up ip route add vrf red unreachable default metric 4278198272"}
		}
	}
	var lines []string
	for name, options := range g.stanzas {
		lines = append(lines, name+": "+strings.Join(options, "; "))
	}
	slices.Sort(lines)
	return strings.Join(lines, "\n")
}

// rounds returns how many random cases to run. LINKS_ROUNDS asks for more, and LINKS_SEED sets the first.
func rounds(usual int) int {
	if n, err := strconv.Atoi(os.Getenv("LINKS_ROUNDS")); err == nil {
		return n
	}
	return usual
}

func (m *machine) fourNICs() {
	m.ip("", "netns add switch")
	for n := range 4 {
		m.ip("", fmt.Sprintf("link add eth%d type veth peer name port%[1]d netns switch", n))
		m.ip("switch", fmt.Sprintf("link set port%d up", n))
	}
}

// interrupt applies a file for a number of steps, and reports whether more were to come.
func (m *machine) interrupt(short string, after int) bool {
	ctx, cancel := context.WithCancel(m.Context())
	defer cancel()
	e := *m.Engine
	e.afterStep = func(Step) {
		if after--; after == 0 {
			cancel()
		}
	}
	_, err := e.Set(ctx, m.config(short))
	return err != nil
}

// checkRandomPairs checks that the state of a file does not depend on the state before: whether that
// was nothing, another file, or half of one. A snapshot leads back, and an empty file leaves nothing.
func (m *machine) checkRandomPairs(g generator, rounds int, state func() string) {
	if !debiankernel.Running() {
		// A bridge with both ends of a veth pair is a loop, whose broadcasts would take all CPUs from other tests.
		m.sh("ebtables -P FORWARD DROP")
	}
	empty := state()
	first, _ := strconv.Atoi(os.Getenv("LINKS_SEED"))
	for seed := first; seed < first+rounds; seed++ {
		g.Rand = rand.New(rand.NewPCG(uint64(seed), 30))
		a, b, c := g.file(), g.file(), g.file()
		same := func(what, want string) {
			if got := state(); got != want {
				m.Fatalf("seed %d: %s:\n%s\nfor A:\n%s\nB:\n%s\nC:\n%s", seed, what, difference(got, want), a, b, c)
			}
		}
		m.set(a)
		stateOfA, restore := state(), m.snapshot(b)
		m.set(b)
		stateOfB := state()
		restore()
		same("A, restored after B", stateOfA)
		m.equal("the steps for A after its restore", steps(m.set(a)), "")
		m.interrupt(c, 1+g.IntN(20))
		m.set(b)
		same("B after A and a part of C", stateOfB)
		m.set("")
		same("nothing after B", empty)
		m.set(b)
		same("B after nothing", stateOfB)
		m.set("")
	}
}

func difference(got, want string) string {
	var lines []string
	for sign, pair := range map[string][2]string{"+ ": {got, want}, "- ": {want, got}} {
		for line := range strings.SplitSeq(pair[0], "\n") {
			if !slices.Contains(strings.Split(pair[1], "\n"), line) {
				lines = append(lines, sign+line)
			}
		}
	}
	slices.Sort(lines)
	return strings.Join(lines, "\n")
}

func TestRandomFilesConverge(t *testing.T) {
	if m := enter(t); m != nil {
		m.fourNICs()
		m.checkRandomPairs(generator{}, rounds(8), m.state)
	}
}

func TestABridgeFollowsTheMTUOfItsPortsAfterAnInterruption(t *testing.T) {
	m := enter(t)
	if m == nil {
		return
	}
	m.fourNICs()
	for after, more := 1, true; more; after++ {
		more = m.interrupt("vmbr0: bridge-ports eth0\neth0: mtu 1450", after)
		m.set("vmbr0: bridge-ports eth1")
		m.equal(fmt.Sprint("the MTU after step ", after), m.sh("cat /sys/class/net/vmbr0/mtu"), "1500")
		m.set("")
	}
}

func TestTheNextSetFinishesOneThatWasInterruptedAtAnyStep(t *testing.T) {
	m := enter(t)
	if m == nil {
		return
	}
	m.plainDebian()
	m.ip("", "route add 198.51.100.0/24 via 10.0.0.253; address add 10.0.0.50/24 dev eth0")
	connection := m.connect("router", "192.0.2.1", "10.0.0.1")
	const (
		a = onNIC + "\nvx0: vxlan-id 1; vxlan-remoteip 10.0.0.9\nvmbr1: bridge-ports vx0; up echo up >>/run/log; down echo down >>/run/log"
		b = onBridge + "\nvx1: vxlan-id 1; vxlan-remoteip 10.0.0.8\nvmbr2: bridge-ports vx1; ip-forward on"
	)
	m.set(a)
	m.set(b)
	want := m.state()
	for after, more := 1, true; more; after++ {
		m.sh(": >/run/log")
		m.set(a)
		more = m.interrupt(b, after)
		m.set(b)
		m.equal(fmt.Sprint("the difference when interrupted after step ", after), difference(m.state(), want), "")
		m.equal("the commands", m.sh("cat /run/log"), "up\ndown")
		connection()
	}
	if !strings.Contains(want, "198.51.100.0/24 via 10.0.0.253 dev vmbr0") || !strings.Contains(want, "vmbr0 address 10.0.0.50/24") {
		t.Errorf("what was added by hand did not move:\n%s", want)
	}
}
