package methods

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"etcpve/agents/firewall/firewalltest"
	"etcpve/agents/kit/method"
	"etcpve/agents/rest/resttest"
	"etcpve/cfs/format/firewall"
	"etcpve/cfs/format/schema"
)

func TestEnablingTheFirewallLocksNoCallerOut(t *testing.T) {
	if !firewalltest.InNamespace(t) {
		return
	}
	ip := exec.Command("ip", "-batch", "-")
	ip.Stdin = strings.NewReader("link set lo up\nlink add eth0 up type veth peer name far\nlink set far up\n" +
		"address add 192.0.2.11/24 dev eth0\nroute add default via 192.0.2.1\n")
	if out, err := ip.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	hosts := filepath.Join(t.TempDir(), "hosts") // the local network is that of the node's name
	if err := errors.Join(os.WriteFile(hosts, []byte("192.0.2.11 n1\n"), 0o644), syscall.Mount(hosts, "/etc/hosts", "", syscall.MS_BIND, "")); err != nil {
		t.Fatal(err)
	}
	const far = "203.0.113.9"
	for _, c := range []struct {
		name, from, proxy, cluster, host string
		isRefused                        bool
	}{
		{name: "from afar", from: far, isRefused: true},
		{name: "a shell"},
		{name: "the local network", from: "192.0.2.50"},
		{name: "a reverse proxy on the node", from: far, proxy: "127.0.0.1"},
		{name: "management", from: far, cluster: "[IPSET management]\n203.0.113.0/24\n"},
		{name: "a rule for the interface", from: far, host: "[RULES]\nIN ACCEPT -i eth0 -p tcp -dport 8006\n"},
		{name: "a rule for SSH alone", from: far, host: "[RULES]\nIN SSH(ACCEPT)\n", isRefused: true},
		{name: "the node's firewall is off", from: far, host: "[OPTIONS]\nenable: 0\n"},
		{name: "a VPN may accept it", from: far, host: "[OPTIONS]\nappend_input: 1\n"},
	} {
		tree := resttest.NewTree(t)
		tree.Put("firewall/cluster.fw", c.cluster)
		tree.Put("nodes/n1/host.fw", c.host)
		s := scope{domain: domain{Options{Tree: tree.Mount, Node: "n1"}}, kind: firewall.Cluster}
		err := s.setOptions(t.Context(), &method.Call{From: c.from, Proxy: c.proxy, Values: schema.Values{"enable": "1"}})
		isRefused := err != nil && strings.Contains(err.Error(), "would lock you out")
		if isEnabled := strings.Contains(tree.Read("firewall/cluster.fw"), "enable: 1"); isRefused != c.isRefused || isEnabled == c.isRefused {
			t.Errorf("%s: got the error %v and enabled %v, want refused %v", c.name, err, isEnabled, c.isRefused)
		}
	}
}
