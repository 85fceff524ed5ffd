package hostnet

import (
	"fmt"
	"os/exec"
	"strings"
	"testing"

	"etcpve/cfs/format/view"
)

const (
	masquerade = "POSTROUTING -s 10.0.0.0/24 -o vmbr0 -j MASQUERADE"
	natBridge  = bridged + "\nauto vmbr1\niface vmbr1\n\taddress 10.0.0.1/24\n\tbridge-ports none\n\tpost-up echo 1 >/proc/sys/net/ipv4/ip_forward\n"
	natRules   = "\tpost-up iptables -t nat -A " + masquerade + "\n\tpost-down iptables -t nat -D " + masquerade + "\n"
)

func (m machine) warnings() string {
	a := NewAgent(m.Node)
	w, err := a.Desired(view.Of(m.Tree), key)
	m.must(err)
	seen, err := a.Observe(m.Context(), key, w)
	m.must(err)
	return strings.Join(seen.warnings, "\n")
}

func TestAnApplyRestoresFlushedRules(t *testing.T) {
	m := newMachineOnLAN(t)
	if m == nil {
		return
	}
	const text = natBridge + natRules + `	post-up iptables -t raw -I PREROUTING -i fwbr+ -j CT --zone 1
	post-up ip6tables --wait -N OWN 2>/dev/null || true
	post-up ip6tables -A FORWARD -i $IFACE -m comment --comment "two  spaces" -j OWN
	post-up ip6tables -A FORWARD -j DROP
`
	rules := func() string { return m.sh("iptables -t nat -S; iptables -t raw -S; ip6tables -S") }
	m.must(m.apply(text))
	m.sh(`ip netns add guest; ip link add veth100i0 up master vmbr1 type veth peer name eth0 netns guest
		printf '%s\n' 'link set eth0 up' 'address add 10.0.0.2/24 dev eth0' 'route add default via 10.0.0.1' | ip -n guest -batch -`)
	ping := func(seconds string) error {
		return exec.Command("ip", "netns", "exec", "guest", "busybox", "ping", "-c1", "-W"+seconds, "192.0.2.9").Run()
	}
	want := rules()
	m.sh("iptables -t nat -F")
	if ping("1") == nil || !strings.Contains(m.warnings(), "MASQUERADE: the kernel has lost this rule") {
		t.Errorf("the guest needs no NAT, or the warnings do not name the rule: %s", m.warnings())
	}
	m.write(m.Tree.Path("nodes/n1/config"), "network-timeout: 20\n")
	m.must(m.apply(text))
	m.must(ping("30"))
	for _, flush := range []string{"true", "ip6tables -D FORWARD 1; ip6tables -X; iptables -t raw -F", "ip link del vmbr1"} {
		m.sh(flush)
		m.must(m.apply(text))
		if got := rules(); got != want || m.warnings() != "" {
			t.Errorf("after %q, got the warnings %q and the rules\n%s\nwant\n%s", flush, m.warnings(), got, want)
		}
	}
}

func TestTheFirstReloadDoublesNoRule(t *testing.T) {
	m := newMachineOnLAN(t)
	if m == nil {
		return
	}
	m.write(m.Tree.Path(".members"), `{"nodename":"n1"}`)
	m.sh("iptables -A FORWARD -j DROP") // as ifupdown has
	m.write(m.LocalFile(), "auto eth0\niface eth0\n\taddress 192.0.2.1/24\n\tup iptables -A FORWARD -i eth0 -j ACCEPT\n\tup iptables -A FORWARD -j DROP\n")
	m.must(m.reload())
	if got, want := m.sh("iptables -S FORWARD | tail -n +2"), "-A FORWARD -i eth0 -j ACCEPT\n-A FORWARD -j DROP"; got != want {
		t.Errorf("got the rules\n%s\nwant\n%s", got, want)
	}
}

func TestADownCommandMayFindNothingToDelete(t *testing.T) {
	m := newMachineOnLAN(t)
	if m == nil {
		return
	}
	downs := natRules
	for _, command := range []string{"iptables -D GONE -j DROP", "ip6tables -D INPUT -j GONE", "iptables -X GONE", "ebtables -D FORWARD -j DROP", "ip rule del from 10.9.0.1 table 7", "ip address del 10.9.0.1/24 dev lo"} {
		downs += fmt.Sprintf("\tpost-down %s\n", command)
	}
	m.must(m.apply(natBridge + downs))
	m.sh("iptables -t nat -F")
	m.must(m.apply(bridged))
	m.wantState(Applied)

	m.must(m.apply(natBridge + "\tpost-down iptables --mistyped\n"))
	m.wantError(m.apply(bridged), "mistyped")
}
