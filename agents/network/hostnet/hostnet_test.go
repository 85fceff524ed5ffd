package hostnet

import (
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"etcpve/cfs/format/interfaces"
	"etcpve/cfs/layout/pvefs"
	"etcpve/cfs/layout/statefile"
	"etcpve/fixtures/long"
	"etcpve/fixtures/mounted"
)

const isolatedVariable = "HOSTNET_TEST_ISOLATED"

// TestMain gives the tests a network namespace of their own.
func TestMain(m *testing.M) {
	if os.Getuid() != 0 || os.Getenv(isolatedVariable) != "" {
		os.Exit(m.Run())
	}
	inner := exec.Command("/proc/self/exe", os.Args[1:]...)
	inner.Env, inner.Stdout, inner.Stderr = append(os.Environ(), isolatedVariable+"=1"), os.Stdout, os.Stderr
	inner.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET, Pdeathsig: syscall.SIGKILL}
	if err := inner.Run(); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

// A machine has the card eth0, with an address.
type machine struct {
	*testing.T
	Node
}

func newMachine(t *testing.T) machine {
	if os.Getenv(isolatedVariable) == "" {
		t.Skip("a network namespace needs root")
	}
	m := machine{t, Node{Tree: pvefs.At(t.TempDir()), Name: "n1", Root: t.TempDir(), StateDir: t.TempDir(), RunDir: t.TempDir(), LinksDir: t.TempDir(), Log: slog.New(slog.DiscardHandler)}}
	m.must(os.MkdirAll(m.Tree.Path("nodes/n1"), 0o755))
	m.reboot()
	m.sh("ip address add 192.0.2.1/24 dev eth0; ip link set eth0 up")
	return m
}

func (m machine) must(err error) {
	m.Helper()
	if err != nil {
		m.Fatal(err)
	}
}

func (m machine) sh(script string) string {
	m.Helper()
	out, err := exec.Command("sh", "-ec", script).CombinedOutput()
	if err != nil {
		m.Fatalf("%s: %v: %s", script, err, out)
	}
	return strings.TrimSpace(string(out))
}

// reboot leaves only the disk and an unconfigured card.
func (m machine) reboot() {
	m.sh(`for l in $(ip -br link | awk '$1 != "lo" { sub("@.*", "", $1); print $1 }'); do ip link del $l 2>/dev/null || true; done
		ip link add eth0 address 02:00:00:00:00:01 type veth peer name vethpeer; ip link set vethpeer up; ip link set lo up`)
	m.must(errors.Join(os.RemoveAll(m.LinksDir), os.RemoveAll(m.machine("run"))))
	if s, _ := m.load(); s.Trial != nil {
		s.Trial.Boot, s.Trial.Snapshot.Boot = "earlier", "earlier"
		m.must(m.save(&s))
	}
}

func (m machine) write(path, text string) {
	m.Helper()
	m.must(errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), statefile.WriteUnsynced(path, []byte(text), 0o644)))
}

func (m machine) apply(text string) error {
	m.write(m.Tree.Path(m.Path()), text)
	return m.ApplyNow(m.Context(), text, m.Logf)
}

func (m machine) wantAddresses(want string) {
	m.Helper()
	if got := m.sh(`ip -4 -o address show scope global | awk '{ print $2, $4 }' | xargs`); got != want {
		m.Errorf("got the addresses %q, want %q", got, want)
	}
}

const bridged = "iface eth0 inet manual\n\nauto vmbr0\niface vmbr0 inet static\n\taddress 192.0.2.1/24\n\tbridge-ports eth0\n"

func TestARebootRollsAnUnconfirmedChangeBack(t *testing.T) {
	m := newMachine(t)
	m.must(m.apply(bridged))
	next := strings.Replace(bridged, "192.0.2.1", "192.0.2.9", 1)
	m.write(m.Tree.Path(m.Path()), next)
	m.must(m.withState(t.Context(), func(s *state) error {
		return m.begin(t.Context(), s, Version{Text: next}, Wanted{Timeout: time.Minute})
	}))
	m.wantAddresses("vmbr0 192.0.2.9/24")
	m.reboot()
	m.must(m.Boot(t.Context()))
	m.wantAddresses("vmbr0 192.0.2.1/24")
	if s, err := m.Status(); err != nil || s.State != RolledBack || s.Reason != "the node rebooted before the change was confirmed" {
		t.Errorf("got %+v, %v; want a rollback because of the reboot", s, err)
	}

	m.write(m.LocalFile(), bridged+"\tmtu many\n")
	m.reboot()
	m.must(m.Boot(t.Context()))
	m.wantAddresses("vmbr0 192.0.2.1/24")
}

func TestTheBootAcceptsARepairAtTheConsole(t *testing.T) {
	repaired := strings.Replace(bridged, "bridge-ports eth0", "bridge-ports eno1", 1)
	for _, text := range []string{repaired, repaired + "\nauto vmbr1\niface vmbr1\n\tbridge-ports eth9\n"} {
		m := newMachine(t)
		m.must(m.apply(bridged))
		m.write(m.LocalFile(), text)
		m.reboot()
		m.sh("ip link set eth0 name eno1")
		m.must(m.Boot(t.Context()))
		m.wantAddresses("vmbr0 192.0.2.1/24")
		m.sh("ip link show eno1 | grep 'master vmbr0'")
	}
}

func TestNATWithoutForwardingIsNamed(t *testing.T) {
	m := newMachine(t)
	m.sh("echo 0 >/proc/sys/net/ipv4/ip_forward")
	target, err := m.targetOf(Version{Text: "auto eth0\niface eth0\n\tpost-up iptables -t nat -A POSTROUTING -s 10.0.0.0/24 -j MASQUERADE\n"})
	m.must(err)
	warnings := natWithoutForwarding(target.config.Links)
	if len(warnings) != 1 {
		t.Fatalf("got the warnings %q, want one", warnings)
	}
	_, remedy, _ := strings.Cut(strings.TrimSuffix(warnings[0], "'"), "'post-up ")
	m.sh(remedy)
	defer m.sh("echo 0 >/proc/sys/net/ipv4/ip_forward")
	if warnings := natWithoutForwarding(target.config.Links); len(warnings) > 0 {
		t.Errorf("after %q, got the warnings %q", remedy, warnings)
	}
}

func TestANodeThatWasNeverManagedBootsByItself(t *testing.T) {
	m := newMachine(t)
	m.write(m.LocalFile(), bridged)
	m.must(m.Boot(t.Context()))
	m.wantAddresses("eth0 192.0.2.1/24")
}

func TestTakingOverFromClassicIfupdown(t *testing.T) {
	m := newMachine(t)
	count := "\tup echo once >>" + m.machine("count") + "\n"
	original := "allow-hotplug eth0\niface eth0 inet static\n\taddress 192.0.2.1/24\n" + count
	m.write(m.machine("sbin/ifup"), "")
	m.write(m.LocalFile(), original)
	m.must(m.Adopt(t.Context()))
	m.must(m.ApplyNow(t.Context(), original, t.Logf))
	if m.has("count") {
		t.Error("adopting the file has run its command again")
	}
	m.must(m.apply(strings.Replace(bridged, " inet static", "", 1)))
	m.reboot()
	m.must(m.Boot(t.Context()))
	m.wantAddresses("vmbr0 192.0.2.1/24")
	if got, want := m.sh("cd "+m.Root+"; cat etc/network/interfaces.kept-* etc/network/interfaces run/network/ifstate"), original+bridged+"vmbr0=vmbr0"; got != want {
		t.Errorf("got the files\n%s\nwant\n%s", got, want)
	}
}

func TestIfupdown2KeepsGuests(t *testing.T) {
	want := strings.Replace(bridged, "static\n", "static\n\tbridge-ports-condone-regex ^(tap|veth|fwpr|fwln)\n", 1)
	for _, text := range []string{"\ufeff" + strings.ReplaceAll(bridged, "\n", "\r\n"), want} {
		if got := localText(text, ifupdown2); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestInterfacesOfOtherManagersAreLeftAlone(t *testing.T) {
	for service, state := range map[string][2]string{
		"systemd-networkd": {"run/systemd/netif/links/", "ADMIN_STATE=configured\nNETWORK_FILE=/etc/systemd/network/10-eth.network\n"},
		"NetworkManager":   {"run/NetworkManager/devices/", "[device]\nmanaged=true\nconnection-uuid=1\n"},
	} {
		m := newMachine(t)
		card, err := net.InterfaceByName("eth0")
		m.must(err)
		active := m.machine("run/systemd/units/invocation:" + service + ".service")
		m.write(active, "")
		m.write(m.machine(fmt.Sprint(state[0], card.Index)), state[1])
		text := bridged + "\nauto vmbr1\niface vmbr1\n\taddress 198.51.100.1/24\n"
		if err := m.apply(text); !errors.Is(err, ErrIncomplete) || !strings.Contains(err.Error(), "its port eth0: "+service+" manages it") {
			t.Errorf("got %v, want an error that names %s", err, service)
		}
		m.wantAddresses("eth0 192.0.2.1/24 vmbr1 198.51.100.1/24")
		m.must(os.Remove(active))
		m.must(m.apply(text))
		m.wantAddresses("vmbr1 198.51.100.1/24 vmbr0 192.0.2.1/24")
	}
}

func TestAPinnedNameFollowsTheCard(t *testing.T) {
	m := newMachine(t)
	m.Tree = pvefs.At(mounted.Dir(t, "n1")) // pinning is a transaction
	m.must(os.MkdirAll(m.Tree.Path("nodes/n1"), 0o755))
	m.must(m.apply(bridged))
	pins, err := m.Pin(t.Context(), Pinning{Prefix: "nic"})
	if got, want := fmt.Sprint(pins, err), "[{eth0 nic0 02:00:00:00:00:01}] <nil>"; got != want {
		t.Fatalf("got %s, want %s", got, want)
	}
	m.must(m.ApplyNow(t.Context(), strings.ReplaceAll(bridged, "eth0", "nic0"), t.Logf))
	m.reboot()
	m.sh("ip link set eth0 name enp9s0")
	m.must(m.Boot(t.Context()))
	m.sh("ip link show enp9s0 | grep 'master vmbr0'")

	got := missingNICs(interfaces.Parse("iface eno2\niface lan0\niface vmbr3\niface br0\npre-up brctl addbr br0\n", nil), map[string]string{"lan0": "02:00:00:00:00:09"}, nil)
	if want := "[lan0: this node has no network card with the MAC address 02:00:00:00:00:09 eno2: this node has no network card with that name]"; fmt.Sprint(got) != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

// onDebian gives the machine classic ifupdown, a router, and its card in a sourced file.
func (m machine) onDebian() (sourced string) {
	m.sh("ip route add default via 192.0.2.254")
	m.write(m.machine("sbin/ifup"), "")
	m.write(m.LocalFile(), source)
	sourced = m.machine("etc/network/interfaces.d/eth0")
	m.write(sourced, "auto eth0\niface eth0 inet static\n\taddress 192.0.2.1/24\n\n\tgateway 192.0.2.254\n\tup echo once >>"+m.machine("count")+"\n")
	return sourced
}

const source = "source /etc/network/interfaces.d/*\n"

func (m machine) wantError(err error, want string) {
	m.Helper()
	if !strings.Contains(fmt.Sprint(err), want) {
		m.Errorf("got the error %v, want %s", err, want)
	}
}

func (m machine) wantState(want string) {
	m.Helper()
	if s, err := m.Status(); err != nil || s.State != want || len(s.Problems) > 0 {
		m.Errorf("got the status %+v, %v; want %s", s, err, want)
	}
}

func TestSourcedFilesAreAppliedAndBoot(t *testing.T) {
	m := newMachine(t)
	sourced := m.onDebian()
	m.must(m.Adopt(t.Context()))
	m.must(m.ApplyNow(t.Context(), source, t.Logf))
	if m.has("count") {
		t.Error("adopting a sourced file has run its command again")
	}
	m.reboot()
	m.must(m.Boot(t.Context()))
	m.wantAddresses("eth0 192.0.2.1/24")
	m.sh("grep eth0=eth0 " + m.machine("run/network/ifstate"))

	m.sh("echo '\taddress 192.0.2.7/24' >>" + sourced)
	m.wantState(Drift)
	m.must(m.Adopt(t.Context()))
	m.must(m.decide(t.Context(), func(string) {}))
	m.wantState(Applied)
	m.wantAddresses("eth0 192.0.2.1/24 eth0 192.0.2.7/24")

	_, err := m.Pin(t.Context(), Pinning{Prefix: "nic"})
	m.wantError(err, "eth0 is configured in a sourced file")

	m.must(m.apply(source + bridged + "\tgateway 192.0.2.254\n"))
	m.reboot()
	m.must(m.Boot(t.Context()))
	m.wantAddresses("vmbr0 192.0.2.1/24")
}

func TestAVersionThatWouldNotBootIsNotConfirmed(t *testing.T) {
	m := newMachine(t)
	m.onDebian()
	m.sh("ip link add eth1 type veth peer name vethother; ip link set vethother up")
	const spare = "auto eth1\niface eth1\n\taddress 10.1.0.1/24\n"
	for text, want := range map[string]string{
		"auto vmbr0\niface vmbr0\n\taddress 10.9.0.1/24\n":  "it would leave the node without an address: eth0 has one now",
		strings.ReplaceAll(bridged, "eth0", "eth9"):         "it would leave the node without an address",
		spare + strings.ReplaceAll(bridged, "eth0", "eth9"): "after a boot the node would not have its address 192.0.2.1, because vmbr0 could not be set up",
	} {
		m.wantError(m.apply(text), want)
		m.wantError(m.apply(text), "was rolled back before")
		m.wantAddresses("eth0 192.0.2.1/24")
		if got := m.sh("cat " + m.LocalFile()); got+"\n" != source {
			t.Errorf("the local file has become\n%s", got)
		}
	}

	// The card stays in its bridge although its stanza is invalid, but no boot would put it there.
	routed := spare + bridged + "\tgateway 192.0.2.254\n"
	m.must(m.apply(routed))
	m.wantError(m.apply(strings.Replace(routed, "manual\n", "manual\n\taccept-ra maybe\n", 1)), "because vmbr0 or its network card could not be set up")

	// The gateway of a lease stays in the kernel when DHCP ends, but no boot would set it.
	m = newMachine(t)
	m.write(m.onDebian(), "auto eth0\niface eth0 inet dhcp\n")
	m.wantError(m.apply(bridged), "after a boot the node would not have its default gateway 192.0.2.254")
}

func TestTheBootCheckCoversIPv6AndInvalidOptions(t *testing.T) {
	m := newMachine(t)
	const routes = "\tup ip -f inet6 route add fd00:1::9 dev eth0\n\tup ip -f inet6 route add default via fd00:1::9\n"
	m.write(m.machine("sbin/ifup"), "")
	m.must(m.apply("auto eth0\niface eth0\n\taddress 192.0.2.1/24\n\taddress fd00::1/64\n" + routes))
	m.wantError(m.apply(strings.Replace(bridged, "manual\n", "manual\n"+routes, 1)+"\taddress fd00::1/64\n"), "would not have its default gateway fd00:1::9")
	m.must(m.apply(bridged + "\taddress fd00::1/64\n" + strings.ReplaceAll(routes, "eth0", "vmbr0")))
	m.sh("ip -6 route show default | grep 'dev vmbr0'")

	m = newMachine(t)
	const onlyForIfupdown = "auto eth0\niface eth0 inet static\n\taddress 192.0.2.1/24\n\taccept-ra maybe\n"
	m.write(m.machine("sbin/ifup"), "")
	m.write(m.LocalFile(), onlyForIfupdown)
	m.wantError(m.Adopt(t.Context()), "eth0: accept-ra: ")
}

// TestSourcedFilesOfAnEarlierRelease starts from a state in which ifupdown has the sourced files.
func TestSourcedFilesOfAnEarlierRelease(t *testing.T) {
	m := newMachine(t)
	m.onDebian()
	const old = source + "auto vmbr1\niface vmbr1 inet manual\n"
	m.write(m.LocalFile(), old)
	m.write(m.statePath(), fmt.Sprintf(`{"Format":1,"Good":{"Text":%q}}`, old))
	repair := func() { m.must(m.withState(t.Context(), func(s *state) error { return m.repair(t.Context(), s) })) }
	repair()
	m.must(m.withState(t.Context(), func(s *state) error {
		return m.begin(t.Context(), s, Version{Text: old + "\taddress 10.1.0.1/24\n"}, Wanted{Timeout: time.Minute})
	}))
	m.must(m.RollBack(t.Context(), "test"))
	repair()
	if m.wantAddresses("eth0 192.0.2.1/24"); m.has("count") {
		t.Error("the command of a sourced file has run again")
	}
}

func TestARollbackSaysWhatIsLeft(t *testing.T) {
	long.Test(t, "ifupdown")
	m := newMachine(t)
	m.sh("ip link del eth0; ip link add eth0 up type veth peer name vethpeer")
	router := exec.Command("unshare", "--net", "sh", "-c", "echo; exec sleep 600")
	out, err := router.StdoutPipe()
	m.must(errors.Join(err, router.Start()))
	defer func() { _, _ = router.Process.Kill(), router.Wait() }()
	_, err = out.Read(make([]byte, 1))
	m.must(err)
	m.sh(fmt.Sprintf("ip link set vethpeer netns %d; nsenter -t %[1]d -n sh -c 'ip link set vethpeer up; ip address add 192.0.2.254/24 dev vethpeer'", router.Process.Pid))
	const good = "auto eth0\niface eth0 inet static\n\taddress 192.0.2.1/24\n\tgateway 192.0.2.254\n"
	m.must(m.apply(good))
	try := func(command string) (reason string) {
		m.must(m.withState(t.Context(), func(s *state) error {
			return m.begin(t.Context(), s, Version{Text: good + "\tpost-up " + command + "\n"}, Wanted{Timeout: time.Minute})
		}))
		m.must(m.RollBack(t.Context(), "test"))
		s, err := m.load()
		m.must(err)
		return s.Rejected.Reason
	}
	if got := try("iptables -I INPUT 1 -i eth0 -j DROP"); got != "test" || strings.Contains(m.sh("iptables -S"), "DROP") {
		t.Errorf("got the reason %q and the rules\n%s\nwant no rule left", got, m.sh("iptables -S"))
	}
	const beside = "iptables -A INPUT -i eth0 -j DROP\n\tpost-up iptables -A FORWARD -j DROP\n\tpost-down iptables -D FORWARD -j DROP"
	if got := try(beside); got != "test" || strings.Contains(m.sh("iptables -S"), "DROP") {
		t.Errorf("beside a down command: got the reason %q and the rules\n%s\nwant no rule left", got, m.sh("iptables -S"))
	}
	if got := try("iptables -P INPUT DROP"); !strings.Contains(got, "the table filter of iptables was restored") || strings.Contains(m.sh("iptables -S"), "DROP") {
		t.Errorf("got the reason %q and the rules\n%s\nwant the former policy", got, m.sh("iptables -S"))
	}
	defer m.sh("iptables -t mangle -P INPUT ACCEPT")
	const want = "test; the rollback has not restored the network: the node is cut off from its neighbors: 192.0.2.254 no longer answers pings; " +
		"these commands have no down command: 'eth0: post-up iptables -t mangle -P INPUT DROP'"
	if got := try("iptables -t mangle -P INPUT DROP"); got != want {
		t.Errorf("got the reason\n%s\nwant\n%s", got, want)
	}
}

func TestRulesForAPortAreReported(t *testing.T) {
	m := newMachine(t)
	m.sh("iptables -A FORWARD -i eth0 -j DROP")
	defer m.sh("iptables -F FORWARD")
	target, err := m.targetOf(Version{Text: bridged})
	m.must(err)
	if got, want := fmt.Sprint(rulesForPorts(t.Context(), target.config.Links)), "[eth0: the packet filter has rules for this port, which match nothing; name vmbr0 in them]"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	const nft = "table inet a {\n chain in {\n  iifname { \"eth0\", \"eth1\" } oif != \"eth1\" drop\n }\n}\ntable bridge b {\n chain in {\n  iifname \"eth2\" drop\n }\n}\n"
	if got, want := fmt.Sprint(countRules(nft)), "map[eth0:1 eth1:2]"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestWhatOtherPackagesAddToIfupdown(t *testing.T) {
	m := newMachine(t)
	m.onDebian()
	m.write(m.machine(resolvconfUp), "#!/bin/sh\necho $IFACE.$ADDRFAM $IF_DNS_NAMESERVERS >"+m.machine("dns"))
	m.must(os.Chmod(m.machine(resolvconfUp), 0o755))
	m.must(m.apply(source + "auto wlan0 vmbr1\niface wlan0 inet dhcp\n\twpa-psk secret\niface vmbr1 inet static\n\taddress 192.168.1.10\n\tdns-nameservers 192.0.2.53 192.0.2.54\n"))
	m.wantState(Applied)
	m.wantAddresses("eth0 192.0.2.1/24 vmbr1 192.168.1.10/24")
	if got, want := m.sh("cd "+m.Root+"; cat dns run/network/ifstate | xargs"), "vmbr1.inet 192.0.2.53 192.0.2.54 eth0=eth0 vmbr1=vmbr1"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestStateFormats(t *testing.T) {
	n := Node{StateDir: t.TempDir()}
	for content, want := range map[string]string{
		`{"Format":1,"Good":{"Text":"iface eth0\n","Pins":{"nic0":"02:00:00:00:00:01"}}}`: "&{iface eth0\n map[nic0:02:00:00:00:00:01] map[] false} <nil>",
		`{"Format":2}`: "it has format 2, and this release reads only up to 1",
	} {
		if err := os.WriteFile(n.statePath(), []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
		if s, err := n.load(); !strings.Contains(fmt.Sprint(s.Good, err), want) {
			t.Errorf("%s: got %v, %v; want %s", content, s.Good, err, want)
		}
	}
}

func TestADiscardLeavesNothingToRetry(t *testing.T) {
	m := newMachine(t)
	rollBack := func(text string) {
		t.Helper()
		m.write(m.Tree.Path(m.Path()), text)
		m.must(m.withState(t.Context(), func(s *state) error {
			return m.begin(t.Context(), s, Version{Text: text}, Wanted{Timeout: time.Minute})
		}))
		m.must(m.RollBack(t.Context(), "asked for"))
		m.wantState(RolledBack)
		m.must(m.DiscardRolledBack(t.Context()))
	}
	next := bridged + "\nauto vmbr3\niface vmbr3 inet manual\n\tbridge-ports none\n"
	rollBack(next)
	m.wantState(Unmanaged)
	m.must(m.apply(bridged))
	rollBack(next)
	m.must(m.Retry(t.Context()))
	m.wantState(Applied)
}
