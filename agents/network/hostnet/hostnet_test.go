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

	"etcpve/cfs/format/interfaces"
	"etcpve/cfs/layout/draft"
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
	m := machine{t, Node{Tree: t.TempDir(), Name: "n1", Root: t.TempDir(), StateDir: t.TempDir(), RunDir: t.TempDir(), LinksDir: t.TempDir(), Log: slog.New(slog.DiscardHandler)}}
	m.must(os.MkdirAll(m.Tree+"/nodes/n1", 0o755))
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
	m.must(errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), draft.Save(path, []byte(text), 0o644)))
}

func (m machine) apply(text string) error {
	m.write(filepath.Join(m.Tree, m.Path()), text)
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
	m.write(filepath.Join(m.Tree, m.Path()), next)
	m.must(m.withState(t.Context(), func(s *state) error {
		return m.begin(t.Context(), s, Version{Text: next}, Wanted{Timeout: defaultTimeout})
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
	m.must(m.Adopt())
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

	got := missingNICs(interfaces.Parse("iface eno2\niface lan0\niface vmbr3\n", nil), map[string]string{"lan0": "02:00:00:00:00:09"}, nil)
	if want := "[lan0: this node has no network card with the MAC address 02:00:00:00:00:09 eno2: this node has no network card with that name]"; fmt.Sprint(got) != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestStateFormats(t *testing.T) {
	n := Node{StateDir: t.TempDir()}
	for content, want := range map[string]string{
		`{"Format":1,"Good":{"Text":"iface eth0\n","Pins":{"nic0":"02:00:00:00:00:01"}}}`: "&{iface eth0\n map[nic0:02:00:00:00:00:01]} <nil>",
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
