package links

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"testing"

	"etcpve/cfs/format/interfaces"
	"etcpve/fixtures/debiankernel"
	"etcpve/fixtures/long"
)

// peersVariable names the directory in which the packages of the other programs are unpacked.
const peersVariable = "LINKS_TEST_PEERS"

// TestFilesMeanWhatIfupdownMakesOfThem applies generated files with Debian's ifupdown2 and ifupdown,
// and with the engine, both as at a boot and on top of the previous file. The files avoid only the
// differences that etcpve-interfaces(5) lists.
func TestFilesMeanWhatIfupdownMakesOfThem(t *testing.T) {
	long.Test(t, "ifupdown")
	if os.Getenv("LINKS_TEST_NAMESPACE") == "" {
		unpackPeers(t)
		t.Log(rerun(t, "-test.v", "-test.run=^"+t.Name()+"$"))
		return
	}
	newMachine(t).sh("mount -t tmpfs state /var/tmp") // ifupdown2 keeps its state there
	compareWithPeers(t, rounds(25), (*fileWriter).bridgesAndDHCP)
}

// TestBondsAndVLANsMeanWhatIfupdownMakesOfThem does the same on Debian's kernel, with few files.
func TestBondsAndVLANsMeanWhatIfupdownMakesOfThem(t *testing.T) {
	long.Test(t, "ifupdown")
	if !debiankernel.Running() {
		unpackPeers(t)
	}
	if debiankernel.Enter(t, long.Variable, peersVariable, "LINKS_ROUNDS", "LINKS_SEED") {
		newMachine(t).ip("", "link set lo up")
		compareWithPeers(t, rounds(4), (*fileWriter).bondsAndVLANs)
	}
}

// unpackPeers does not install the packages, because they would take over this machine's network.
func unpackPeers(t *testing.T) {
	unpack := exec.Command("sh", "-ec", `apt-get download ifupdown2 ifupdown bridge-utils ifenslave vlan
		for deb in *.deb; do case $deb in ifupdown2_*) dpkg -x $deb ifupdown2 ;; *) dpkg -x $deb ifupdown ;; esac; done
		rm ifupdown/etc/network/if-up.d/resolved
		/usr/bin/python3 -m compileall -q ifupdown2/usr/share/ifupdown2`)
	unpack.Dir = t.TempDir()
	if out, err := unpack.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	t.Setenv(peersVariable, unpack.Dir)
}

// compareWithPeers compares a number of files for each program. Blocks returns the stanzas of one.
func compareWithPeers(t *testing.T, files int, blocks func(*fileWriter) []string) {
	peers := os.Getenv(peersVariable)
	newMachine(t).sh(`mount -t overlay -o lowerdir=%s/ifupdown2/usr/share:/usr/share share /usr/share
		mount -t overlay -o lowerdir=%[1]s/ifupdown/sbin:/usr/sbin sbin /usr/sbin
		if mountpoint -q /usr/lib/modules; then mkdir /run/modules; mount --bind /usr/lib/modules /run/modules; fi # an overlay hides mounts
		mount -t overlay -o lowerdir=%[1]s/ifupdown/lib:/usr/lib lib /usr/lib
		if [ -d /run/modules ]; then mount --move /run/modules /usr/lib/modules; fi
		ln -s /usr/share/ifupdown2/__main__.py /run/ifup; mount -t tmpfs log /var/log`, peers)
	first, _ := strconv.Atoi(cmp.Or(os.Getenv("LINKS_SEED"), "1"))
	for _, peer := range []struct{ name, ifup string }{{"ifupdown2", "/usr/bin/python3 /run/ifup -a"}, {"ifupdown", "/usr/sbin/ifup -a"}} {
		t.Run(peer.name, func(t *testing.T) {
			m := newMachine(t)
			m.sh("rm -rf /etc/network; cp -a %s/%s/etc/network /etc; mkdir -p /etc/network/interfaces.d /etc/iproute2/rt_tables.d; cd /etc/network; mkdir -p if-pre-up.d if-up.d", peers, peer.name)
			previous := Config{}
			for seed := first; seed < first+files; seed++ {
				g := &fileWriter{Rand: rand.New(rand.NewPCG(uint64(seed), 0)), seed: seed, isClassic: peer.name == "ifupdown"}
				main, sourced := g.files(blocks(g))
				previous = m.compareWithPeer(peer.ifup, g, main, sourced, previous)
			}
		})
	}
}

// compareWithPeer returns the configuration of the two files.
func (m *machine) compareWithPeer(ifup string, g *fileWriter, main, sourced string, previous Config) Config {
	about := fmt.Sprintf("seed %d\n%s\n# interfaces.d/more:\n%s\n", g.seed, main, sourced)
	for path, text := range map[string]string{"/etc/network/interfaces": main, "/etc/network/interfaces.d/more": sourced} {
		if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
			m.Fatal(err)
		}
	}
	runPeer := func() string {
		m.powerOn(strings.Contains(about, "dhcp"))
		if said := m.sh("%s >/run/said 2>&1 || { echo it has failed:; cat /run/said; }", ifup); said != "" {
			m.Fatalf("%s%s: %s", about, ifup, said)
		}
		if g.isClassic {
			return m.outcome()
		}
		return strings.NewReplacer(" proto kernel", "", "forwarding=1", "forwarding=0").Replace(m.outcome())
	}
	want := runPeer()

	sources, err := interfaces.ReadSources(os.DirFS("/"), main)
	f := sources.Parse(main, nil)
	if g.isClassic {
		f.UseClassicDefaults()
	}
	c, invalid := FromInterfaces(f)
	if refused, _ := interfaces.Check(main + sourced); err != nil || invalid != nil || len(refused) > 0 {
		m.Errorf("%s: %v, %v, refused %v", about, err, invalid, refused)
		return previous
	}
	outcomes, allMatch := map[string]string{}, true
	for when, before := range map[string]Config{"a boot": {}, "an apply": previous} {
		m.powerOn(usesDHCP(before) || usesDHCP(c))
		for _, next := range []Config{before, c} {
			m.sh(": >/run/commands")
			if r, err := m.Set(m.Context(), next); err != nil || r.Err() != nil {
				m.Errorf("%safter %s: %v, %v", about, when, err, r.Err())
			}
		}
		outcomes[when] = m.outcome()
		allMatch = allMatch && outcomes[when] == want
	}
	// ifupdown2 reads links from a cache that another thread updates, so on a busy machine it can give a VLAN
	// the earlier MTU of its bond. Two of its three runs decide. Our own runs are never repeated.
	if !allMatch && !g.isClassic {
		if second := runPeer(); second != want && runPeer() == second {
			m.Logf("seed %d: the first run of ifupdown2 differs from the next two:\n%s", g.seed, want)
			want = second
		}
	}
	for when, got := range outcomes {
		if got != want {
			m.Errorf("%safter %s:\n%s", about, when, m.sh("cat >/run/want <<'END'\n%s\nEND\ndiff -U2 /run/want - <<'END' || true\n%s\nEND", want, got))
		}
	}
	return c
}

func usesDHCP(c Config) bool {
	for _, l := range c.Links {
		if len(l.DHCP) > 0 {
			return true
		}
	}
	return false
}

// outcome adds to the state the links with a DHCP client, the primaries and LACP rates of bonds, the VLANs of
// VLAN-aware bridges, and the commands that have run.
func (m *machine) outcome() string {
	return m.state() + "\n" + m.sh(`echo DHCP:; for f in /run/dhclient.*.pid; do if [ -e $f ] && grep -qs dhclient /proc/$(cat $f)/cmdline; then echo $f; fi; done
		cd /sys/class/net; grep -sH . */bonding/primary || true
		for mode in $(grep -ls 802.3ad */bonding/mode); do grep -H . ${mode%%/*}/lacp_rate; done
		for b in $(grep -ls 1 */bridge/vlan_filtering | cut -d/ -f1); do
			for l in $b $(ls $b/brif); do bridge -j -compressvlans vlan show dev $l; done
		done
		echo commands:; cat /run/commands`)
}

// powerOn leaves the machine with three unconfigured cards, and without any program's state. With
// hasDHCP, a server behind each card offers one address and a gateway.
func (m *machine) powerOn(hasDHCP bool) {
	m.sh(`for f in /run/dhclient.*.pid /run/dnsmasq.*.pid; do if [ -e $f ]; then kill -KILL $(cat $f) 2>/dev/null || true; rm $f; fi; done
		for l in $(ls /sys/class/net | grep -vx lo); do echo link del $l; done | ip -force -batch - 2>/dev/null || true
		ip -all netns del; rm -rf /run/network /var/lib/dhcp/* /var/tmp/network %s/*.json; mkdir /run/network; : >/run/commands`, m.Dir)
	for n := range 3 {
		m.neighbour(fmt.Sprint("switch", n), fmt.Sprint("eth", n), fmt.Sprintf("198.18.%d.254/24", n))
		m.ip("", fmt.Sprintf("link set eth%d address 02:00:00:00:00:0%[1]d", n))
		if hasDHCP {
			m.sh(`ip netns exec switch%d dnsmasq --conf-file=/dev/null --port=0 --no-ping --dhcp-range=198.18.%[1]d.10,198.18.%[1]d.10,1h \
				--dhcp-authoritative --leasefile-ro --pid-file=/run/dnsmasq.%[1]d.pid --log-facility=/run/dnsmasq.log >/dev/null 2>&1`, n)
		}
	}
}
