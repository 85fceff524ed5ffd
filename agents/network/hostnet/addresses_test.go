package hostnet

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"

	"etcpve/agents/firewall/firewalltest"
	"etcpve/cfs/format/view"
	"etcpve/fixtures/await"
)

const clusterOfThree = `totem {
  cluster_name: c
  config_version: 1
}
nodelist {
  node {
    name: n1
    nodeid: 1
    ring0_addr: 192.0.2.1
    ring1_addr: fd00::1
  }
  node {
    name: n2
    nodeid: 2
    ring0_addr: 192.0.2.2
    ring1_addr: fd00::2
  }
  node {
    name: n3
    nodeid: 3
    ring0_addr: n3.invalid
  }
}
`

// newMachineOnLAN returns nil unless it is called in the test's own namespaces. The card leads to the
// namespace lan, which has the addresses ending in 9.
func newMachineOnLAN(t *testing.T) *machine {
	t.Parallel()
	if !firewalltest.InNamespace(t) {
		return nil
	}
	m := newMachine(t)
	m.sh("mkdir -p /run/netns; mount -t tmpfs none /run/netns; ip netns add lan")
	m.plugIn("192.0.2.9/24", "fd00::9/64")
	return &m
}

// plugIn connects the card to a host with some addresses.
func (m machine) plugIn(addresses ...string) {
	m.sh("ip link set vethpeer netns lan; ip -n lan link set vethpeer up address 02:00:00:00:00:09")
	for _, a := range addresses {
		m.sh("ip -n lan address add dev vethpeer " + a + map[bool]string{true: " nodad"}[strings.Contains(a, ":")])
	}
}

// join makes the machine a member, and lets its agent see that.
func (m machine) join() {
	m.write(m.Tree.Path("corosync.conf"), clusterOfThree)
	m.write(m.Tree.Path(".members"), `{"nodename":"n1","cluster":{"name":"c","quorate":1},"nodelist":{"n1":{"online":1},"n3":{"ip":"192.0.2.3"}}}`)
	a := NewAgent(m.Node)
	w, err := a.Desired(view.Of(m.Tree), key)
	m.must(err)
	a.Track(key, w, Seen{})
}

// bootBeside boots without a tree, beside a host with some addresses.
func (m machine) bootBeside(addresses ...string) {
	m.must(os.RemoveAll(m.Tree.Path(".members")))
	m.reboot()
	m.plugIn(addresses...)
	m.must(m.Boot(m.Context()))
}

// watchAddresses returns a function that reports whether the kernel has got an address since.
func (m machine) watchAddresses() (hasGot func(address string) bool) {
	monitor := exec.CommandContext(m.Context(), "ip", "monitor", "address")
	log, err := os.Create(m.machine("monitor"))
	m.must(err)
	monitor.Stdout = log
	m.must(monitor.Start())
	m.Cleanup(func() { _, _ = monitor.Wait(), log.Close() })
	marks := 0
	catchUp := func() string {
		marks++
		mark := fmt.Sprintf("127.1.0.%d/32", marks)
		await.True(m, "the monitor has seen "+mark, func() bool {
			return strings.Contains(m.sh("ip address replace "+mark+" dev lo; cat "+log.Name()), mark)
		})
		return m.sh("cat " + log.Name())
	}
	catchUp()
	return func(address string) bool { return strings.Contains(catchUp(), " "+address+"/") }
}

func TestAnotherMembersAddressIsRefused(t *testing.T) {
	m := newMachineOnLAN(t)
	if m == nil {
		return
	}
	m.must(m.apply(bridged))
	m.join()
	hasGot := m.watchAddresses()
	for _, c := range []struct{ address, member, text string }{
		{"192.0.2.2", "n2", strings.Replace(bridged, "192.0.2.1", "192.0.2.2", 1)},
		{"fd00::2", "n2", bridged + "\taddress FD00:0::2/64\n"},
		{"192.0.2.3", "n3", bridged + "\tup ip addr add 192.0.2.3/24 dev $IFACE\n"},
	} {
		want := "vmbr0: " + c.address + " is the address of the cluster member " + c.member
		_, err := m.Save(t.Context(), "the API", c.text)
		m.wantError(err, want)
		m.wantError(m.apply(c.text), want)
		if hasGot(c.address) {
			t.Errorf("the node has had %s", c.address)
		}
	}
	m.write(m.Tree.Path(m.Path()), bridged)
	m.write(m.LocalFile(), strings.Replace(bridged, "192.0.2.1", "192.0.2.2", 1))
	m.must(os.Remove(m.Tree.Path(".members")))
	m.wantError(m.reload(), "192.0.2.2 is the address of the cluster member n2")
	m.bootBeside()
	if m.wantAddresses("vmbr0 192.0.2.1/24"); hasGot("192.0.2.2") {
		t.Error("the node has had 192.0.2.2 without its tree")
	}
	s, err := m.Status()
	m.wantError(errors.Join(err, joined(s.Problems)), "the node has booted without the edit of /etc/network/interfaces: vmbr0: 192.0.2.2 is")
}

func TestANewAddressIsProbedFirst(t *testing.T) {
	m := newMachineOnLAN(t)
	if m == nil {
		return
	}
	hasGot := m.watchAddresses()
	const inUse = " is in use by the host with the MAC address 02:00:00:00:00:09"
	m.wantError(m.apply(bridged+"\taddress 192.0.2.9/24\n"), "vmbr0: the address 192.0.2.9"+inUse) // on a bridge that is new
	m.wantAddresses("eth0 192.0.2.1/24")
	m.must(m.apply(bridged + "\taddress 192.0.2.8/24\n\taddress fd00::8/64\n"))
	m.sh("ip netns exec lan sh -ec 'busybox ping -c1 -W30 192.0.2.8; busybox ping -c1 -W30 fd00::8'")
	m.wantError(m.apply(bridged+"\taddress fd00::9/64\n"), "vmbr0: the address fd00::9"+inUse)

	m.write(m.LocalFile(), strings.Replace(bridged, "192.0.2.1", "192.0.2.9", 1))
	m.bootBeside("192.0.2.9/24")
	m.wantAddresses("vmbr0 192.0.2.1/24 vmbr0 192.0.2.8/24")
	if hasGot("192.0.2.9") || hasGot("fd00::9") {
		t.Error("the node has had an address of the other host")
	}

	m.must(m.apply(bridged + "\taddress 192.0.2.9/24\n\tdad-attempts 0\n"))
	m.wantAddresses("vmbr0 192.0.2.1/24 vmbr0 192.0.2.9/24")
}

// A release without these checks may have confirmed such a version.
func TestAConfirmedAddressStaysUnlessItsMemberAnswers(t *testing.T) {
	m := newMachineOnLAN(t)
	if m == nil {
		return
	}
	const isolated = bridged + "\nauto vmbr1\niface vmbr1\n\taddress 192.0.2.3/32\n\tbridge-ports none\n"
	text := strings.Replace(isolated, "eth0\n\n", "eth0\n\taddress 192.0.2.2/24\n\n", 1)
	m.must(m.apply(text))
	m.join()
	m.must(m.apply(text + "\tmtu 1400\n"))
	m.bootBeside("192.0.2.1/24", "192.0.2.3/24") // as a router with proxy ARP would answer
	m.wantAddresses("vmbr0 192.0.2.1/24 vmbr0 192.0.2.2/24 vmbr1 192.0.2.3/32")
	m.bootBeside("192.0.2.2/24")
	m.wantAddresses("vmbr0 192.0.2.1/24 vmbr1 192.0.2.3/32")
	s, err := m.Status()
	m.wantError(errors.Join(err, joined(s.Problems)), "vmbr0: the address 192.0.2.2 is in use")

	// The same holds for a hand edit with which the node has run.
	m.write(m.LocalFile(), bridged+"\taddress 192.0.2.7/24\n")
	m.sh("ip address add 192.0.2.7/24 dev vmbr0")
	m.join()
	m.bootBeside("192.0.2.7/24")
	m.wantAddresses("vmbr0 192.0.2.1/24 vmbr0 192.0.2.7/24")
}

func TestAddressesFormat(t *testing.T) {
	n := Node{StateDir: t.TempDir()}
	if err := os.WriteFile(n.addressesPath(), []byte(`{"format":1,"Others":{"192.0.2.2":"n2"},"Edited":["192.0.2.7"]}`), 0o600); err != nil {
		t.Fatal(err)
	}
	if got, want := fmt.Sprint(n.loadAddresses()), "{map[192.0.2.2:n2] [192.0.2.7]}"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
