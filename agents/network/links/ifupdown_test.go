package links

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"testing"

	"etcpve/cfs/format/interfaces"
	"etcpve/fixtures/long"
)

// peersVariable names the directory in which the packages of the other programs are unpacked.
const peersVariable = "LINKS_TEST_PEERS"

// TestFilesMeanWhatIfupdownMakesOfThem applies generated files with Debian's ifupdown2 and ifupdown,
// and with the engine, both as at a boot and on top of the previous file. The files avoid only the
// differences that etcpve-interface-options(5) lists.
func TestFilesMeanWhatIfupdownMakesOfThem(t *testing.T) {
	long.Test(t, "ifupdown")
	if os.Getenv("LINKS_TEST_NAMESPACE") == "" {
		// The packages are not installed, because they would take over this machine's network.
		unpack := exec.Command("sh", "-ec", `apt-get download ifupdown2 ifupdown bridge-utils; for deb in *.deb; do dpkg -x $deb ${deb%%_*}; done`)
		unpack.Dir = t.TempDir()
		if out, err := unpack.CombinedOutput(); err != nil {
			t.Fatalf("%v\n%s", err, out)
		}
		t.Setenv(peersVariable, unpack.Dir)
		t.Log(rerun(t, "-test.v", "-test.run=^"+t.Name()+"$"))
		return
	}
	peers := os.Getenv(peersVariable)
	newMachine(t).sh(`mount -t overlay -o lowerdir=%s/ifupdown2/usr/share:/usr/share share /usr/share
		mount -t overlay -o lowerdir=%[1]s/bridge-utils/sbin:/usr/sbin sbin /usr/sbin
		mount -t overlay -o lowerdir=%[1]s/bridge-utils/lib:%[1]s/ifupdown/lib:/usr/lib lib /usr/lib
		ln -s /usr/share/ifupdown2/__main__.py /run/ifup; mount -t tmpfs log /var/log`, peers)
	rounds, _ := strconv.Atoi(cmp.Or(os.Getenv("LINKS_ROUNDS"), "25"))
	first, _ := strconv.Atoi(cmp.Or(os.Getenv("LINKS_SEED"), "1"))
	for _, peer := range []struct{ name, hooks, ifup string }{
		{"ifupdown2", "ifupdown2", "/usr/bin/python3 /run/ifup -a"},
		{"ifupdown", "bridge-utils", peers + "/ifupdown/sbin/ifup -a"},
	} {
		t.Run(peer.name, func(t *testing.T) {
			m := newMachine(t)
			m.sh("rm -rf /etc/network; cp -a %s/%s/etc/network /etc; mkdir -p /etc/network/interfaces.d /etc/iproute2/rt_tables.d; cd /etc/network; mkdir -p if-pre-up.d if-up.d", peers, peer.hooks)
			previous := Config{}
			for seed := first; seed < first+rounds && !t.Failed(); seed++ {
				g := fileWriter{Rand: rand.New(rand.NewPCG(uint64(seed), 0)), seed: seed, isClassic: peer.name == "ifupdown"}
				previous = m.compareWithPeer(peer.ifup, g, previous)
			}
		})
	}
}

// compareWithPeer returns the configuration of the file that it has generated.
func (m *machine) compareWithPeer(ifup string, g fileWriter, previous Config) Config {
	main, sourced := g.files()
	about := fmt.Sprintf("seed %d\n%s\n# interfaces.d/more:\n%s\n", g.seed, main, sourced)
	for path, text := range map[string]string{"/etc/network/interfaces": main, "/etc/network/interfaces.d/more": sourced} {
		if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
			m.Fatal(err)
		}
	}
	outcome := func() string { return m.state() + "\ncommands:\n" + m.sh("cat /run/commands") }
	m.powerOn()
	m.sh("%s", ifup)
	want := outcome()
	if !g.isClassic {
		want = strings.NewReplacer(" proto kernel", "", "forwarding=1", "forwarding=0").Replace(want)
	}

	sources, err := interfaces.ReadSources(os.DirFS("/"), main)
	f := sources.Parse(main, nil)
	if g.isClassic {
		f.UseClassicDefaults()
	}
	c, invalid := FromInterfaces(f)
	if refused, _ := interfaces.Check(main + sourced); err != nil || invalid != nil || len(refused) > 0 {
		m.Fatalf("%s: %v, %v, refused %v", about, err, invalid, refused)
	}
	for when, before := range map[string]Config{"a boot": {}, "an apply": previous} {
		m.powerOn()
		for _, next := range []Config{before, c} {
			m.sh(": >/run/commands")
			if r, err := m.Set(m.Context(), next); err != nil || r.Err() != nil {
				m.Fatalf("%s: %v, %v", about, err, r.Err())
			}
		}
		if got := outcome(); got != want {
			m.Fatalf("%safter %s:\n%s", about, when, m.sh("cat >/run/want <<'END'\n%s\nEND\ndiff -U2 /run/want - <<'END' || true\n%s\nEND", want, got))
		}
	}
	return c
}

// powerOn leaves the machine with three unconfigured cards, and without any program's state.
func (m *machine) powerOn() {
	m.sh(`for l in $(ls /sys/class/net | grep -vx lo); do echo link del $l; done | ip -force -batch - 2>/dev/null || true
		ip -all netns del; rm -rf /run/network %s/*.json; mkdir /run/network; : >/run/commands; mount -t tmpfs state /var/tmp`, m.Dir)
	for n := range 3 {
		m.neighbour(fmt.Sprint("switch", n), fmt.Sprint("eth", n))
	}
}

// A fileWriter writes interfaces files as people do.
type fileWriter struct {
	*rand.Rand
	seed       int
	isClassic  bool
	subnets    int
	commands   int
	hasGateway bool
}

func (g *fileWriter) chance(percent int) bool { return g.IntN(100) < percent }

func (g *fileWriter) pick(choices ...string) string { return choices[g.IntN(len(choices))] }

// files returns the main file and one that it sources.
func (g *fileWriter) files() (main, sourced string) {
	bridges := []string{"wan", "lan", "vmbr0", "dmz"}
	g.Shuffle(len(bridges), func(a, b int) { bridges[a], bridges[b] = bridges[b], bridges[a] })
	var blocks []string
	for n, card := range g.Perm(3) {
		port := fmt.Sprint("eth", card)
		if g.chance(50) {
			blocks = append(blocks, g.addressed(port, nil))
			continue
		}
		blocks = append(blocks, "iface "+port+" inet manual\n"+g.addressed(bridges[n], g.bridgeOptions(port)))
	}
	blocks = append(blocks, g.addressed(bridges[3], g.bridgeOptions("none")))
	if !g.isClassic && g.chance(40) {
		blocks = append(blocks, "auto vx0\niface vx0\n\tvxlan-id 7\n\tvxlan-local-tunnelip 10.200.0.1\n\tvxlan-remoteip 10.200.0.2\n")
	}
	g.Shuffle(len(blocks), func(a, b int) { blocks[a], blocks[b] = blocks[b], blocks[a] })
	at := g.IntN(len(blocks))
	sourced, blocks[at] = blocks[at], "source /etc/network/interfaces.d/*\n"
	return "auto lo\niface lo inet loopback\n\n" + strings.Join(blocks, g.pick("\n", "", "\n# next\n")), sourced
}

func (g *fileWriter) bridgeOptions(port string) []string {
	options := []string{g.pick("bridge_ports ", "bridge-ports ") + port, "bridge-stp off", "bridge-fd 0"}
	if g.isClassic {
		return append(options, "bridge_maxwait 0")
	}
	return options
}

// addressed returns the stanzas of an interface: several, of both families, and of an alias.
func (g *fileWriter) addressed(name string, options []string) string {
	if g.chance(25) {
		options = append(options, "mtu 1400")
	}
	hasSecond, hasIPv6 := g.chance(40), g.chance(40)
	needsPrefix := !g.isClassic && (hasSecond || hasIPv6) // ifupdown2 applies a netmask to all stanzas
	text := "auto " + name + "\n" + g.stanza(name+" inet static", slices.Concat(options, g.ipv4(name, needsPrefix), g.command("pre-up")))
	if hasSecond {
		text += g.stanza(name+" inet static", g.ipv4(name, needsPrefix))
	}
	if hasIPv6 {
		g.subnets++
		text += g.stanza(name+" inet6 static", []string{fmt.Sprintf("address fd00:%d::1/64", g.subnets), "dad-attempts 0"})
	}
	if g.chance(25) {
		g.subnets++
		text += "auto " + name + ":1\n" + g.stanza(name+":1 inet static", []string{fmt.Sprintf("address 10.%d.0.1/24", g.subnets)})
	}
	return text
}

// ipv4 returns an address in one of its spellings, with what may follow it in a stanza.
func (g *fileWriter) ipv4(name string, needsPrefix bool) (options []string) {
	g.subnets++
	subnet := fmt.Sprintf("192.168.%d.", g.subnets)
	spelling := g.IntN(5)
	if needsPrefix {
		spelling = 4
	}
	switch spelling {
	case 0:
		return []string{"address " + subnet + "1"}
	case 1:
		return []string{"address " + subnet + "1", "netmask 255.255.255.255"}
	case 2:
		options = []string{"address " + subnet + "1", "netmask " + g.pick("255.255.255.0", "25")}
	default:
		if options = []string{"address " + subnet + "1/24"}; !g.isClassic && g.chance(50) {
			options = append(options, fmt.Sprintf("address fd01:%d::1/64", g.subnets), "address "+subnet+"2/24")
		}
	}
	if !g.hasGateway && g.chance(50) {
		options, g.hasGateway = append(options, "gateway "+subnet+"100"), true
	}
	if g.chance(40) {
		options = append(options, fmt.Sprintf("post-up ip route add 172.16.%d.0/24 via %s9%s", g.subnets, subnet, g.pick("", " dev "+name, " dev $IFACE")))
	}
	return slices.Concat(options, g.command("post-up"), g.command("post-up"))
}

func (g *fileWriter) command(phase string) []string {
	if g.commands++; g.chance(40) {
		return nil
	}
	return []string{fmt.Sprintf("%s echo %d.%d %[1]s $IFACE %[4]s>>/run/commands", phase, g.seed, g.commands, g.pick("", "\\\n\t\t"))}
}

// stanza lays options out with empty lines and comments between them.
func (g *fileWriter) stanza(header string, options []string) string {
	text, indent := "iface "+header+"\n", g.pick("\t", "    ", "")
	for _, option := range options {
		text += g.pick("", "", "", "\n", "# note\n", "\n\t# note\n") + indent + option + "\n"
	}
	return text
}
