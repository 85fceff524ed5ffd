package hostnet

import (
	"fmt"
	"os"
	"strings"
	"testing"
)

func (m machine) setQuorum(quorate string) {
	m.write(m.Tree.Path(".members"), `{"nodename":"n1","cluster":{"name":"c","quorate":`+quorate+`},"nodelist":{"n1":{"online":1}}}`)
}

func (m machine) reload() error { return m.Reload(m.Context(), m.Logf) }

func TestReloadSavesAndAppliesAHandEdit(t *testing.T) {
	m := newMachine(t)
	m.write(m.Tree.Path(".members"), `{"nodename":"n1"}`)
	m.sh("ip route add default via 192.0.2.254")
	const good = "auto vmbr0\niface vmbr0 inet static\n\taddress 192.0.2.1/24\n\tgateway 192.0.2.254\n\tbridge-ports eth0\n" // eth0 has no stanza
	m.write(m.LocalFile(), good)
	m.must(m.reload())
	m.wantAddresses("vmbr0 192.0.2.1/24")
	m.wantState(Applied)

	m.write(m.LocalFile(), good+"\tmtu many\n")
	m.wantError(m.reload(), "etc/network/interfaces")
	m.wantError(m.CheckLocal(m.Logf), "many")

	m.write(m.LocalFile(), strings.Replace(good, "bridge-ports", "bridge-port", 1))
	m.wantError(m.CheckLocal(m.Logf), "bridge-port")
	m.wantError(m.reload(), "bridge-port")
	m.sh("ip link show eth0 | grep -q 'master vmbr0'")

	m.write(m.Tree.Path("nodes/n1/config"), "network-timeout: 1\nnetwork-confirm: manual\n")
	m.write(m.LocalFile(), good+"\taddress 10.9.0.1/24\n")
	m.wantError(m.reload(), "the network change was rolled back")
	m.wantAddresses("vmbr0 192.0.2.1/24")
	if text, err := os.ReadFile(m.LocalFile()); err != nil || strings.Contains(string(text), "10.9.0.1") {
		t.Errorf("the next boot would apply the edit that was rolled back: %s, %v", text, err)
	}
	m.wantError(m.reload(), "the last network change was rolled back")
	m.must(m.Adopt(t.Context()))
	m.must(m.reload())
}

func TestReloadRepairsANodeWithoutItsTree(t *testing.T) {
	m := newMachine(t)
	m.must(m.apply(bridged))
	m.write(m.LocalFile(), strings.Replace(bridged, "192.0.2.1", "192.0.2.9", 1))
	m.must(m.reload()) // a tree without .members is not mounted
	m.wantAddresses("vmbr0 192.0.2.9/24")
	m.wantState(Drift)
	if !m.isSaved(bridged) {
		t.Error("the tree was written")
	}

	m.setQuorum("1")
	m.must(m.reload())
	m.wantAddresses("vmbr0 192.0.2.9/24")
	m.wantState(Applied)
}

func TestReloadWarnsOfAnOptionThatWasAccepted(t *testing.T) {
	m := newMachine(t)
	m.setQuorum("1")
	const accepted = bridged + "\tfuture-option 1\n"
	m.must(m.apply(accepted))
	m.write(m.LocalFile(), strings.Replace(accepted, "192.0.2.1", "192.0.2.9", 1))
	var said strings.Builder
	m.must(m.Reload(t.Context(), func(format string, a ...any) { fmt.Fprintf(&said, format+"\n", a...) }))
	m.wantAddresses("vmbr0 192.0.2.9/24")
	if !strings.Contains(said.String(), "future-option") {
		t.Errorf("got %q, want a warning about the option", said.String())
	}
}
